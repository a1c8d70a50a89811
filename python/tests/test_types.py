"""The programs of the manual pass strict mypy and strict pyright, against the installed package."""

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from conftest import BIN

ROOT = Path(__file__).parents[2]
PAGES = [ROOT / "README.md", ROOT / "python/README.md", *ROOT.glob("docs/**/*.md")]
EXAMPLES = [*ROOT.glob("examples/python/*.py"), *ROOT.glob("examples/python-jobs/*.py")]

# The application's own functions that the programs call.
BILLING = """
from datetime import date, datetime

import httpx
import simba_lease as simba

def charge(account: str, token: int) -> None: ...
async def charge_async(account: str, token: int) -> None: ...
def send_reminders(token: int) -> None: ...
def report(planned: datetime, token: int) -> None: ...
async def send_statements(gateway: httpx.AsyncClient, planned: datetime) -> None: ...
def sellers_due(day: date) -> list[str]: return []
def pay(seller: str, day: date, key: str) -> None: ...
def page(alert: simba.Alert) -> None: ...
def bill_accounts(partition: simba.Partition) -> None: ...
"""

# Both checkers report a `type: ignore` that hides no error, so those lines must be rejected.
KEYS = """
from collections.abc import Mapping
from typing import assert_type
from uuid import UUID

import simba_lease as simba


def blocking(client: simba.Client, numbers: list[int], mixed: list[simba.Key]) -> None:
    with client.lock_all("a", numbers) as terms:
        assert_type(terms, Mapping[int, simba.Term])
        terms["7"]  # type: ignore[index]

    assert_type(client.lock_all("a", ["x", "y"]).acquire(), Mapping[str, simba.Term])
    assert_type(client.lock_all("a", mixed).acquire(), Mapping[simba.Key, simba.Term])
    client.lock_all("a", [1.5])  # type: ignore[type-var]


async def awaited(client: simba.AsyncClient, ids: set[UUID]) -> None:
    async with client.lock_all("a", ids) as terms:
        assert_type(terms, Mapping[UUID, simba.Term])

    assert_type(await client.lock_all("a", [1, 2]).acquire(), Mapping[int, simba.Term])


def both(source: int, target: int) -> list[int]:
    return [source, target]


def computed(client: simba.Client, other: simba.AsyncClient) -> None:
    assert_type(client.lock_all("a", both).term, Mapping[int, simba.Term])
    assert_type(other.lock_all("a", both).term, Mapping[int, simba.Term])
"""


@pytest.fixture(scope="module")
def programs(tmp_path_factory):
    directory = tmp_path_factory.mktemp("programs")
    manual = "".join(page.read_text() for page in PAGES if "contributing" not in page.relative_to(ROOT).parts)
    listings = re.findall(r"```python\n# (\S+)\n(.*?)```", manual, re.DOTALL)
    assert listings and len(listings) == manual.count("```python")

    for example in EXAMPLES:
        shutil.copy(example, directory)
    (directory / "billing.py").write_text(BILLING)
    (directory / "keys.py").write_text(KEYS)

    for file, code in listings:
        # An excerpt lacks its imports, so the example that it comes from is checked instead.
        whole = [text for path in ROOT.glob(f"examples/*/{file}") if code in (text := path.read_text())]
        path = directory / file.replace(".conf", "_conf")
        assert whole or not path.exists(), f"two programs are named {file}"
        path.write_text(whole[0] if whole else code)

    return directory


def check(directory, *command):
    done = subprocess.run(command, cwd=directory, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_programs_pass_strict_mypy(programs):
    check(programs, sys.executable, "-m", "mypy", "--strict", ".")


def test_the_programs_pass_strict_pyright(programs):
    settings = {"typeCheckingMode": "strict", "reportUnnecessaryTypeIgnoreComment": "error"}
    (programs / "pyrightconfig.json").write_text(json.dumps(settings))

    check(programs, BIN.parent / "node_modules/.bin/pyright", "--warnings", "--pythonpath", sys.executable)
