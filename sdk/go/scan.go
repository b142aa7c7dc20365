package smrcloud

import (
	"fmt"
	"math"

	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

// ScanOption narrows or reverses a [Table.Scan] or a [Table.Page].
type ScanOption struct{ apply func(*scan) }

// From leaves out the keys before start.
func From(start string) ScanOption {
	return ScanOption{func(s *scan) { s.keys.Start = encodeKey(start) }}
}

// Before leaves out the keys from end on.
func Before(end string) ScanOption {
	return ScanOption{func(s *scan) { s.keys.End = encodeKey(end) }}
}

// Prefix leaves out the keys that do not begin with prefix.
func Prefix(prefix string) ScanOption {
	return ScanOption{func(s *scan) { s.prefix = prefix }}
}

// Backward scans from the last key to the first, so that [Limit] keeps the last ones.
func Backward() ScanOption {
	return ScanOption{func(s *scan) { s.isBackward = true }}
}

// Limit ends a scan after a number of rows.
func Limit(rows int) ScanOption {
	if rows < 0 || int64(rows) > math.MaxUint32 {
		panic(fmt.Sprintf("smrcloud: the limit %d of a scan is not between 0 and 2^32 - 1", rows))
	}
	return ScanOption{func(s *scan) { s.keys.Limit = new(uint32(rows)) }}
}

type scan struct {
	keys       pb.Scan
	prefix     string
	isBackward bool
}

func newScan(options []ScanOption) *scan {
	s := &scan{}
	for _, option := range options {
		option.apply(s)
	}
	if s.prefix != "" {
		s.narrowToPrefix()
	}
	return s
}

func scanOperation(options []ScanOption) *pb.Operation {
	s := newScan(options)
	if s.isBackward {
		return &pb.Operation{Operation: &pb.Operation_ScanBack{ScanBack: &s.keys}}
	}
	return &pb.Operation{Operation: &pb.Operation_Scan{Scan: &s.keys}}
}

func (s *scan) narrowToPrefix() {
	end := encodeKey(s.prefix)
	// UTF-8 has no byte 0xff, so this does not overflow.
	end[len(end)-1]++
	if s.keys.End == nil || string(end) < string(s.keys.End) {
		s.keys.End = end
	}
	s.keys.Start = []byte(max(s.prefix, string(s.keys.Start)))
}
