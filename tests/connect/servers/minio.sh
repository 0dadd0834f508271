#!/usr/bin/env bash
# MinIO on 127.0.0.1, from conda-forge. It has the bucket `archive`, the access key `klamm` with the secret
# `klamm-secret`, and the KMS key `test-key`.
#
#   minio.sh install              installs it and the readers, unless they are in the cache
#   minio.sh run DIRECTORY PORT   becomes the server, with its data in the directory (an absolute path)
#   minio.sh read PORT PREFIX     prints the files below the prefix, as read_bucket.py describes
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/kafka/cache.sh
. tests/kafka/cache.sh

version=2025.01.20.14.49.07
server=$cache/minio-$version
install_server() {
    lacks micromamba && return 1
    install_conda "$1" "minio-server=$version"
}

requirements=tests/connect/servers/requirements.txt
readers=$(python3 -VV | cached bucket-readers - $requirements)
install_readers() {
    python3 -m venv "$1" && "$1/bin/pip" install --no-compile -r $requirements
}

export MINIO_ROOT_USER=klamm MINIO_ROOT_PASSWORD=klamm-secret
case $1 in
install)
    fill_once "$server" install_server
    fill_once "$readers" install_readers
    ;;
run)
    mkdir -p "$2/objects/archive"
    MINIO_BROWSER=off MINIO_UPDATE=off MINIO_KMS_SECRET_KEY=test-key:$(printf '%032d' 0 | base64) \
        exec "$server/env/bin/minio" server --address "127.0.0.1:$3" --certs-dir "$2/certs" "$2/objects"
    ;;
read)
    exec "$readers/bin/python" tests/connect/servers/read_bucket.py "$2" "$3"
    ;;
esac
