"""Prints the licences and notices of the code that is linked into the command and the Python module."""

import json
import os
import re
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

ROOT = Path(__file__).parent.parent
NOTICE = re.compile(r"(licen[cs]e|copying|copyright|notice|unlicense)(?!.*\.(rs|py|sh|json)$)", re.IGNORECASE)
HEAD = """\
Simba's command and Python module are linked statically with the Rust standard
library (MIT OR Apache-2.0, Copyright The Rust Project Developers), with SQLite
and the IANA time zone database (both in the public domain), and with the
crates below. Each text follows the crates that it applies to.
"""


def output(*command: str) -> str:
    return subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout


def texts(package: dict) -> list[str]:
    """Returns the crate's own files, also those of code that it has copied from elsewhere."""
    paths = sorted(Path(package["manifest_path"]).parent.rglob("*"))
    files = [path for path in paths if NOTICE.match(path.name) and path.is_file()]
    if files:
        return [file.read_text(errors="replace") for file in files]
    # Some crates name their licence, but do not pack its text.
    choices = re.split(" OR |/", package["license"] or "")
    if "Apache-2.0" in choices:
        return [(ROOT / "LICENSE-APACHE").read_text()]
    if "MIT" in choices:
        authors = ", ".join(package["authors"]) or f"the authors of {package['name']}"
        _, start, terms = (ROOT / "LICENSE-MIT").read_text().partition("Permission")
        return [f"Copyright (c) {authors}\n\n{start}{terms}"]
    sys.exit(f"{package['name']} packs no text of its licence {package['license']}; add it to {__file__}")


def main() -> None:
    cargo, host = os.environ.get("CARGO", "cargo"), output("rustc", "--print", "host-tuple").strip()
    roots = ["--package=simba-cli", "--package=simba-python"]
    tree = output(cargo, "tree", "--locked", "--edges=normal,no-proc-macro", "--prefix=none", *roots)
    linked = {tuple(line.split()[:2]) for line in tree.splitlines()}
    metadata = output(cargo, "metadata", "--locked", "--format-version=1", f"--filter-platform={host}")

    # Most texts differ only in their whitespace.
    layouts: dict[str, str] = {}
    crates = defaultdict(list)
    for package in json.loads(metadata)["packages"]:
        if package["source"] and (package["name"], f"v{package['version']}") in linked:
            for text in texts(package):
                text = layouts.setdefault("".join(text.split()), text.strip("\n"))
                crates[text].append(f"{package['name']} {package['version']} ({package['license']})")

    sys.stdout.reconfigure(encoding="utf-8")
    print(HEAD)
    for text, names in crates.items():
        print("=" * 79, *dict.fromkeys(names), "-" * 79, text, "", sep="\n")


main()
