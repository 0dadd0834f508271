#!/usr/bin/env bash
# Tests the Dockerfile, the Compose files and the Helm chart without a container engine: real nodes run in Linux
# namespaces, with the commands, variables, users, host names and ports that these files give them.
#
#   tests/containers/run.sh [ARGUMENT…]          the arguments are pytest's, such as -k helm
#   KLAMM_BINARY=FILE tests/containers/run.sh    … with this binary, instead of a new build
#   tests/containers/run.sh install              only downloads the tools into the cache
#   tests/containers/run.sh check                only says what the machine lacks, and fails if it does
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=tests/kafka/cache.sh
. tests/kafka/cache.sh

programs=(docker-compose=5.5.1 kubernetes-helm=4.2.0 kubernetes-server=1.34.3 etcd=3.4.16)
programs_dir=$(echo "${programs[*]}" | cached container-tools -)
install_programs() {
    install_conda "$1" "${programs[@]}" &&
        rm -rf "$1"/env/bin/{kubeadm,kubelet,kube-aggregator,kube-proxy,kube-scheduler}
}

# The image's shell. The tests have no network, so its build gets these files in place of a download.
packages=(busybox netcat-traditional)
packages_dir=$(echo "${packages[*]}" | cached container-packages -)
download_packages() (
    cd "$1" || exit
    apt-get -qq download "${packages[@]}" || { apt-get -qq update && apt-get -qq download "${packages[@]}"; }
)

libraries_dir=$({ python3 -VV 2>/dev/null || true; } | cached container-python - tests/containers/requirements.txt)

# The tests' first process has its own network, mounts and process ids. When it ends, however that happens, the
# kernel ends all the others and removes their namespaces.
isolated=(unshare --net --mount --pid --fork --kill-child --mount-proc)

machine_lacks() {
    python_lacks || lacks ip unshare nsenter setpriv ldd openssl hostname apt-get dpkg-deb && return
    if ! python3 -c 'import tomllib' 2>/dev/null; then
        echo 'python3 is older than 3.11'
    elif [ ! -e "$programs_dir/.complete" ] && lacks micromamba >/dev/null; then
        echo "there is no micromamba, which installs ${programs[*]} from conda-forge"
    elif [ "$EUID" != 0 ] || ! "${isolated[@]}" true; then
        echo 'only root with CAP_SYS_ADMIN can create their namespaces'
    else
        return 1
    fi
}

if reason=$(machine_lacks); then
    echo "can't run the tests of containers: $reason" >&2
    exit 1
fi
[ "${1:-}" != check ] || exit 0
fill_once "$programs_dir" install_programs
fill_once "$packages_dir" download_packages
fill_once "$libraries_dir" install_pip tests/containers/requirements.txt
[ "${1:-}" != install ] || exit 0

[ -n "${KLAMM_BINARY:-}" ] || cargo build --bin klamm
klamm=$(realpath -e "${KLAMM_BINARY:-${CARGO_TARGET_DIR:-target}/debug/klamm}")
work=$(mktemp -d)
trap 'rmdir "$work"' EXIT

# If this script is killed, so is unshare, and the files go with their tmpfs. The empty environment keeps the tools
# away from the user's proxies, Docker contexts and Kubernetes clusters.
# shellcheck disable=SC2016
setpriv --pdeathsig KILL "${isolated[@]}" sh -c 'mount -t tmpfs tmpfs "$0" && exec "$@"' "$work" \
    env -i PATH="$programs_dir/env/bin:$PATH" HOME="$work" LANG=C.UTF-8 KLAMM_BINARY="$klamm" DEBIAN_PACKAGES="$packages_dir" \
    "$libraries_dir/bin/python" -B -m pytest -p no:cacheprovider --basetemp "$work/tests" --verbose --tb=short \
    --numprocesses 2 --maxschedchunk 1 tests/containers "$@"
