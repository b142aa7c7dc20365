package smrcloud

import (
	"encoding/json"
	"reflect"

	"github.com/smrcloud/smrcloud/sdk/go/internal/jsonvalue"
	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

// sampler reads a stored value in the rehearsal of a release. Its result encodes the value again.
type sampler func(stored []byte) (encode func() ([]byte, error), err error)

func newSampler[V any](declared *pb.Container, codec codec[V]) sampler {
	// A program only writes its events, so their type may be one that no JSON fits.
	mayFail := declared.Kind == pb.Container_STREAM && jsonvalue.HasWriteOnlyPart(reflect.TypeFor[V]())
	return func(stored []byte) (func() ([]byte, error), error) {
		value, err := codec.parse(stored)
		if !declared.Json || err != nil && mayFail {
			return func() ([]byte, error) { return stored, nil }, nil
		}
		if err == nil {
			err = jsonvalue.CheckRenames(stored, reflect.TypeFor[V]())
		}
		return func() ([]byte, error) { return json.Marshal(&value) }, err
	}
}

func (a *Application) readSample(sample *pb.Sample) (*pb.Step, error) {
	converted := &pb.Converted{}
	for _, entry := range sample.Entries {
		again := &pb.Entry{}
		encode, err := a.samplers[sample.Container](entry.Value)
		// A type may read a value that it cannot write.
		if err == nil && sample.EncodesAgain {
			again.Value, err = encode()
		}
		if err != nil {
			return nil, err
		}
		converted.Entries = append(converted.Entries, again)
	}
	if !sample.EncodesAgain {
		return endWithOK(), nil
	}
	return &pb.Step{End: &pb.Step_Converted{Converted: converted}}, nil
}
