"""Objects of SQLAlchemy that are older than their lock. Django's are in `django_project`."""

import asyncio
import json
from contextlib import nullcontext, suppress
from contextvars import copy_context
from copy import deepcopy
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from typing import Any
from uuid import uuid4

import psycopg.types.json
import pytest
import sqlalchemy as sa
from conftest import TIMEOUT
from sqlalchemy.dialects.postgresql import JSONB
from sqlalchemy.ext.asyncio import AsyncSession
from sqlalchemy.ext.mutable import MutableDict
from sqlalchemy.orm import DeclarativeBase, Session, make_transient_to_detached, mapped_column
from sqlalchemy.orm.attributes import flag_modified
from test_fencing import engine  # noqa: F401
from test_kept_locks import async_engine
from test_transactions import Bank, bank, elsewhere, fresh_reads  # noqa: F401

import simba_lease as simba
from simba_lease import _json_texts
from simba_lease._assignments import UNKNOWN, Assignments
from simba_lease._values import copy_of, has_changed, value_of

# ruff: noqa: F811


def refusal(is_refused=True):
    advice = "loaded before its lock.*refresh.*check_outdated=False"
    return pytest.raises(simba.FenceError, match=advice) if is_refused else nullcontext()


@pytest.mark.parametrize("is_outdated", [False, True])
@pytest.mark.parametrize(
    "way", ["commit", "after a flush", "fence", "fenced write", "attach", "other context"]
)
def test_the_write_of_an_outdated_object_is_refused(bank, engine, is_outdated, way):
    lock = bank.lock()
    with Session(engine) as session:
        account = session.get(bank.model(), "a")
        if way == "attach":
            session.close()
        if is_outdated:
            with bank.engine.begin() as other:
                bank.deposit(other)

        term = elsewhere(lock.acquire) if way == "other context" else lock.acquire()
        with (
            pytest.raises(simba.FenceError, match="loaded before its lock") if is_outdated else nullcontext()
        ):
            if way == "after a flush":
                account.visits = 1
                session.flush()

            if way == "fenced write":
                bank.accounts.write(session, "a", term, {"balance": account.balance + 1})
            else:
                account.balance += 1
                session.add(account)

            if way in ("fence", "other context"):
                bank.accounts.admit(session, "a", term)
            session.commit()
        lock.release()

        # The program has caught the error.
        with suppress(simba.FenceError):
            session.commit()
    assert bank.balance() == 1


def test_a_refused_object_can_be_reloaded(bank, fresh_reads):
    with Session(fresh_reads) as session:
        account = session.get(bank.model(), "a")
        with bank.engine.begin() as other:
            bank.deposit(other)

        with bank.lock():
            account.balance += 5
            for _ in range(2):
                with pytest.raises(simba.FenceError, match="'balance'"):
                    session.flush()
            session.refresh(account)
            account.balance += 5
        session.commit()
    assert bank.balance() == 6


def test_stale_goes_before_an_outdated_object(bank, fresh_reads):
    with Session(fresh_reads) as session, bank.lock() as outer:
        account = session.get(bank.model(), "a")
        with bank.engine.begin() as other:
            bank.accounts.write(other, "a", 2**62, {"balance": 100})

        with bank.lock("b"), pytest.raises(simba.Stale):
            account.balance += 1
            bank.accounts.admit(session, "a", outer)


def test_a_change_after_the_block_is_not_checked(bank, fresh_reads):
    with Session(fresh_reads) as session:
        model = bank.model()
        user = session.get(model, "b")
        with bank.engine.begin() as other:
            other.execute(bank.table.update().values(visits=7))

        with bank.lock():
            session.get(model, "a").balance += 1
        user.visits = 2
        session.commit()
    assert bank.balance() == 1


