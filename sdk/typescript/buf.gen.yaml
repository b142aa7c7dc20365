version: v2
clean: true
inputs:
  - directory: ../../proto
    paths: [../../proto/smrcloud/v1/application.proto]
plugins:
  - local: protoc-gen-ts_proto
    out: src/generated
    opt:
      - forceLong=bigint
      - outputJsonMethods=false
      - outputPartialMethods=false
      - outputServices=none
      - useOptionals=messages
