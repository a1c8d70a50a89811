"""Runs the project in `django_project`, each command in a process of its own."""

import json
import shutil
import signal
import subprocess
import sys
import textwrap
import time
from contextlib import closing
from pathlib import Path
from urllib.parse import urlsplit

import pytest
import sqlalchemy
from conftest import TIMEOUT, TIMING
from test_fencing import engine  # noqa: F401

import simba_lease as simba

PASSWORD = "p@ss:/?#&=+% x"


@pytest.fixture
def database(url, name, tmp_path, engine):  # noqa: F811
    """The settings of a new database, with a new user."""
    if engine.dialect.name == "sqlite":
        return {"ENGINE": "django.db.backends.sqlite3", "NAME": str(tmp_path / "db.sqlite3")}
    admin = engine.url._replace(username="root", password=None) if url.startswith("mysql") else engine.url
    with sqlalchemy.create_engine(
        admin, isolation_level="AUTOCOMMIT", poolclass=sqlalchemy.NullPool
    ).connect() as db:
        if engine.dialect.name == "postgresql":
            statements = [
                f"create user {name} createdb password '{PASSWORD}'",
                f"create database {name} owner {name}",
            ]
        else:
            grant = f"grant all on *.* to {name}@'{{}}' identified by '{PASSWORD}'"
            statements = [f"create database {name}", grant.format("localhost"), grant.format("127.0.0.1")]
        for statement in statements:
            db.execute(sqlalchemy.text(statement.replace(":", r"\:")))
    place = {"HOST": urlsplit(url).hostname, "PORT": urlsplit(url).port, "NAME": name}
    return {"ENGINE": f"django.db.backends.{engine.dialect.name}", "USER": name, "PASSWORD": PASSWORD} | place


@pytest.fixture
def production_url(url, name, database):
    """The store that the project should use."""
    if url.startswith("sqlite"):
        return f"sqlite:{database['NAME']}.simba"
    return urlsplit(url)._replace(path=name).geturl()


@pytest.fixture
def production(production_url):
    # It connects at its first use, so that the project's user can own the tables.
    with closing(simba.Client(production_url, **TIMING)) as client:
        yield client


@pytest.fixture
def start(spawn, database, tmp_path):
    shutil.copytree(Path(__file__).with_name("django_project"), tmp_path, dirs_exist_ok=True)

    def start(*arguments, **variables):
        variables = {"DATABASE": json.dumps(database), "SIMBA_URL": ""} | variables
        return spawn(sys.executable, "manage.py", *arguments, env=variables, stderr=subprocess.STDOUT)

    return start


@pytest.fixture
def manage(start):
    def manage(*arguments, code=0, **variables):
        process = start(*arguments, **variables)
        output = process.communicate(timeout=2 * TIMEOUT)[0]
        assert process.returncode == code, output
        return output

    return manage


def shell(code):
    return "shell", "-v0", "-c", "from simba_lease.django import client\n" + textwrap.dedent(code)


def test_importing_the_module_does_not_import_django(script):
    assert script("import simba_lease.django; assert 'django' not in sys.modules").wait(TIMEOUT) == 0


def test_the_tests_of_a_project_pass_and_take_no_real_lease(manage, database, production, name):
    # Cloning a MySQL database needs mysqldump.
    parallel = [] if "mysql" in database["ENGINE"] else ["--parallel=2"]
    production.ready(TIMEOUT)
    with production.lock(name):
        assert "Destroying test database" in manage(
            "test",
            "shop.test_models",
            "shop.test_transactions",
            "shop.test_outdated",
            "shop.test_store.Store",
            *parallel,
        )
        manage("test", "shop.test_requests", HAS_USERS="1")
        assert "Creating test database" not in manage("test", "shop.test_store", LOCK_WHEN_READY="1")
        manage(*shell("import django.core.management as m; m.call_command('test', 'shop.test_store.Store')"))


@pytest.mark.parametrize("over_socket", [False, True])
def test_the_store_is_the_database_of_the_settings(start, database, production, engine, over_socket):  # noqa: F811
    if over_socket and engine.dialect.name != "sqlite":
        query = "show unix_socket_directories" if engine.dialect.name == "postgresql" else "select @@socket"
        with engine.connect() as db:
            database["HOST"] = db.exec_driver_sql(query).scalar()
    holder = start(*shell("with client.lock('held', wait=60): print('holds', flush=True); input()"))
    assert holder.stdout.readline() == "holds\n", holder.stdout.read()
    with pytest.raises(simba.Busy, match="django"), production.lock("held", wait=0):
        pass


def test_a_database_that_cannot_be_the_store_fails_at_the_first_use(manage, url):
    unsupported = {"DATABASE": json.dumps({"ENGINE": "django.db.backends.dummy"})}
    manage("check", **unsupported)
    assert 'SIMBA["URL"]' in manage(*shell("client.ready()"), code=1, **unsupported)
    manage(*shell("client.ready(60)"), SETTINGS=json.dumps({"URL": url}), **unsupported)


