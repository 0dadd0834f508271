#!/usr/bin/env python3
"""Builds the manual as a site with mdBook. The site needs no server, and loads nothing from other hosts.

    packaging/site/build.py [DIRECTORY]     default: target/site

The navigation follows the lists in docs/README.md. A link to a source file, which the site lacks, becomes the file's path.
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

HERE = Path(__file__).resolve().parent
REPOSITORY = HERE.parent.parent
DOCS = REPOSITORY / "docs"
INDEX = DOCS / "README.md"
DECISIONS = DOCS / "internals/adr"
SETTINGS = REPOSITORY / "config/klamm.toml"
# Code comes first, so that nothing in it is taken for a link.
CODE_OR_LINK = re.compile(r"```.*?```|`[^`\n]*`|\[(?P<text>(?:`[^`]*`|[^]`])+)\]\((?P<path>[^)#:\s]+)(?P<fragment>#[^)]*)?\)", re.DOTALL)
ENTRY = re.compile(r"^#{2,3} (?P<heading>.+)|^- \[(?P<title>.+?)\]\((?P<path>.+?)\)", re.MULTILINE)


def place_of(file: Path) -> Path:
    """Where the site's sources have a file of the repository."""
    place = file.relative_to(DOCS) if file.is_relative_to(DOCS) else "project" / file.relative_to(REPOSITORY)
    if file == SETTINGS:
        return Path("reference/settings.md")
    return place.with_name("index.md") if place.name == "README.md" else place


def navigation() -> Iterator[tuple[str, Path | None]]:
    """The lines of mdBook's SUMMARY.md, each with its page if it has any."""
    yield "[Overview](index.md)\n", INDEX
    for entry in ENTRY.finditer(INDEX.read_text(encoding="utf-8")):
        if entry["heading"]:
            yield f"\n# {entry['heading']}\n", None
            continue
        page = (DOCS / entry["path"]).resolve()
        if page.suffix == ".md" or page == SETTINGS:
            yield f"- [{entry['title']}]({place_of(page)})", page
        if page.parent == DECISIONS:
            for decision in sorted(DECISIONS.glob("[0-9]*.md")):
                title = decision.read_text(encoding="utf-8").partition("\n")[0].removeprefix("# ")
                yield f"  - [{title}]({place_of(decision)})", decision


def settings_as_markdown() -> str:
    """The default config, with a heading for each table, so that the search leads there."""
    introduction, *tables = re.split(r"^(?=\[[\w.]+\]$)", SETTINGS.read_text(encoding="utf-8"), flags=re.MULTILINE)
    sections = (f"## `{table.partition('\n')[0]}`\n\n```toml\n{table.strip()}\n```\n" for table in tables)
    return "\n".join([f"# Settings\n\nThis is the file `config/klamm.toml`.\n\n```toml\n{introduction.strip()}\n```\n", *sections])


def with_site_links(page: Path, shipped: set[Path]) -> str:
    def rewrite(found: re.Match[str]) -> str:
        if not found["path"]:
            return found[0]
        target = (page.parent / found["path"]).resolve()
        if target in shipped:
            path = os.path.relpath(place_of(target), place_of(page).parent)
            return f"[{found['text']}]({path}{found['fragment'] or ''})"
        path = str(target.relative_to(REPOSITORY))
        return f"`{path}`" if path.endswith(found["text"].strip("`/")) else f"{found['text']} (`{path}`)"

    return CODE_OR_LINK.sub(rewrite, page.read_text(encoding="utf-8"))


def write_sources(sources: Path) -> None:
    lines = list(navigation())
    pages = {page for _, page in lines if page}
    if unlisted := sorted(set(DOCS.rglob("*.md")) - pages):
        sys.exit(f"docs/README.md doesn't list {', '.join(str(page.relative_to(DOCS)) for page in unlisted)}")
    shipped = pages | {file for file in DOCS.rglob("*") if file.is_file()}
    for file in shipped:
        copy = sources / place_of(file)
        copy.parent.mkdir(parents=True, exist_ok=True)
        if file in pages:
            copy.write_text(settings_as_markdown() if file == SETTINGS else with_site_links(file, shipped), encoding="utf-8")
        else:
            shutil.copy(file, copy)
    (sources / "SUMMARY.md").write_text("".join(f"{line}\n" for line, _ in lines), encoding="utf-8")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory", nargs="?", type=Path, default=REPOSITORY / "target/site")
    site = parser.parse_args().directory.resolve()
    # mdBook empties its output directory.
    if site.exists() and any(site.iterdir()) and not (site / "toc.html").exists():
        sys.exit(f"{site} has other files than an earlier site")
    with tempfile.TemporaryDirectory() as book:
        write_sources(Path(book, "src"))
        for name in ("book.toml", "site.css", "site.js"):
            shutil.copy(HERE / name, book)
        built = subprocess.run([REPOSITORY / ".ci/tool", "mdbook", "build", book, "--dest-dir", site], check=False)
    if built.returncode:
        sys.exit(built.returncode)
    print(site / "index.html")


if __name__ == "__main__":
    main()
