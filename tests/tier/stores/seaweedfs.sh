#!/usr/bin/env bash
# SeaweedFS with its S3 gateway on 127.0.0.1, from conda-forge. It has the access key `klamm` with the secret
# `klamm-secret`.
#
#   seaweedfs.sh install               installs it, unless it is in the cache
#   seaweedfs.sh run DIRECTORY PORT…   becomes the server. It takes eight ports, and the first is the gateway's.
#   seaweedfs.sh prepare PORT          creates the bucket `archive`
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/kafka/cache.sh
. tests/kafka/cache.sh

version=4.18
server=$cache/seaweedfs-$version
install_server() {
    lacks micromamba && return 1
    install_conda "$1" "seaweedfs=$version"
}

export AWS_ACCESS_KEY_ID=klamm AWS_SECRET_ACCESS_KEY=klamm-secret
case $1 in
install)
    fill_once "$server" install_server
    ;;
run)
    cd "$2"
    exec "$server/env/bin/weed" -logtostderr server -dir="$2" -ip=127.0.0.1 -ip.bind=127.0.0.1 \
        -s3 -s3.port="$3" -s3.port.grpc="$4" -s3.port.iceberg=0 -s3.localSocket="$2/s3.sock" \
        -filer.port="$5" -filer.port.grpc="$6" -filer.localSocket="$2/filer.sock" \
        -volume.port="$7" -volume.port.grpc="$8" -volume.max=32 -volume.minFreeSpace=100MiB \
        -master.port="$9" -master.port.grpc="${10}" -master.peers=none -master.telemetry=false
    ;;
prepare)
    exec curl --silent --show-error --fail --max-time 10 --noproxy '*' --request PUT \
        --aws-sigv4 aws:amz:us-east-1:s3 --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" "http://127.0.0.1:$2/archive"
    ;;
esac