def test_another_store_than_that_of_the_settings_is_refused_until_they_choose(manage, url, tmp_path):
    ready = shell("client.ready(60)")
    for other in url, f"sqlite:{tmp_path}/other.db", "redis://127.0.0.1:1":
        assert "SIMBA_URL names another store" in manage(*ready, code=1, SIMBA_URL=other)

    manage(*ready, SIMBA_URL=url, SETTINGS=json.dumps({"DATABASE": "default"}))
    manage(*ready, SIMBA_URL="unused:", SETTINGS=json.dumps({"URL": url}))


def test_another_url_for_the_store_of_the_settings_is_accepted_with_its_pin(manage, production_url):
    lock = shell("client.lock('a', wait=1).acquire()")
    assert "SIMBA_URL" not in manage(*shell("client.ready(60)"), SIMBA_URL=production_url)
    assert "StoreDown" in manage(*lock, code=1, SIMBA_URL=production_url, SIMBA_STORE_ID="1" * 32)


def test_a_database_with_the_name_of_the_settings_can_be_another_store(manage, url):
    """As on another server. Here the URL's query selects the database."""
    if not url.startswith("postgres"):
        pytest.skip("only PostgreSQL takes the database from the query")

    other = urlsplit(url)._replace(path="", query=f"dbname={urlsplit(url).path[1:]}").geturl()
    assert "another store" in manage(*shell("client.ready(60)"), code=1, SIMBA_URL=other)


@pytest.mark.parametrize("path", ["builtins.prnt", "missing.page", "os.getpid"])
def test_a_callback_that_cannot_get_alerts_fails_the_check_and_the_jobs(manage, path):
    for command in "check", "simba_jobs":
        assert "simba_lease.E001" in manage(command, code=1, SETTINGS=json.dumps({"ON_ALERT": path}))
    manage("check", SETTINGS=json.dumps({"ON_ALERT": "builtins.print"}))


@pytest.mark.parametrize("stop", [signal.SIGTERM, signal.SIGINT])
def test_the_command_lets_a_run_finish_after_a_signal(start, manage, tmp_path, stop):
    manage("makemigrations", "shop")
    assert "simba_lease.django.TokenField(" in (tmp_path / "shop/migrations/0001_initial.py").read_text()
    manage("makemigrations", "--check")
    manage("migrate")
    jobs = start("simba_jobs")
    assert "started\n" in iter(jobs.stdout.readline, "")
    jobs.send_signal(stop)
    # A command that stops too early needs a moment to do so.
    time.sleep(0.5)
    (tmp_path / "go").touch()
    assert "finished with 0" in jobs.stdout.read() and jobs.wait(TIMEOUT) == 0


def test_the_command_fails_without_jobs(manage, tmp_path):
    (tmp_path / "shop/jobs.py").unlink()
    assert "jobs.py" in manage("simba_jobs", code=1)


def test_a_pool_of_a_project_keeps_its_connection_until_that_breaks(manage, database):
    if "sqlite" in database["ENGINE"]:
        pytest.skip("Django never finds a connection to SQLite broken")

    manage(
        *shell("""
        import asyncio, queue, simba_lease
        from concurrent.futures import ThreadPoolExecutor
        from django.db import connection

        pool, used = ThreadPoolExecutor(1), queue.Queue()

        def query():
            connection.cursor().execute("select 1")
            used.put(connection.connection)

        with simba_lease.Client("memory:", lease=300) as plain:

            @plain.schedule("job", every=0.1)
            async def job(tick):
                await asyncio.get_running_loop().run_in_executor(pool, query)

            first = used.get(timeout=60)
            assert used.get(timeout=60) is first
            pool.submit(first.close).result()
            while used.get(timeout=60) is first:
                pass
        """)
    )


def test_each_kind_of_work_closes_its_connections(manage):
    manage(
        *shell("""
        import asyncio, queue, simba_lease
        from asgiref.sync import sync_to_async
        from django.db import connections

        opened = queue.Queue()

        def query(_):
            connections["default"].ensure_connection()
            opened.put(connections["default"])

        def fail(_):
            query(_)
            raise KeyError

        async def query_async(_):
            await sync_to_async(query)(_)

        for start in (
            lambda client: client.schedule("job", every=0.1)(fail),
            lambda client: client.schedule("job", every=0.1)(query_async),
            lambda client: client.schedule("job", every=0.1)(lambda _: asyncio.to_thread(query, _)),
            lambda client: client.lead("leader", query),
            lambda client: client.join("group", 1, query),
        ):
            with simba_lease.Client("memory:", lease=300) as plain:
                start(plain)
                connection = opened.get(timeout=60)
            assert connection.connection is None
            opened.queue.clear()
        """)
    )
