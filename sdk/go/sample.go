package smrcloud

import (
	"encoding/json"
	"errors"
	"reflect"

	"github.com/smrcloud/smrcloud/sdk/go/internal/jsonvalue"
	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

// sampler reads a stored value in the rehearsal of a release, and returns it as its type encodes it.
type sampler func(stored []byte) ([]byte, error)

func newSampler[V any](declared *pb.Container, codec codec[V]) sampler {
	return func(stored []byte) ([]byte, error) {
		value, err := codec.parse(stored)
		// A program only writes its events, so their type may be one that no JSON fits.
		if !declared.Json || declared.Kind == pb.Container_STREAM && isForInterface(err) {
			return stored, nil
		}
		if err != nil {
			return nil, err
		}
		if err := jsonvalue.CheckRenames(stored, reflect.TypeFor[V]()); err != nil {
			return nil, err
		}
		return json.Marshal(&value)
	}
}

func (a *Application) readSample(sample *pb.Sample) (*pb.Step, error) {
	converted := &pb.Converted{}
	for _, entry := range sample.Entries {
		value, err := a.samplers[sample.Container](entry.Value)
		if err != nil {
			return nil, err
		}
		converted.Entries = append(converted.Entries, &pb.Entry{Value: value})
	}
	if !sample.EncodesAgain {
		return replyWith([]byte(OK)), nil
	}
	return &pb.Step{End: &pb.Step_Converted{Converted: converted}}, nil
}

func isForInterface(err error) bool {
	mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err)
	return ok && mismatch.Type.Kind() == reflect.Interface
}