def test_what_the_database_has_rounded_has_not_changed():
    now = datetime(2027, 1, 9, 12, 0, 0, 123456)
    same = [
        (9.99, Decimal("9.99")),
        (Decimal("1.005"), Decimal("1.01")),
        (2.7, 2),
        ("5", 5),
        (now, now.replace(microsecond=0)),
        (now, now.replace(microsecond=123000)),
        (now, now.replace(tzinfo=UTC)),
        (now, now.date()),
        ({1: (2, now)}, {"1": [2, now.isoformat()]}),
    ]
    changed = [
        (0, 1),
        (9.99, Decimal("9.98")),
        (1.0, 1.01),
        ("new", "paid"),
        (None, now),
        (now, now + timedelta(microseconds=1)),
        (date(2027, 1, 1), now.date()),
        (time(8), time(9)),
        ({"a": [1]}, {"a": [2]}),
    ]
    assert not any(has_changed(*pair) for pair in same) and all(has_changed(*pair) for pair in changed)


@pytest.mark.parametrize(
    "value",
    [
        {"a": 1},
        {"a": {"b": 1}},
        {"a": [[1]]},
        [1, "a"],
        [{"a": 1}],
        [[1]],
        [Decimal(1), [2]],
        "[1]",
        b"1",
        None,
    ],
    ids=repr,
)
def test_a_copy_survives_changes_at_every_depth(value):
    def clear(one):
        if isinstance(one, dict | list):
            for item in one.values() if isinstance(one, dict) else one:
                clear(item)
            one.clear()

    changed = deepcopy(value)
    copy = copy_of(changed)
    clear(changed)
    assert value_of(copy) == value


def test_an_object_that_is_reloaded_inside_the_lock_is_not_outdated(bank, fresh_reads):
    with Session(fresh_reads) as session:
        account = session.get(bank.model(), "a")
        session.commit()

        with bank.lock(transaction=session):
            account.balance += 1
            with bank.engine.begin() as other:
                other.execute(bank.table.update().values(balance=100))
            session.commit()
    assert bank.balance() == 1


def test_many_objects_are_checked_with_few_queries(bank, fresh_reads):
    with bank.engine.begin() as db:
        db.execute(bank.table.insert(), [{"id": f"k{key:04}", "balance": key} for key in range(1200)])
    statements = []

    with Session(fresh_reads) as session:
        accounts = session.scalars(sa.select(bank.model()).order_by("id")).all()
        with bank.engine.begin() as other:
            other.execute(bank.table.update().filter_by(id="k1199").values(balance=0))

        sa.event.listen(
            session.connection(), "before_cursor_execute", lambda *args: statements.append(args[2])
        )
        with bank.lock():
            for account in accounts:
                account.balance += 1
        with pytest.raises(simba.FenceError, match="loaded before its lock"):
            session.commit()

    assert sum(bank.table.name in sql for sql in statements) == 3


@pytest.fixture
def model(bank, name):
    class Base(DeclarativeBase):
        pass

    class Order(Base):
        __tablename__ = f"{name}_order"
        id = mapped_column(sa.Integer, primary_key=True)
        total = mapped_column(sa.Integer, default=0)
        state = mapped_column(sa.String(20), default="new")
        data = mapped_column(sa.JSON, default=lambda: {"a": [1]})
        tracked = mapped_column(MutableDict.as_mutable(sa.JSON), default=lambda: {"a": 1})
        paid_until = mapped_column(sa.DateTime, default=datetime(2020, 1, 1))
        credit = mapped_column(sa.Interval, default=timedelta(0))
        changed = mapped_column(sa.DateTime, default=datetime(2020, 1, 1), onupdate=datetime.now)

    Base.metadata.create_all(bank.engine)
    with Session(bank.engine) as session, session.begin():
        session.add_all([Order(id=1), Order(id=2)])
    return Order


def setter(name, value):
    return lambda order: setattr(order, name, value(order) if callable(value) else value)


def append_in_place(order):
    order.data["a"].append(2)
    flag_modified(order, "data")


def append_without_reading_the_attribute(order):
    vars(order)["data"]["a"].append(2)
    flag_modified(order, "data")


