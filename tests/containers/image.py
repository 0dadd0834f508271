"""Follows the Dockerfile, with three stand-ins: `cargo build` copies the binary under test, or echo as klamm-sql,
`apt-get download` copies from the cache, and the base image has only the libraries that the real one has too."""

import fnmatch
import json
import os
import re
import shutil
from pathlib import Path

from machine import REPOSITORY, run

BASE_LIBRARIES = re.compile(r"ld-linux.*|lib(c|m|dl|rt|pthread|resolv|gcc_s|stdc\+\+)\.so\.\d+")
BASE_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

CARGO = """#!/bin/sh -e
[ "$1" = build ] || exec echo '{"packages": []}'
profile=debug
case $* in *--release*) profile=release ;; esac
case $* in
*klamm-sql) install -D /bin/echo "target/$profile/klamm-sql" ;;
*) install -D "$KLAMM_BINARY" "target/$profile/klamm" ;;
esac
"""
APT_GET = """#!/bin/sh -e
[ "$1" != update ] || exit 0
[ "$1" = download ]
shift
for package; do cp "$DEBIAN_PACKAGES/$package"_*.deb .; done
"""


def instructions():
    lines = (REPOSITORY / "Dockerfile").read_text().replace("\\\n", "").splitlines()
    return [line.split(maxsplit=1) for line in lines if line and not line.startswith("#")]


def in_context(path):
    """Whether .dockerignore lets the file through. The last pattern that matches it or a parent decides."""
    parts = Path(path).parts
    included = True
    for line in (REPOSITORY / ".dockerignore").read_text().splitlines():
        if not line or line.startswith("#"):
            continue
        pattern = line.removeprefix("!").removeprefix("**/").split("/")
        for start in range(len(parts)) if "**/" in line else [0]:
            if len(parts) - start >= len(pattern) and all(map(fnmatch.fnmatchcase, parts[start:], pattern)):
                included = line.startswith("!")
    return included


def copy_context(directory):
    for folder, folders, files in os.walk(REPOSITORY):
        folders[:] = set(folders) - {".git", "target"}
        for file in files:
            path = Path(folder, file).relative_to(REPOSITORY)
            if in_context(path):
                (directory / path.parent).mkdir(parents=True, exist_ok=True)
                shutil.copy(REPOSITORY / path, directory / path)


class Image:
    def __init__(self, directory):
        self.environment = {"PATH": BASE_PATH}
        self.user = (0, 0)
        self.stages = {}
        for name, script in {"cargo": CARGO, "apt-get": APT_GET}.items():
            (directory / name).write_text(script)
            (directory / name).chmod(0o755)
        (directory / "rustc").symlink_to("/bin/true")
        for keyword, text in instructions():
            match keyword, text.split():
                case "FROM", [_, *name]:
                    self.root = self.stages[name[-1] if name else None] = directory / f"stage-{len(self.stages)}"
                    self.root.mkdir()
                    self.workdir = "/"
                case "WORKDIR", _:
                    self.workdir = text
                    self.path(self.workdir).mkdir(parents=True, exist_ok=True)
                case "COPY", [".", "."]:
                    copy_context(self.path(self.workdir))
                case "COPY", [*flags, source, target]:
                    self._copy(dict(flag.split("=") for flag in flags), source, target)
                case "RUN", _:
                    environment = os.environ | {"PATH": f"{directory}:{os.environ['PATH']}"}
                    run("sh", "-c", text, cwd=self.path(self.workdir), env=environment)
                case "USER", [user]:
                    self.user = tuple(map(int, user.split(":")))
                case "ENV", pairs:
                    self.environment |= dict(pair.split("=", 1) for pair in pairs)
                case "EXPOSE", ports:
                    self.ports = list(map(int, ports))
                # JSON is the form that needs no shell.
                case "VOLUME", _:
                    self.volumes = json.loads(text)
                case "ENTRYPOINT", _:
                    self.entrypoint = json.loads(text)
                case "CMD", _:
                    self.arguments = json.loads(text)
                case "HEALTHCHECK", _:
                    self.health_check = json.loads(text.split("CMD", 1)[1])
                case _:
                    raise AssertionError(f"the tests don't know this instruction: {keyword} {text}")
        self._add_base()

    def path(self, path):
        return self.root / path.lstrip("/")

    def new_volume(self, directory, target):
        """Docker fills a new volume from the image, with the owner."""
        run("cp", "--archive", self.path(target), directory)
        return directory

    def _copy(self, flags, source, target):
        stage = self.stages[flags.pop("--from")]
        source = stage / source.lstrip("/")
        shutil.copytree(source, self.path(target), symlinks=True, copy_function=os.link, dirs_exist_ok=True)
        if owner := flags.pop("--chown", None):
            run("chown", "--recursive", owner, self.path(target))
        assert not flags, f"the tests don't know {flags}"

    def _add_base(self):
        linked = run("ldd", os.environ["KLAMM_BINARY"], self.path("/bin/busybox"), self.path("/bin/nc")).stdout
        # The image has no ld.so.conf, which may lead to a compiler's own libraries.
        [default_directory] = set(re.findall(r"(/\S+)/libc\.so", linked))
        for arrow, library in set(re.findall(r"(=> )?(/\S+) \(0x", linked)):
            assert BASE_LIBRARIES.fullmatch(Path(library).name), f"the base image lacks {library}"
            place = f"{default_directory}/{Path(library).name}" if arrow else library
            run("install", "-D", library, self.path(place))
        self.path("/etc/nsswitch.conf").write_text("hosts: files\n")
