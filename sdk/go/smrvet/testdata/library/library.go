package library

import "crypto/rand"

var source = rand.Reader

func Token() []byte { return fill(make([]byte, 8)) }

func fill(bytes []byte) []byte {
	source.Read(bytes)
	return bytes
}

func Parallel() { go func() {}() }
