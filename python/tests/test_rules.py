"""Runs the programs in the rules of Python."""

import os
import re
import sys
from pathlib import Path
from subprocess import check_output

from conftest import TIMEOUT

ROOT = Path(__file__).parents[2]
RULES = (ROOT / "docs/reference/python-rules.md").read_text()
GUIDE = (ROOT / "docs/guides/python-locks.md").read_text()
EXAMPLES = re.findall(r"```python\n# (\S+)\n([^`]*)```\n\n```text\n(.*?)```", RULES, re.DOTALL)
[BANK] = re.findall(r"```python\n# bank.py\n(.*?)```", GUIDE, re.DOTALL)


def test_each_program_is_followed_by_its_output():
    assert EXAMPLES and RULES.count("```python") == len(EXAMPLES)


def test_each_program_prints_what_the_page_shows(tmp_path):
    for file, code, shown in EXAMPLES:
        directory = tmp_path / file.removesuffix(".py")
        directory.mkdir()
        (directory / "bank.py").write_text(BANK)
        (directory / file).write_text(code)

        environment = os.environ | {"SIMBA_URL": "sqlite:simba.db"}
        printed = check_output([sys.executable, file], cwd=directory, env=environment, timeout=TIMEOUT)
        assert printed.decode() == shown, file
