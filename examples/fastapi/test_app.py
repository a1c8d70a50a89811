"""Each test has a database of its own, and a store in memory. So these take no real lease."""

from collections.abc import Iterator
from pathlib import Path

import app
import database
import pytest
from fastapi import FastAPI
from fastapi.testclient import TestClient
from sqlalchemy.ext.asyncio import create_async_engine

import simba_lease as simba


@pytest.fixture
def ledger(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[FastAPI]:
    engine = create_async_engine(f"sqlite+aiosqlite:///{tmp_path}/ledger.db?timeout=30")
    monkeypatch.setattr(app, "engine", engine)
    monkeypatch.setattr(database, "engine", engine)
    database.sessions.configure(bind=engine)

    with simba.testing.Cluster() as cluster:
        cluster.attach(app.client)
        yield app.app


@pytest.fixture
def web(ledger: FastAPI) -> Iterator[TestClient]:
    with TestClient(ledger) as web:
        yield web


def test_the_app_starts_twice(ledger: FastAPI) -> None:
    for balance in 1, 2:
        with TestClient(ledger) as web:
            assert web.post("/deposit/ada/1").json() == {"ada": balance}


def test_a_transfer_moves_the_amount(web: TestClient) -> None:
    web.post("/deposit/ada/100")

    assert web.post("/transfer/ada/bob/30").json() == {"ada": 70, "bob": 30}


def test_an_unknown_account_is_not_found(web: TestClient) -> None:
    assert web.post("/deposit/eve/1").status_code == 404


def test_a_stale_owner_changes_nothing(web: TestClient, monkeypatch: pytest.MonkeyPatch) -> None:
    async def a_later_owner_reads() -> None:
        await app.balance_of("bob", simba.testing.term())

    monkeypatch.setattr(app, "ask_the_bank", a_later_owner_reads)

    assert web.post("/transfer/ada/bob/30").json() == {"detail": "Stale"}
    assert web.get("/").json()["balances"] == {"ada": 0, "bob": 0}


def test_the_job_sends_a_statement(web: TestClient) -> None:
    assert web.portal
    web.portal.call(app.send_statement, simba.testing.tick())

    assert any(statement["sent"] for statement in web.get("/").json()["statements"])
