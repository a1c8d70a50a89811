"""Compares the rate of an uncontended lock in two versions of Simba, in interleaved rounds on PostgreSQL.

    lock_rate.py postgresql://user@host/database OLD NEW [--rounds N] [--only PATTERN]

OLD and NEW are directories that contain `simba_lease`. Pass the same one twice to see the noise. Each version
gets a temporary database on that server.
"""

import argparse
import math
import multiprocessing
import re
import statistics
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any, TypeAlias
from urllib.parse import urlsplit
from uuid import uuid4

import psycopg

LOCKS_PER_ROUND = 10
WARM_UP_ROUNDS = 10

Step: TypeAlias = Callable[[], None]
Block: TypeAlias = Callable[[], AbstractContextManager[Any]]


def django_deposit(url: str) -> tuple[Block, Callable[[Any], None]]:
    import dj_database_url
    import django
    from django.conf import settings
    from django.db import models, transaction

    settings.configure(DATABASES={"default": dj_database_url.parse(url)})
    django.setup()

    class Account(models.Model):
        balance = models.IntegerField()

        class Meta:
            app_label = "bench"
            db_table = "account"

    def deposit(_: None) -> None:
        account = Account.objects.get(id=1)
        account.balance += 1
        account.save()

    return transaction.atomic, deposit


def sqlalchemy_deposit(url: str) -> tuple[Block, Callable[[Any], None]]:
    import sqlalchemy as sa
    from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column, sessionmaker

    class Base(DeclarativeBase):
        pass

    class Account(Base):
        __tablename__ = "account"
        id: Mapped[int] = mapped_column(primary_key=True)
        balance: Mapped[int]

    def deposit(session: Session) -> None:
        session.get_one(Account, 1).balance += 1

    engine = sa.create_engine(sa.make_url(url).set(drivername="postgresql+psycopg"))
    return sessionmaker(engine).begin, deposit


def steps(url: str) -> dict[str, Step]:
    import simba_lease as simba

    orms = {"Django": django_deposit(url), "SQLAlchemy": sqlalchemy_deposit(url)}
    client = simba.Client(url)
    client.ready(60)

    def plain() -> None:
        with client.lock("account", key=1):
            pass

    def lock_first(transaction: Block, deposit: Callable[[Any], None]) -> None:
        with client.lock("account", key=1), transaction() as session:
            deposit(session)

    def transaction_first(transaction: Block, deposit: Callable[[Any], None]) -> None:
        with transaction() as session, client.lock("account", key=1):
            deposit(session)

    all_steps: dict[str, Step] = {"plain lock": plain}
    for name, orm in orms.items():
        all_steps[f"{name}: transaction inside the lock"] = partial(lock_first, *orm)
        all_steps[f"{name}: lock inside the transaction"] = partial(transaction_first, *orm)
    return all_steps


def serve(package: Path, url: str, pipe: Connection) -> None:
    """Answers each name of a step with the elapsed seconds and the CPU seconds of one round."""
    sys.path.insert(0, str(package))
    known = steps(url)
    pipe.send(list(known))

    for name in iter(pipe.recv, None):
        start, cpu_start = time.perf_counter(), time.process_time()
        for _ in range(LOCKS_PER_ROUND):
            known[name]()
        pipe.send((time.perf_counter() - start, time.process_time() - cpu_start))


@contextmanager
def database(server_url: str) -> Iterator[str]:
    name = f"lock_rate_{uuid4().hex}"
    url = urlsplit(server_url)._replace(path=name).geturl()

    with psycopg.connect(server_url, autocommit=True) as server:
        server.execute(f"create database {name}")
        try:
            with psycopg.connect(url) as db:
                db.execute("create table account (id int primary key, balance int not null)")
                db.execute("insert into account values (1, 0)")
            yield url
        finally:
            server.execute(f"drop database {name} with (force)")


@contextmanager
def worker(package: Path, server_url: str) -> Iterator[Connection]:
    if not (package / "simba_lease").is_dir():
        sys.exit(f"{str(package)!r} does not contain simba_lease")

    with database(server_url) as url:
        ours, theirs = multiprocessing.Pipe()
        process = multiprocessing.get_context("spawn").Process(target=serve, args=(package, url, theirs))
        process.start()
        theirs.close()
        try:
            yield ours
        finally:
            process.kill()
            process.join()


def compare(name: str, old: Connection, new: Connection, rounds: int) -> None:
    seconds: dict[Connection, list[tuple[float, float]]] = {old: [], new: []}
    for number in range(-WARM_UP_ROUNDS, rounds):
        for pipe in (old, new) if number % 2 else (new, old):
            pipe.send(name)
            seconds[pipe].append(pipe.recv())

    for index, clock in enumerate(["elapsed", "client's CPU"]):
        before, after = ([one[index] for one in seconds[pipe][WARM_UP_ROUNDS:]] for pipe in (old, new))
        print(f"{name}, {clock}: {summary(before, after)}", flush=True)


def summary(before: list[float], after: list[float]) -> str:
    ratios = sorted(one / other for one, other in zip(before, after, strict=True))
    # The ranks of the median's 95% confidence interval.
    rank = max(0, round(len(ratios) / 2 - math.sqrt(len(ratios))) - 1)
    old, new = (LOCKS_PER_ROUND / statistics.median(side) for side in (before, after))
    return (
        f"{new:.0f} against {old:.0f} a second, "
        f"ratio {statistics.median(ratios):.3f} ({ratios[rank]:.3f} to {ratios[-1 - rank]:.3f})"
    )


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("url", help="of a user who may create databases")
    parser.add_argument("old", type=Path)
    parser.add_argument("new", type=Path)
    parser.add_argument("--rounds", type=int, default=200)
    parser.add_argument("--only", default="", help="a regular expression for the steps to measure")
    options = parser.parse_args()

    with worker(options.old, options.url) as old, worker(options.new, options.url) as new:
        names, _ = old.recv(), new.recv()
        for name in names:
            if re.search(options.only, name):
                compare(name, old, new, options.rounds)


if __name__ == "__main__":
    main()