CHANGES = {
    "number": (setter("total", lambda order: order.total + 10), True),
    "text": (setter("state", lambda order: order.state + "!"), True),
    "other status": (setter("state", lambda _: uuid4().hex[:8]), True),
    "json": (setter("data", lambda order: {**order.data, uuid4().hex: 1}), True),
    "json in place": (append_in_place, True),
    "json through vars": (append_without_reading_the_attribute, True),
    "tracked json": (lambda order: order.tracked.update({uuid4().hex: 1}), True),
    "timestamp": (setter("paid_until", lambda order: order.paid_until + timedelta(30)), True),
    "duration": (setter("credit", lambda order: order.credit + timedelta(hours=1)), True),
    "expression": (setter("total", lambda order: type(order).total + 10), False),
    "same status": (setter("state", "paid"), False),
    "current time": (setter("paid_until", lambda _: datetime.now()), False),
    "onupdate": (setter("changed", lambda order: order.changed + timedelta(1)), False),
}


@pytest.mark.parametrize("has_rival", [False, True])
@pytest.mark.parametrize("change", CHANGES)
def test_only_a_change_that_loses_the_rivals_is_refused(bank, model, change, has_rival):
    step, is_lost = CHANGES[change]

    def request(meanwhile):
        with Session(bank.engine) as session, session.begin():
            order = session.get(model, 1)
            meanwhile()
            with bank.lock():
                step(order)

    with refusal(has_rival and is_lost):
        request(lambda: has_rival and elsewhere(request, lambda: None))


def documents(bank: Bank, kind: Any, rows: int = 1) -> Any:
    """Returns a model with a JSON column, whose rows are numbered from 1."""

    class Base(DeclarativeBase):
        pass

    class Document(Base):
        __tablename__ = f"{bank.table.name}_document"
        id = mapped_column(sa.Integer, primary_key=True)
        data = mapped_column(kind)

    bank.client.ready(TIMEOUT)
    Base.metadata.create_all(bank.engine)
    with Session(bank.engine) as session, session.begin():
        session.add_all(Document(id=n, data={"a": [n]}) for n in range(1, rows + 1))
    return Document


@pytest.mark.parametrize("has_rival", [False, True])
@pytest.mark.parametrize("is_over_limit", [False, True])
def test_a_load_keeps_the_json_text_and_copies_only_what_exceeds_the_limit(
    bank: Bank, monkeypatch: pytest.MonkeyPatch, is_over_limit: bool, has_rival: bool
) -> None:
    model = documents(bank, sa.JSON().with_variant(JSONB, "postgresql"), rows=3)
    if is_over_limit:
        monkeypatch.setattr(_json_texts, "_MAX_BYTES", 500)

    with refusal(has_rival), Session(bank.engine) as session, session.begin():
        rows = session.scalars(sa.select(model).order_by(model.id)).all()
        is_text = [type(sa.inspect(row)._simba_copies["data"]) is str for row in rows]
        assert is_text == [True, True, not is_over_limit] and not _json_texts.texts

        for row in rows:
            append_without_reading_the_attribute(row)
        if has_rival:
            with bank.engine.begin() as other:
                other.execute(sa.update(model).filter_by(id=3).values(data={"a": [3], "b": 1}))
        with bank.lock():
            session.flush()


def test_a_json_text_without_an_object_is_forgotten_at_the_next_statement(bank: Bank) -> None:
    model = documents(bank, sa.JSON)
    with bank.engine.connect() as db:
        db.scalar(sa.select(model.data))
        assert _json_texts.texts
        db.scalar(sa.select(model.id))
        assert not _json_texts.texts


class WithDefaults(sa.TypeDecorator[Any]):
    impl = sa.JSON
    cache_ok = True

    def process_result_value(self, value: Any, _dialect: object) -> Any:
        value.setdefault("theme", "dark")
        return value


@pytest.mark.parametrize("is_variant", [False, True])
def test_what_a_type_adds_to_a_loaded_json_value_is_no_rival(bank: Bank, is_variant: bool) -> None:
    kind = sa.JSON().with_variant(WithDefaults(), bank.engine.name) if is_variant else WithDefaults()
    model = documents(bank, kind)

    with Session(bank.engine) as session, session.begin():
        document = session.get(model, 1)
        with bank.lock():
            append_in_place(document)


