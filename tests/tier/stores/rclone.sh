#!/usr/bin/env bash
# `rclone serve s3` on 127.0.0.1, from conda-forge. It has the access key `klamm` with the secret `klamm-secret`.
#
#   rclone.sh install              installs it, unless it is in the cache
#   rclone.sh run DIRECTORY PORT   becomes the server, with its data in the directory (an absolute path)
#   rclone.sh prepare PORT         creates the bucket `archive`
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/kafka/cache.sh
. tests/kafka/cache.sh

version=1.73.3
server=$cache/rclone-$version
install_server() {
    lacks micromamba && return 1
    install_conda "$1" "rclone=$version"
}

key=klamm secret=klamm-secret
case $1 in
install)
    fill_once "$server" install_server
    ;;
run)
    mkdir -p "$2/objects"
    exec "$server/env/bin/rclone" serve s3 --config '' --cache-dir "$2/cache" --addr "127.0.0.1:$3" \
        --auth-key $key,$secret "$2/objects"
    ;;
prepare)
    exec curl --silent --show-error --fail --max-time 10 --noproxy '*' --request PUT -H x-amz-content-sha256:UNSIGNED-PAYLOAD \
        --aws-sigv4 aws:amz:us-east-1:s3 --user $key:$secret "http://127.0.0.1:$2/archive"
    ;;
esac
