# Where install.sh keeps third-party tools, and what a machine needs for each. It is sourced, from the
# repository's directory. All checkouts share the cache, and it can be deleted whenever no test runs.

cache=${XDG_CACHE_HOME:-$HOME/.cache}/klamm

# cached NAME FILE…: the directory for what is made from these files. The file - is stdin.
cached() {
    echo "$cache/$1-$(cat "${@:2}" | sha256sum | cut -c 1-16)"
}

# fill_once DIRECTORY COMMAND…: runs the command with the empty directory as its last argument, unless that has
# succeeded before. It waits for another process that fills the same directory.
fill_once() {
    local directory=$1 began=$SECONDS
    shift
    [ ! -e "$directory/.complete" ] || return 0
    mkdir -p "$cache"
    (
        flock 9 || exit
        [ ! -e "$directory/.complete" ] || exit 0
        rm -rf "$directory" && mkdir "$directory" || exit
        if ! "$@" "$directory" >"$directory.log" 2>&1 9>&-; then
            cat "$directory.log"
            echo "can't install $directory"
            exit 1
        fi
        touch "$directory/.complete"
        echo "installed $directory ($((SECONDS - began)) s)"
    ) 9>"$directory.lock" >&2
}

# lacks COMMAND…: names the first of them that is missing, and succeeds if one is.
lacks() {
    local command
    for command; do
        if ! command -v "$command" >/dev/null; then
            echo "there is no $command"
            return 0
        fi
    done
    return 1
}

# unpack_release COMMIT DIRECTORY: puts that commit's files into DIRECTORY/source. They get the current time, or Cargo
# would take one release's crates for another's.
unpack_release() {
    if ! git cat-file -e "$1" 2>/dev/null; then
        echo "an earlier release needs the repository's history: git fetch --unshallow" >&2
        return 1
    fi
    git archive --prefix=source/ "$1" | tar -x --touch -C "$2"
}

# install_conda DIRECTORY PACKAGE…: installs packages from conda-forge, with their programs in DIRECTORY/env/bin.
install_conda() {
    micromamba create --yes --root-prefix "$1/root" --prefix "$1/env" --override-channels --channel conda-forge \
        "${@:2}" && rm -rf "$1/root"
}

# install_maven POM DIRECTORY: copies the jars that the file depends on.
install_maven() {
    mvn -q -B -f "$1" dependency:copy-dependencies -DoutputDirectory="$2"
}

# install_npm PROJECT DIRECTORY: installs the packages in the project's lock file.
install_npm() {
    cp "$1"/package{,-lock}.json "$2" && (cd "$2" && npm ci --no-audit --no-fund)
}

# install_pip REQUIREMENTS DIRECTORY: makes a virtual environment with the packages in that file.
install_pip() {
    python3 -m venv "$2" && "$2/bin/pip" install --disable-pip-version-check -r "$1"
}

# unpack_debian PACKAGE DIRECTORY: unpacks the package and the dependencies that the machine lacks, except those of
# web pages. Nothing is installed, so no service starts. The scripts in commands/ run its programs.
unpack_debian() (
    cd "$2" && mkdir commands || exit
    apt-get --simulate --no-install-recommends install "$1" |
        awk '$1 == "Inst" && $2 !~ /^(libjs|node|fonts)-/ { print $2 }' | xargs apt-get download || exit
    for file in *.deb; do
        dpkg -x "$file" . && rm "$file" || exit
    done
    library_path=$(printf ':%s' "$PWD"/{,usr/}lib/*-linux-*)
    for program in "$PWD"/usr/bin/*; do
        printf '#!/usr/bin/env bash\nLD_LIBRARY_PATH=%q exec %q "$@"\n' "${library_path#:}" "$program" \
            >"commands/${program##*/}"
    done
    chmod +x commands/*
)

# debian_lacks PACKAGE: says why apt can't download it, and succeeds if it can't.
debian_lacks() {
    lacks apt-get dpkg && return
    ! apt-get download --print-uris "$1" >/dev/null 2>&1 && echo "apt doesn't offer it"
}

# The sources of the small programs that use the libraries.
libraries=tests/kafka/libraries

node_dir=$(cached node $libraries/package{,-lock}.json)
export NODE_PATH=$node_dir/node_modules
node_lacks() {
    lacks node npm
}

# A virtual environment works only with the interpreter that made it.
python_dir=$({ python3 -VV 2>/dev/null || true; } | cached python - $libraries/requirements.txt)
python=$python_dir/bin/python
python_lacks() {
    lacks python3 && return
    ! python3 -c 'import ensurepip' 2>/dev/null && echo "python3 can't make virtual environments"
}
install_python() {
    install_pip $libraries/requirements.txt "$1"
}

go_dir=$(cached go $libraries/{go.mod,go.sum,*.go})
go_libraries=$go_dir/libraries
# confluent-kafka-go links to the prebuilt librdkafka that comes with it, which takes a C compiler.
go_lacks() {
    lacks go cc
}

rust_dir=$(cached rust $libraries/converter/{Cargo.toml,Cargo.lock,main.rs})
converter=$rust_dir/converter
rust_lacks() {
    lacks cargo
}

# Frameworks and databases that have a client of Kafka inside.
applications=tests/kafka/applications
spring_dir=$(cached spring $applications/spring/pom.xml)
junit_dir=$(cached junit $applications/junit/pom.xml)
debezium_dir=$(cached debezium-plugin $applications/debezium/pom.xml)
chdb_dir=$({ python3 -VV 2>/dev/null || true; } | cached chdb - $applications/clickhouse/requirements.txt)

# Debian's packages, for machines that lack the programs of these names.
debian_packages='kcat prometheus curl jq shellcheck'
debian_dir=$({ cat /etc/os-release 2>/dev/null || true; } | cached debian -)
for package in $debian_packages; do
    PATH=$PATH:$debian_dir-$package/commands
done