def test_a_merged_json_value_is_not_taken_for_its_text(bank: Bank) -> None:
    model = documents(bank, sa.JSON)

    with Session(bank.engine) as session, session.begin():
        data = session.scalar(sa.select(model.data))
        data["b"] = 1
        # The driver sends this, so the text is still known.
        cursor = session.connection().connection.cursor()
        cursor.execute(f"update {model.__tablename__} set data = '{json.dumps(data)}'")

        cached = model(id=1, data=data)
        make_transient_to_detached(cached)
        document = session.merge(cached, load=False)
        with bank.lock():
            append_in_place(document)


def test_the_programs_own_json_decoder_stays(bank: Bank, monkeypatch: pytest.MonkeyPatch) -> None:
    def decode(_text: object) -> str:
        return "its own"

    monkeypatch.setattr(psycopg.types.json._JsonLoader, "_loads", decode)
    model = documents(bank, sa.JSON)
    options = {} if bank.engine.name == "postgresql" else {"json_deserializer": decode}

    with Session(sa.create_engine(bank.engine.url, poolclass=sa.NullPool, **options)) as session:
        assert session.get(model, 1).data == "its own"


@pytest.mark.parametrize(
    "data",
    [
        *('{"ä": [1, 2.5, null]}', '"a"', "null", " [1]", "[1]\n", "[1] 2", "[1", "", "\ufeff[]", 5, None),
        *('["ä"]'.encode(encoding) for encoding in ("utf-8", "utf-8-sig", "utf-16", "utf-16-le", "latin-1")),
        bytearray(b"[1]"),
    ],
)
def test_the_recording_decoder_agrees_with_json_loads(data: Any) -> None:
    def outcome(decode: Any) -> object:
        try:
            return decode(data)
        except (TypeError, ValueError) as error:
            return repr(error)

    assert outcome(_json_texts._recording(json.loads)) == outcome(json.loads)


def deposit_elsewhere(bank, model):
    def request():
        with Session(bank.engine) as session, bank.lock(), session.begin():
            session.get(model, 1).total += 10

    elsewhere(request)


@pytest.mark.parametrize("when", ["before the lock", "in the block"])
@pytest.mark.parametrize("way", ["text", "core", "orm", "unsynchronized", "upsert"])
def test_the_programs_own_statement_is_no_rival(bank, model, way, when):
    table = model.__table__
    conflict = "on duplicate key update" if bank.engine.name == "mysql" else "on conflict (id) do update set"
    statement = {
        "text": sa.text(f"update {table.name} set total = total + :n where id = :id").params(n=5, id=1),
        "core": table.update().where(table.c.id.in_([1, 2])).values(total=5),
        "orm": sa.update(model).filter_by(id=1).values(total=model.total + 5),
        "unsynchronized": sa.update(model).values(total=5).execution_options(synchronize_session=False),
        "upsert": sa.text(f"insert into {table.name} (id) values (1) {conflict} total = 5"),
    }[way]

    with Session(bank.engine) as session, session.begin():
        order = session.get(model, 1)
        if when == "before the lock":
            session.execute(statement)

        with bank.lock():
            if when == "in the block":
                session.execute(statement)
            order.total = 7


def test_a_second_session_of_the_block_is_no_rival(bank, fresh_reads, model):
    with Session(fresh_reads) as session, session.begin():
        order = session.get(model, 1)
        with bank.lock():
            with Session(fresh_reads) as second, second.begin():
                second.get(model, 1).state = "started"
            order.state = "done"


def test_a_worker_under_the_same_outer_lock_is_a_rival(bank, fresh_reads, model):
    def deposit(meanwhile):
        with Session(fresh_reads) as session, session.begin():
            order = session.get(model, 1)
            meanwhile()
            with bank.lock():
                order.total += 10

    with bank.lock("import"), refusal():
        deposit(lambda: elsewhere(copy_context().run, deposit, lambda: None))


