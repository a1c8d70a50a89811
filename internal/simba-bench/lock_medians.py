#!/usr/bin/env python3
"""Measures both tables of locks together three times, and writes the median of each cell to the page.

Run it in the root of the checkout, on an idle machine. If a run fails, the page keeps its former figures.
"""

import re
import subprocess
from pathlib import Path

PAGE = Path("docs/contributing/benchmarks.md")
CELL = re.compile(r"(?<=\| )[\d.]+(?= \|)")


def bench(*parts: str) -> str:
    """Returns the page as the benchmark has written it."""
    subprocess.run(["cargo", "xtask", "bench", *parts], check=True)
    return PAGE.read_text()


def with_medians(pages: list[str]) -> str:
    cells = zip(*map(CELL.findall, pages), strict=True)
    medians = [sorted(cell, key=float)[len(cell) // 2] for cell in cells]
    return CELL.sub(lambda _: medians.pop(0), pages[0])


def main() -> None:
    page = PAGE.read_text()
    try:
        page = with_medians([bench("locks", "peers") for _ in range(3)])
    finally:
        PAGE.write_text(page)
        bench("charts")


if __name__ == "__main__":
    main()
