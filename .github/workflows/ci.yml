# Runs the gate and builds the manual's site on every change, and runs the full checks every night and for a tag. For a tag, it then builds the release's
# files as artifacts of the run. It publishes nothing.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    - cron: "17 2 * * *"

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  RUSTUP_TOOLCHAIN: 1.100.1

jobs:
  checks:
    name: .ci/${{ matrix.command }}
    strategy:
      fail-fast: false
      matrix:
        command: >-
          ${{ fromJSON((github.event_name == 'schedule' || github.ref_type == 'tag')
            && '["run", "full clients java", "full stores upgrades interfaces", "full examples containers packages", "full searches"]'
            || '["run"]') }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests build earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - name: Check that the tag names the version
        if: github.ref_type == 'tag'
        run: grep -xF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - name: Make room for the builds
        run: sudo rm -rf /usr/local/lib/android /usr/local/.ghcup /usr/share/dotnet
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      - uses: actions/setup-python@v6
        id: python
        with:
          python-version-file: .python-version
      - uses: actions/setup-node@v6
        with:
          node-version-file: tests/console/package.json
      - uses: actions/setup-go@v6
        with:
          go-version-file: tests/kafka/libraries/go.mod
          cache: false
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: mamba-org/setup-micromamba@v2
      - name: Cache the compiled dependencies
        uses: Swatinem/rust-cache@v2
      # Only the gate saves them, so that the jobs share one copy.
      - name: Restore the dependencies of klamm-sql
        id: sql
        uses: actions/cache/restore@v4
        with:
          path: ~/.cache/klamm/sql
          key: sql ${{ env.RUSTUP_TOOLCHAIN }} ${{ hashFiles('Cargo.lock', 'Cargo.toml', '.ci/environment.sh') }}
          restore-keys: sql ${{ env.RUSTUP_TOOLCHAIN }}
      # Each tool's folder is named after its inputs, so an older cache is safe to start from.
      - name: Cache the third-party tools
        uses: actions/cache@v4
        with:
          path: |
            ~/.cache/klamm/*
            !~/.cache/klamm/sql
          key: >-
            tools ${{ matrix.command }} ${{ env.RUSTUP_TOOLCHAIN }} ${{ steps.python.outputs.python-version }}
            ${{ hashFiles('.ci/*', 'tests/**/*.sh', '**/requirements.txt', '**/package-lock.json', '**/pom.xml', '**/go.sum') }}
          restore-keys: tools ${{ matrix.command }} ${{ env.RUSTUP_TOOLCHAIN }}
      - name: Run the checks as root, which the tests of disks and containers need
        run: |
          sudo apt-get update
          sudo env "PATH=$PATH" "RUSTUP_HOME=$HOME/.rustup" "RUSTUP_TOOLCHAIN=$RUSTUP_TOOLCHAIN" \
            "CARGO_HOME=$HOME/.cargo" "XDG_CACHE_HOME=$HOME/.cache" .ci/${{ matrix.command }}
      - name: Let the caches read what root has written
        run: sudo chown -R "$USER" target ~/.cargo ~/.cache/klamm
      - name: Save the dependencies of klamm-sql
        if: matrix.command == 'run' && steps.sql.outputs.cache-hit != 'true'
        uses: actions/cache/save@v4
        with:
          path: ~/.cache/klamm/sql
          key: ${{ steps.sql.outputs.cache-primary-key }}

  manual:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: mamba-org/setup-micromamba@v2
      - run: packaging/site/build.py
      - uses: actions/upload-artifact@v5
        with:
          name: manual
          path: target/site

  linux:
    if: github.ref_type == 'tag'
    needs: checks
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v5
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: mamba-org/setup-micromamba@v2
      - run: packaging/release.sh "$(uname -m)"
      - run: tests/python/run.sh target/release-files/*.whl
      - uses: actions/upload-artifact@v5
        with:
          name: linux-${{ runner.arch }}
          path: target/release-files

  macos:
    if: github.ref_type == 'tag'
    needs: checks
    strategy:
      matrix:
        runner: [macos-15, macos-15-intel]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v5
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: cargo build --locked --release --bin klamm
      - run: cargo build --locked --release --package klamm-sql
      - run: target/release/klamm dev -- target/release/klamm topic create greetings
      - name: Pack the binaries
        run: |
          name=klamm-${GITHUB_REF_NAME#v}-macos-$(uname -m)
          mkdir "$name"
          cp -R target/release/{klamm,klamm-sql} LICENSE README.md SECURITY.md config docs "$name"
          strip "$name"/klamm{,-sql}
          packaging/licenses.py "$(rustc --print host-tuple)" klamm klamm-sql >"$name/THIRD-PARTY-LICENSES"
          tar -czf "$name.tar.gz" "$name"
          shasum -a 256 "$name.tar.gz" >SHA256SUMS
      - uses: actions/upload-artifact@v5
        with:
          name: macos-${{ runner.arch }}
          path: |
            klamm-*.tar.gz
            SHA256SUMS

  image:
    if: github.ref_type == 'tag'
    needs: checks
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v5
      - name: Build, try and save the image
        run: |
          image=klamm:${GITHUB_REF_NAME#v}
          docker build --tag "$image" .
          docker run --rm "$image" dev -- klamm sql 'SELECT 1'
          docker save --output klamm-image.tar "$image"
          sha256sum klamm-image.tar >SHA256SUMS
      - uses: actions/upload-artifact@v5
        with:
          name: image-${{ runner.arch }}
          path: |
            klamm-image.tar
            SHA256SUMS
