#!/usr/bin/env python3
"""Prints the licenses and notices of everything that the packages link, including the C libraries inside crates.

packaging/licenses.py TARGET PACKAGE…
"""

import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

REPOSITORY = Path(__file__).resolve().parent.parent
NOTICE_NAME = re.compile(r"(un)?licen[cs]e|copying|copyright|notice", re.IGNORECASE)
# Crates ship these with a C library, but don't compile them.
UNUSED_FOLDERS = {"contrib", "examples", "programs", "tests"}
INTRODUCTION = """\
Klamm's binaries include Rust's standard library (MIT OR Apache-2.0, The Rust Project Developers), and these crates.
The source of each is at https://crates.io/crates/NAME/VERSION. Their license files follow the list.
The manual's site has scripts and styles of mdBook (MPL-2.0), whose source is at https://crates.io/crates/mdbook-html.
"""


def cargo(*arguments: str) -> str:
    return subprocess.check_output(["cargo", *arguments, "--locked"], cwd=REPOSITORY, encoding="utf-8")


def linked_crates(target: str, packages: list[str]) -> list[dict[str, Any]]:
    selection = [f"--package={name}" for name in packages]
    tree = cargo("tree", "--edges=normal,no-proc-macro", "--prefix=none", f"--target={target}", *selection)
    linked = set(re.findall(r"^(\S+) v(\S+)", tree, re.MULTILINE))
    known = json.loads(cargo("metadata", "--format-version=1", f"--filter-platform={target}"))["packages"]
    return [crate for crate in known if crate["source"] and (crate["name"], crate["version"]) in linked]


def notices(crate: dict[str, Any]) -> dict[Path, str]:
    root = Path(crate["manifest_path"]).parent
    files = (file.relative_to(root) for file in sorted(root.rglob("*")) if file.is_file() and file.suffix != ".rs")
    return {
        file: (root / file).read_text("utf-8", "replace").strip()
        for file in files
        if any(map(NOTICE_NAME.match, file.parts)) and UNUSED_FOLDERS.isdisjoint(file.parts)
    }


def main(target: str, packages: list[str]) -> None:
    lines = [INTRODUCTION]
    files_by_text: dict[str, list[str]] = {}
    for crate in linked_crates(target, packages):
        name, found = f"{crate['name']} {crate['version']}", notices(crate)
        lines.append(f"{name}: {crate['license']}")
        if not found:
            authors = ", ".join(crate["authors"]) or "its contributors"
            lines.append(f"    by {authors}. The crate has no license file; see {crate['repository']}")
        for file, text in found.items():
            files_by_text.setdefault(text, []).append(f"{name}: {file}")
    for text, files in files_by_text.items():
        lines += ["", "=" * 80, *files, "", text]
    sys.stdout.buffer.write("\n".join([*lines, ""]).encode())


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    main(sys.argv[1], sys.argv[2:])
