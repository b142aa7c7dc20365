module github.com/smrcloud/smrcloud/sdk/go

go 1.26.0
