"""The other owner in a generated program. It locks, begins, admits, deposits and commits."""

import re
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextvars import Context

import sqlalchemy as sa
from conftest import TIMEOUT, until
from program_frameworks import Account

import simba_lease as simba

AMOUNT = 100
"""The first owner deposits 1, so a balance tells whose deposits it has."""

accounts = simba.FencedTable(Account)


def is_conflict(error):
    """Whether the database has rolled a transaction back because of another one."""
    # A deadlock on MySQL also removes the savepoints, so the error of their rollback hides it.
    found = re.search("could not serialize|[Dd]eadlock (detected|found)|has changed since", str(error))
    return bool(found) or (error.__context__ is not None and is_conflict(error.__context__))


class Rival:
    def __init__(self, client, engine, program):
        self.client = client
        self.engine = engine
        self.program = program
        self.threads = ThreadPoolExecutor()

        self.confirmed = Counter()
        self.waiting = {}
        """The future of the latest deposit on a thread, for each key."""
        self.blocked = set()
        """The keys whose lease its latest deposit has got while their row was locked."""

    def lock(self, key, wait):
        return self.program.lock_of(self.client, key, wait=wait)

    def is_waiting(self, key):
        return key in self.waiting and not self.waiting[key].done()

    def deposit(self, key):
        """For a key that nobody else uses."""
        with self.lock(key, TIMEOUT) as term:
            assert not self.is_row_locked(key), "a row is locked outside its transaction"
            self.book(key, term)

    def try_deposit(self, key):
        """Gives up where it would wait. Returns whether it got the lock."""
        try:
            with self.lock(key, 0) as term:
                if not self.is_row_locked(key):
                    self.book(key, term)
        except simba.Busy:
            return False
        return True

    def begin_deposit(self, key):
        """Returns when the deposit is done, or waits for the lock or the row. It continues on a thread."""
        if self.is_waiting(key):
            return

        lock = self.lock(key, TIMEOUT)
        is_held = lock.locked()
        has_started = threading.Event()

        def deposit():
            has_started.set()
            with lock as term:
                self.book(key, term)

        self.blocked.discard(key)
        # It stands for another host. Without a context, a cancelled block would take it for its own thread.
        self.waiting[key] = self.threads.submit(Context().run, deposit)
        assert has_started.wait(TIMEOUT)
        if not is_held:
            self.settle(key)

    def settle(self, key):
        """Call it when the lease is free."""
        until(lambda: not self.is_waiting(key) or key in self.blocked)

    def finish(self):
        while self.waiting:
            _, deposit = self.waiting.popitem()
            deposit.result(TIMEOUT)

    def is_row_locked(self, key):
        rows = {key, self.program.row_of(key)}
        with self.engine.begin() as db:
            queries = (sa.select(Account.id).filter_by(id=row) for row in rows)
            return not all(db.scalar(query.with_for_update(skip_locked=True)) for query in queries)

    def book(self, key, term):
        reads_first = self.program.rival_reads_first
        while True:
            try:
                self.book_once(key, term, reads_first)
                break
            except simba.FenceError:
                has_snapshots = self.engine.name == "mysql" and self.program.isolation == "REPEATABLE READ"
                assert reads_first and has_snapshots, "a sound rival is refused"
                reads_first = False
            except sa.exc.OperationalError as error:
                if not is_conflict(error):
                    raise

        self.confirmed[key] += AMOUNT

    def book_once(self, key, term, reads_first):
        row = Account.id == self.program.row_of(key)

        with self.engine.begin() as db:
            if reads_first:
                db.scalar(sa.select(sa.func.count(Account.id)))
            if self.is_row_locked(key):
                self.blocked.add(key)

            accounts.admit(db, key, term)
            balance = db.scalar(sa.select(Account.balance).where(row))
            db.execute(sa.update(Account).where(row).values(balance=balance + AMOUNT))
