#!/usr/bin/env bash
# Becomes an S3 server on loopback: SeaweedFS, which creates a bucket at its first object. Keeps its data in
# the current folder, and writes the file `credentials` there.
# Takes eight free ports, of which the first is for S3. SeaweedFS cannot choose them itself.
set -euo pipefail
PATH=$PATH:$(dirname "$0")/../../../../../target/tools/conda/bin
umask 077
printf 'AWS_ACCESS_KEY_ID=tester\nAWS_SECRET_ACCESS_KEY=secret-of-the-store\n' >credentials
cat >identities.json <<'END'
{"identities": [{"name": "tester", "actions": ["Admin", "Read", "Write", "List"],
  "credentials": [{"accessKey": "tester", "secretKey": "secret-of-the-store"}]}]}
END
exec weed -logtostderr server -dir="$PWD" -ip=127.0.0.1 -ip.bind=127.0.0.1 \
    -s3 -s3.port="$1" -s3.port.grpc="$2" -s3.port.iceberg=0 -s3.config=identities.json -s3.localSocket=s3.sock \
    -master.port="$3" -master.port.grpc="$4" -master.peers=none -master.telemetry=false \
    -volume.port="$5" -volume.port.grpc="$6" -volume.max=100 -volume.minFreeSpace=200MiB \
    -filer.port="$7" -filer.port.grpc="$8" -filer.localSocket=filer.sock >log 2>&1
