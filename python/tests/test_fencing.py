import socket
import socketserver
import sqlite3
import threading
import uuid
from contextlib import closing, contextmanager

import pytest
import sqlalchemy
import sqlalchemy.ext.asyncio
import sqlalchemy.orm

import simba_lease as simba

DRIVERS = {"postgres": "postgresql+psycopg", "mysql": "mysql+pymysql", "mariadb": "mysql+pymysql"}


@pytest.fixture
def engine(url, tmp_path):
    scheme, rest = url.split(":", 1)
    if scheme == "sqlite":
        engine = sqlalchemy.create_engine(f"sqlite:///{tmp_path}/app.db", connect_args={"timeout": 120})
    else:
        engine = sqlalchemy.create_engine(f"{DRIVERS[scheme]}:{rest}", pool_size=10)
    yield engine
    engine.dispose()


@pytest.fixture
def ledger(engine, name):
    """Its names contain what the drivers take for placeholders."""
    table = sqlalchemy.Table(
        f"{name}?$1",
        sqlalchemy.MetaData(),
        sqlalchemy.Column("id", sqlalchemy.String(64), primary_key=True),
        sqlalchemy.Column("fencing_token", sqlalchemy.BigInteger),
        sqlalchemy.Column("100%", sqlalchemy.String(64), key="value"),
    )
    table.create(engine)
    return table


def read(engine, ledger, key):
    with engine.connect() as connection:
        return connection.scalar(sqlalchemy.select(ledger.c.value).where(ledger.c.id == key))


@pytest.fixture(params=["dbapi", "connection", "session"])
def transaction(request, engine):
    @contextmanager
    def dbapi():
        with closing(engine.raw_connection()) as pooled:
            yield pooled.driver_connection
            pooled.commit()

    sessions = sqlalchemy.orm.sessionmaker(engine)
    return {"dbapi": dbapi, "connection": engine.begin, "session": sessions.begin}[request.param]


def test_a_lower_token_is_rejected_and_changes_nothing(engine, ledger, transaction):
    table, high = simba.FencedTable(ledger.name), 2**63 - 1
    with pytest.raises(simba.FenceError, match="no row"), transaction() as db:
        table.write(db, "a", 1, {})
    for token in (7, high, high):
        with transaction() as db:
            table.ensure(db, "a")
            table.write(db, "a", token, {"100%": "it's ?"})
    with pytest.raises(simba.Stale) as stale, transaction() as db:
        table.write(db, "a", high - 1, {"100%": "stale"})
    assert stale.value.highest == high and read(engine, ledger, "a") == "it's ?"
    with pytest.raises(simba.Stale), transaction() as db:
        table.admit(db, "a", 7)
    with transaction() as db:
        table.admit(db, "a", high)


def test_ensure_does_nothing_for_an_existing_row(engine, name, transaction):
    accounts = sqlalchemy.Table(
        name,
        sqlalchemy.MetaData(),
        sqlalchemy.Column("id", sqlalchemy.String(64), primary_key=True),
        sqlalchemy.Column("fencing_token", sqlalchemy.BigInteger),
        sqlalchemy.Column("balance", sqlalchemy.Integer, nullable=False),
    )
    accounts.create(engine)
    with engine.begin() as db:
        db.execute(accounts.insert().values(id="ada", balance=5))
    table = simba.FencedTable(name)
    with transaction() as db:
        table.ensure(db, "ada")
        table.write(db, "ada", 1, {"balance": 10})
    with pytest.raises(Exception, match="balance"), transaction() as db:
        table.ensure(db, "bob")


def test_admit_needs_a_transaction_and_a_column_of_whole_numbers(engine, ledger):
    table = simba.FencedTable(ledger.name)
    with engine.connect().execution_options(isolation_level="AUTOCOMMIT") as db:
        table.ensure(db, "a")
        with pytest.raises(simba.FenceError, match="same transaction"):
            table.admit(db, "a", 1)
        with pytest.raises(Exception, match=r"as integers|character varying"):
            simba.FencedTable(ledger.name, token_column="100%").write(db, "a", 1, {})


def test_the_row_factory_does_not_matter():
    db, table = sqlite3.connect(":memory:"), simba.FencedTable("t")
    db.row_factory = lambda cursor, row: dict(zip((c[0] for c in cursor.description), row, strict=True))
    db.executescript("create table t (id, fencing_token integer); insert into t values (1, 5)")
    with pytest.raises(simba.Stale):
        table.write(db, 1, 4, {})


def create(engine, name, *columns, schema=None):
    key = sqlalchemy.Column("id", sqlalchemy.String(64), primary_key=True)
    token = sqlalchemy.Column("fencing_token", sqlalchemy.BigInteger)
    table = sqlalchemy.Table(name, sqlalchemy.MetaData(schema), key, token, *columns)
    table.create(engine)
    return table


def tokens(engine, table):
    with engine.connect() as db:
        return db.scalars(sqlalchemy.select(table.c.fencing_token)).all()