@pytest.mark.parametrize("way", ["update", "flush"])
def test_a_json_value_that_the_block_has_computed_in_sql_is_no_rival(bank, model, way):
    computed = sa.select(sa.literal({"b": 2}, sa.JSON)).scalar_subquery()

    with Session(bank.engine) as session, session.begin():
        order = session.get(model, 1)
        with bank.lock():
            if way == "update":
                session.execute(sa.update(model).filter_by(id=1).values(data=computed))
            else:
                order.data = computed
                session.flush()
            order.data = {"c": 3}


@pytest.mark.parametrize("own", ["other row", "other column", "no row", "orm", "earlier flush"])
def test_another_statement_of_the_program_does_not_hide_the_rival(bank, fresh_reads, model, own):
    table = model.__table__
    statements = {
        "other row": table.update().filter_by(id=2).values(total=5),
        "other column": table.update().filter_by(id=1).values(state="started"),
        "no row": table.update().where(table.c.total < 0).values(total=5),
        "orm": sa.update(model).filter_by(id=1).values(total=model.total + 5),
    }

    with Session(fresh_reads, expire_on_commit=False) as session:
        order = session.get(model, 1)
        if own == "earlier flush":
            order.total += 1
            session.commit()
        deposit_elsewhere(bank, model)

        with bank.lock(), refusal():
            session.execute(statements.get(own, sa.select(1)))
            order.total += 10
            session.flush()


@pytest.mark.parametrize(
    "way", ["changed before", "committed after", "named", "call", "call and attach", "async"]
)
def test_an_old_object_is_refused_wherever_the_lock_covers_its_write(bank, fresh_reads, model, way):
    async def request():
        async with AsyncSession(async_engine(bank.engine)) as session:
            order = await session.get(model, 1)
            deposit_elsewhere(bank, model)
            await bank.lock().hold_until_commit_async(session)
            order.total += 10
            await session.commit()

    if way == "async":
        with refusal():
            asyncio.run(request())
        return

    with Session(fresh_reads) as session, refusal():
        order = session.get(model, 1)
        if way == "call and attach":
            session.close()
        deposit_elsewhere(bank, model)

        if way in ("changed before", "committed after"):
            order.total += 10
            with bank.lock():
                session.commit() if way == "changed before" else session.add(model(id=3))
        elif way == "named":
            with bank.lock(transaction=session):
                session.get(model, 1)
            order.total += 10
        else:
            bank.lock().hold_until_commit(session)
            order.total += 10
            session.add(order)
        session.commit()


@pytest.mark.parametrize("kind", ["check_outdated", "semaphore"])
def test_a_lock_without_the_check_still_lasts_until_the_commit(bank, model, kind):
    lock = bank.client.semaphore("exports", 2) if kind == "semaphore" else bank.lock(check_outdated=False)

    with Session(bank.engine) as session, session.begin():
        order = session.get(model, 1)
        deposit_elsewhere(bank, model)
        with lock as term:
            order.total = 99
        assert term.is_valid


@pytest.mark.parametrize(
    ("condition", "parameters", "is_excluded"),
    [
        ('"shop"."t"."id" = %s', (5, 2), True),
        ("(`t`.`id` IN (?, ?) AND a > 1)", (5, 2, 3), True),
        ("t.id = $2::INTEGER returning id", (5, 2), True),
        ("owner = 'bob' and a is not null", (5,), True),
        ("id in (1, 2)", (5,), False),
        ("id = 2 or a = 1", (5,), False),
        ("not (id = 2)", (5,), False),
        ("id = 2 - 1", (5,), False),
        ("other.id = 2", (5,), False),
        ("a in (select a from other where id = 2)", (5,), False),
        ("id = %s", None, False),
    ],
)
def test_only_a_plain_condition_excludes_a_row(condition, parameters, is_excluded):
    value = "$1" if "$" in condition else "%s"
    statement = Assignments(
        f"update t set note = 'b = 1', a = {value}, c = c + 1 where {condition}", parameters
    )

    assert statement.excludes("t", {"id": 1, "owner": "ada"}) == is_excluded
    assert statement.assigns("t", "a") and not (statement.assigns("t", "b") or statement.assigns("u", "a"))
    assert statement.constant("a") == (5 if parameters else UNKNOWN) and statement.constant("c") is UNKNOWN
