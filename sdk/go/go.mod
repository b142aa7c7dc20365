module github.com/smrcloud/smrcloud/sdk/go

go 1.26.0

require (
	github.com/cloudflare/circl v1.6.5 // BLS12-381 in pure Go, only for the package proof
	golang.org/x/tools v0.51.0 // the framework of go vet, only for smrvet
	google.golang.org/grpc v1.85.0 // the stream to the host
	google.golang.org/protobuf v1.36.12 // its messages
)

require (
	golang.org/x/crypto v0.57.0 // indirect
	golang.org/x/net v0.60.0 // indirect
	golang.org/x/sync v0.23.0 // indirect
	golang.org/x/sys v0.48.0 // indirect
	golang.org/x/text v0.42.0 // indirect
	google.golang.org/genproto/googleapis/rpc v0.0.0-20260817212433-ac3dfec99bb1 // indirect
)
