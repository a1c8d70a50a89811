"""A ledger that any number of processes can serve."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime

from database import Account, Statement, create_tables, engine, sessions
from fastapi import FastAPI, HTTPException, Request
from fastapi.responses import JSONResponse
from pydantic import PositiveInt
from sqlalchemy import select

import simba_lease as simba

# The leases are in the application's database. SQLite needs a separate file for them.
store = f"sqlite:{engine.url.database}.simba" if engine.dialect.name == "sqlite" else engine.url
client = simba.AsyncClient(store, env=True, grace=60)
accounts = simba.FencedTable(Account)


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    async with client:  # opens the client, and closes it after the last request
        async with client.lock("create-tables"):
            await create_tables()

        # The job starts at once, so it follows its table.
        client.schedule("statement", every=1, timeout=60)(send_statement)
        client.shutdown_on_signal()  # hands the job over as soon as SIGTERM arrives
        try:
            yield
        finally:
            await client.unschedule("statement")

    await engine.dispose()  # only now, because a running job needs it during its grace period


app = FastAPI(lifespan=lifespan)


@app.exception_handler(simba.SimbaError)
async def try_again(request: Request, error: simba.SimbaError) -> JSONResponse:
    return JSONResponse({"detail": type(error).__name__}, 409 if isinstance(error, simba.Busy) else 503)


async def balance_of(name: str, term: simba.Term) -> int:
    """Commits the token with the read, so that no earlier owner can change the balance from now on."""
    async with sessions.begin() as session:
        if not await session.scalar(select(Account.name).filter_by(name=name)):
            raise HTTPException(404, f"there is no account {name}")

        await session.run_sync(accounts.fence, name, term)
        return (await session.get_one(Account, name)).balance


async def ask_the_bank() -> None:
    """Stands for a slow call, during which no transaction should stay open. That is why there is a lock."""
    await asyncio.sleep(0.02)


@app.post("/deposit/{name}/{amount}")
async def deposit(name: str, amount: PositiveInt) -> dict[str, int]:
    # The fence decides whether the deposit counts. A loss must not cancel the commit, or make it look failed.
    async with client.lock("account", key=name, wait=30, raise_on_loss=False) as term:
        balance = await balance_of(name, term) + amount
        await ask_the_bank()

        # If this process was paused and a later owner has fenced the row, this raises Stale.
        async with sessions.begin() as session:
            await session.run_sync(accounts.write, name, term, {"balance": balance})

    return {name: balance}


@app.post("/transfer/{source}/{target}/{amount}")
async def transfer(source: str, target: str, amount: PositiveInt) -> dict[str, int]:
    if source == target:
        raise HTTPException(400, "a transfer needs two accounts")

    async with client.lock_all("account", [source, target], wait=30, raise_on_loss=False) as terms:
        balances = {name: await balance_of(name, terms[name]) for name in (source, target)}
        await ask_the_bank()
        balances[source] -= amount
        balances[target] += amount

        async with sessions.begin() as session:
            for name, balance in sorted(balances.items()):
                await session.run_sync(accounts.write, name, terms[name], {"balance": balance})

    return balances


async def send_statement(tick: simba.Tick) -> None:
    """Runs in one process at a time. A shutdown lets it finish."""
    async with sessions() as session:
        statement = Statement(planned=tick.planned, started=datetime.now(UTC))
        session.add(statement)
        await session.commit()
        await asyncio.sleep(0.5)  # stands for sending it
        statement.sent = datetime.now(UTC)
        await session.commit()


@app.get("/")
async def overview() -> dict[str, object]:
    async with sessions() as session:
        balances = {account.name: account.balance for account in await session.scalars(select(Account))}
        latest = select(Statement.planned, Statement.started, Statement.sent).order_by(Statement.id.desc())
        statements = [row._asdict() for row in await session.execute(latest.limit(100))]
    return {"balances": balances, "statements": statements}
