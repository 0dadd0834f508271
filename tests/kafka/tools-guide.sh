# The checks of the tests in docs/guides/testing.md that start `klamm dev` themselves. It is sourced by tools.sh.
# shellcheck shell=bash disable=SC2154 # The files share variables.

guide=docs/guides/testing.md
example_lines_max=20

check_guide() {
    local reason what="the test in \`$guide\` starts \`klamm dev\`, writes a record and stops it"
    if reason=$(java_lacks || lacks javac); then
        skip JUnit "$reason"
    else
        check 'JUnit, KafkaProducer' - "$what" example_passes java OrdersTest.java run_junit
    fi
    if reason=$(go_lacks); then
        skip 'go test' "$reason"
    else
        check 'go test, franz-go' - "$what" example_passes go orders_test.go run_go_test
    fi
    if reason=$(node_lacks); then
        skip Jest "$reason"
    else
        check 'Jest, kafkajs' - "$what" example_passes js orders.test.js run_jest
    fi
}

# example_passes LANGUAGE FILE RUNNER: the runner gets the path of a file with the guide's block in that language.
example_passes() {
    local directory=$work/guide-$1 count
    mkdir -p "$directory"/{bin,tmp}
    awk -v fence="\`\`\`$1" '$0 == "```" { is_in = 0 } is_in; $0 == fence { is_in = 1 }' "$guide" >"$directory/$2"
    count=$(wc -l <"$directory/$2")
    if ((count == 0 || count > example_lines_max)); then
        echo "the $1 example has $count lines, instead of 1 to $example_lines_max"
        return 1
    fi
    ln -s "$(realpath "$klamm")" "$directory/bin/klamm"
    PATH=$directory/bin:$PATH TMPDIR=$directory/tmp "$3" "$directory/$2"
    # `klamm dev` removes its directory when it ends.
    equal "$(find "$directory/tmp" -maxdepth 1 -name 'klamm-dev-*')" ''
}

run_junit() {
    javac -Xlint:all,-path -Werror -cp "$junit_dir/*" "$1"
    timeout "$check_seconds_max" java "${java_options[@]}" -cp "${1%/*}:$junit_dir/*" \
        org.junit.platform.console.ConsoleLauncher execute --select-class OrdersTest 2>&1 | says ' 1 tests successful'
}

# With the flags of install.sh, which has already compiled franz-go.
run_go_test() {
    CGO_ENABLED=1 CGO_CFLAGS=-O0 go test -C "$libraries" -gcflags=all='-N -l -dwarf=false' -vet=off \
        -count=1 -timeout "${check_seconds_max}s" -v "$1" | says '^--- PASS: '
}

run_jest() {
    timeout "$check_seconds_max" "$NODE_PATH/.bin/jest" --config '{}' --rootDir "${1%/*}" --no-color 2>&1 |
        says '^Tests: +1 passed, 1 total'
}
