#!/usr/bin/env bash
# Azurite, Microsoft's emulator of Azure Blob Storage, on 127.0.0.1, from npm. It has the account `klamm`, whose key is
# `klamm-secret` in Base64.
#
#   azurite.sh install              installs it, unless it is in the cache
#   azurite.sh run DIRECTORY PORT   becomes the server, with its data in memory
#   azurite.sh prepare PORT         creates the container `archive`
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/kafka/cache.sh
. tests/kafka/cache.sh

project=tests/tier/stores/azurite
server=$(cached azurite $project/package{,-lock}.json)
install_server() {
    node_lacks && return 1
    install_npm $project "$1"
}

account=klamm secret=klamm-secret
case $1 in
install)
    fill_once "$server" install_server
    ;;
run)
    cd "$2"
    AZURITE_ACCOUNTS=$account:$(printf %s $secret | base64) exec "$server/node_modules/.bin/azurite-blob" \
        --blobHost 127.0.0.1 --blobPort "$3" --inMemoryPersistence --disableTelemetry --silent
    ;;
prepare)
    headers=("x-ms-date:$(LC_ALL=C date -u '+%a, %d %b %Y %T GMT')" x-ms-version:2023-11-03)
    # The empty lines stand for the standard headers that Azure's Shared Key signs.
    signature=$(printf 'PUT\n\n\n\n\n\n\n\n\n\n\n\n%s\n%s\n%s\nrestype:container' "${headers[@]}" /$account/$account/archive |
        openssl dgst -sha256 -hmac $secret -binary | base64)
    exec curl --silent --show-error --fail --max-time 10 --noproxy '*' --request PUT "${headers[@]/#/-H}" \
        -H "Authorization: SharedKey $account:$signature" "http://127.0.0.1:$2/$account/archive?restype=container"
    ;;
esac