def test_a_dot_follows_a_schema_unless_a_table_has_that_name(engine, name, transaction, tmp_path):
    if engine.dialect.name == "sqlite":
        attach = f"attach '{tmp_path}/other.db' as {name}"
        sqlalchemy.event.listen(engine, "connect", lambda db, _: db.execute(attach))
    else:
        with engine.begin() as db:
            db.exec_driver_sql(f"create schema {name}")
    # A table of the same name in the default schema must play no part.
    decoy = sqlalchemy.Column("fencing_token", sqlalchemy.Text)
    sqlalchemy.Table(name, sqlalchemy.MetaData(), decoy).create(engine)
    tables = {f"{name}.{name}": create(engine, name, schema=name), f"v1.{name}": create(engine, f"v1.{name}")}
    for written, table in tables.items():
        with transaction() as db:
            simba.FencedTable(written).ensure(db, "a")
            simba.FencedTable(written).write(db, "a", 7, {})
        with pytest.raises(simba.Stale), transaction() as db:
            simba.FencedTable(written).write(db, "a", 6, {})
        assert tokens(engine, table) == [7]


@pytest.mark.parametrize("value", [{"it's": ["é", None, 1.5]}, [1, {"a": "%s"}], []])
def test_a_dict_or_list_is_written_as_json(engine, name, transaction, value):
    is_postgres = engine.dialect.name == "postgresql"
    kind = sqlalchemy.ARRAY(sqlalchemy.Integer) if is_postgres else sqlalchemy.JSON
    table = create(engine, name, sqlalchemy.Column("data", sqlalchemy.JSON), sqlalchemy.Column("list", kind))
    with transaction() as db:
        simba.FencedTable(name).ensure(db, "a")
        simba.FencedTable(name).write(db, "a", 1, {"data": value, "list": [1, 2]})
    with engine.connect() as db:
        assert db.execute(sqlalchemy.select(table.c.data, table.c.list)).one() == (value, [1, 2])


@pytest.mark.parametrize("is_scoped", [False, True])
def test_a_session_is_flushed_before_a_write_and_refreshed_after_it(engine, name, is_scoped):
    class Account:
        pass

    numbers = [sqlalchemy.Column(column, sqlalchemy.Integer) for column in ("balance", "visits")]
    sqlalchemy.orm.registry().map_imperatively(Account, create(engine, name, *numbers))
    sessions = sqlalchemy.orm.sessionmaker(engine, autoflush=False)
    session = sqlalchemy.orm.scoped_session(sessions) if is_scoped else sessions()
    with closing(session):
        account = Account()
        account.id, account.balance = "a", 1
        session.add(account)
        simba.FencedTable(name).admit(session, "a", 7)
        account.balance, account.visits = 2, 5
        simba.FencedTable(name).write(session, "a", 8, {"balance": 3})
        # Loaded, not merely expired: an async session could not load them on access.
        assert vars(account).items() >= {"balance": 3, "visits": 5}.items()
        session.commit()
        assert (account.balance, account.visits, account.fencing_token) == (3, 5, 8)


def test_a_uuid_is_the_key_that_sqlalchemy_stores_on_sqlite():
    engine, key = sqlalchemy.create_engine("sqlite://"), uuid.uuid4()
    columns = sqlalchemy.Column("id", sqlalchemy.Uuid), sqlalchemy.Column("fencing_token", sqlalchemy.Integer)
    table = sqlalchemy.Table("t", sqlalchemy.MetaData(), *columns)
    with engine.begin() as db:
        table.create(db)
        db.execute(table.insert().values(id=key))
        simba.FencedTable("t").ensure(db, key)
        simba.FencedTable("t").write(db, key, 7, {})
    assert tokens(engine, table) == [7]


def test_an_async_session_is_told_about_run_sync():
    sessions = sqlalchemy.ext.asyncio.async_sessionmaker()
    for session in sessions(), sqlalchemy.ext.asyncio.async_scoped_session(sessions, lambda: None):
        with pytest.raises(TypeError, match="run_sync"):
            simba.FencedTable("t").write(session, 1, 1, {})


@pytest.mark.thorough
@pytest.mark.parametrize("transaction", ["dbapi", "session"], indirect=True)
def test_the_fencing_kit_passes(engine, ledger, transaction, command):
    """The kit starts its adapter thousands of times, so that is a shell which asks this process."""
    table = simba.FencedTable(ledger.name)

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            key, verb, *arguments = self.rfile.readline().decode().strip().split(" ", 3)
            if verb == "read":
                return self.wfile.write(f"0 {read(engine, ledger, key) or ''}\n".encode())
            try:
                with transaction() as db:
                    table.ensure(db, key)
                    table.write(db, key, int(arguments[0]), {"100%": arguments[1]})
                self.wfile.write(b"0\n")
            except simba.Stale:
                self.wfile.write(b"10\n")

    class Server(socketserver.ThreadingTCPServer):
        request_queue_size = socket.SOMAXCONN

    with Server(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        adapter = (
            f'exec 3<>/dev/tcp/127.0.0.1/{server.server_address[1]}; echo "$SIMBA_FENCE_RESOURCE $*" >&3; '
            'read -r code value <&3; echo "$value"; exit "${code:-1}"'
        )
        assert "BROKEN" not in command("fence-test", "--", "bash", "-c", adapter, "adapter")
        server.shutdown()
