"""Ordinary FastAPI programs, whose session commits after the endpoint, and has authenticated before it."""

from typing import Annotated

import pytest
from fastapi import Depends, FastAPI
from fastapi.testclient import TestClient
from sqlalchemy.orm import Session
from test_fencing import engine  # noqa: F401
from test_transactions import bank, fresh_reads  # noqa: F401

pytestmark = pytest.mark.filterwarnings("error::RuntimeWarning")


@pytest.mark.parametrize("path", ["endpoint", "dependency", "async_dependency", "no_row"])
def test_the_commit_has_the_lock_if_the_block_has_written(bank, fresh_reads, path):  # noqa: F811
    app, model, terms, was_held = FastAPI(), bank.model(), [], []

    def database():
        with Session(fresh_reads) as session, session.begin():
            yield session
            was_held.append(terms[-1].is_valid)

    def authenticated(session: Annotated[Session, Depends(database, scope="function")]):
        user = session.get(model, "b")
        user.visits = (user.visits or 0) + 1
        session.flush()
        return session

    def locked():
        with bank.lock() as term:
            terms.append(term)
            yield

    async def locked_async():
        async with bank.lock() as term:
            terms.append(term)
            yield

    db = Annotated[Session, Depends(authenticated)]

    def deposit(session):
        session.get(model, "a").balance += 1

    @app.post("/endpoint")
    def endpoint(session: db):
        for _ in locked():
            deposit(session)

    @app.post("/dependency")
    def dependency(session: db, _: Annotated[None, Depends(locked, scope="function")]):
        deposit(session)

    @app.post("/async_dependency")
    def async_dependency(session: db, _: Annotated[None, Depends(locked_async, scope="function")]):
        deposit(session)

    @app.post("/no_row")
    def no_row(session: db):
        for _ in locked():
            session.get(model, "a")

    with TestClient(app) as browser:
        assert [browser.post(f"/{path}").status_code for _ in range(2)] == [200, 200]

    has_written = path != "no_row"
    assert was_held == [has_written] * 2 and bank.balance() == 2 * has_written
    assert not bank.lock().locked()
