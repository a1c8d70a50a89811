"""Runs the programs in the rules of Python and of schedules."""

import os
import re
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from subprocess import check_output

from conftest import PATIENCE

ROOT = Path(__file__).parents[2]
PAGES = "docs/reference/python-rules.md", "docs/reference/schedules.md"
RULES = "".join((ROOT / page).read_text() for page in PAGES)
EXAMPLES = re.findall(r"```python\n# (\S+)\n([^`]*)```\n\n```text\n(.*?)```", RULES, re.DOTALL)
[BANK] = re.findall(r"```python\n# bank.py\n(.*?)```", (ROOT / "docs/python.md").read_text(), re.DOTALL)


def test_each_program_is_followed_by_its_output():
    assert RULES.count("```python") == len(EXAMPLES)


def test_each_program_prints_what_the_page_shows(tmp_path):
    def check(example):
        file, code, shown = example
        directory = tmp_path / file.removesuffix(".py")
        directory.mkdir()
        (directory / "bank.py").write_text(BANK)
        (directory / file).write_text(code)

        environment = os.environ | {"SIMBA_URL": "sqlite:simba.db"}
        printed = check_output([sys.executable, file], cwd=directory, env=environment, timeout=PATIENCE)
        assert printed.decode() == shown, file

    # Several programs wait for a leader to notice their trigger.
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(check, EXAMPLES))
