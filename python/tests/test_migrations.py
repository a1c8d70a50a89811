"""The manual's recipe for migrations, with real Alembic."""

import re
import subprocess
from pathlib import Path

import psycopg
from conftest import BIN, TIMEOUT, until

GUIDE = Path(__file__).parents[2] / "docs/guides/migrations.md"

ENV = """
import os
import sqlalchemy as sa
from alembic import context

url = sa.make_url(os.environ["STORE_URL"]).set(drivername="postgresql+psycopg")
with sa.create_engine(url).begin() as connection:
    context.configure(connection=connection)
    context.run_migrations()
"""

REVISION = """
from alembic import op

revision = "r{number}"
down_revision = {before!r}

def upgrade():
    op.execute("create table added_in_{number} (id int)")
"""


def build_image(image: Path, release: int) -> None:
    (image / "versions").mkdir(parents=True)
    (image / "alembic.ini").write_text("[alembic]\nscript_location = .\n")
    (image / "env.py").write_text(ENV)
    (image / "migrate").write_text(f"#!/bin/sh\necho {release} >> ../runs\nexec alembic upgrade head\n")
    (image / "migrate").chmod(0o755)

    for number in range(1, release + 1):
        before = f"r{number - 1}" if number > 1 else None
        (image / f"versions/r{number}.py").write_text(REVISION.format(number=number, before=before))


def test_two_releases_and_the_rollback_all_start(url, spawn, tmp_path):
    recipe = re.search(r"^simba run .*", GUIDE.read_text(), re.MULTILINE)[0]
    build_image(tmp_path / "v1", 1)
    build_image(tmp_path / "v2", 2)

    def start_pod(release, command):
        script = f"PATH='{BIN}':$PATH; cd {release}; {command}"
        return spawn("sh", "-c", script, env={"RELEASE": release}, stderr=subprocess.STDOUT)

    for release in "v1", "v2", "v1":
        for pod in [start_pod(release, recipe) for _ in range(3)]:
            assert pod.wait(TIMEOUT) == 0, pod.stdout.read()

    assert (tmp_path / "runs").read_text() == "1\n2\n"
    with psycopg.connect(url) as connection:
        assert connection.execute("select version_num from alembic_version").fetchall() == [("r2",)]

    without_key = start_pod("v1", recipe.replace('--once "$RELEASE"', ""))
    assert without_key.wait(TIMEOUT) != 0
    assert "Can't locate revision" in without_key.stdout.read()

    new_store = "export SIMBA_URL=sqlite:new.db"
    record = re.search(r"^simba run .* -- true$", GUIDE.read_text(), re.MULTILINE)[0].replace("v1.2.2", "v1")
    assert start_pod("v1", f"{new_store}; {recipe}").wait(TIMEOUT) != 0
    assert start_pod("v1", f"{new_store}; {record} && {recipe}").wait(TIMEOUT) == 0


def test_a_concurrent_index_is_valid_after_a_handover(url, name, spawn):
    migration = re.search(r"^psql [^`]*", GUIDE.read_text(), re.MULTILINE)[0]

    def start_replica():
        command = BIN / "simba", "run", name, "--once=v1", "--wait", "--lease=10m", "-c", migration
        return spawn(*command, env={"DATABASE_URL": url})

    with psycopg.connect(url, autocommit=True) as db, psycopg.connect(url) as writer:
        blocked = "select from pg_stat_activity where wait_event_type = 'Lock' and query ~ 'CONCURRENTLY'"
        db.execute("create table orders (customer int)")
        # The build waits for this transaction.
        writer.execute("insert into orders values (1)")

        first = start_replica()
        until(lambda: db.execute(blocked).rowcount == 1)
        first.terminate()
        assert first.wait(TIMEOUT) != 0

        second = start_replica()
        until(lambda: db.execute(blocked).rowcount == 2)
        # The server looks for a deadlock once in each wait. After that, the first build is the victim.
        has_looked = "select from pg_locks where waitstart < now() - interval '2 s'"
        until(lambda: db.execute(has_looked).rowcount == 2)
        writer.commit()

        assert second.wait(TIMEOUT) == 0 or start_replica().wait(TIMEOUT) == 0
        is_valid = "select indisvalid from pg_index where indexrelid = 'orders_customer'::regclass"
        assert db.execute(is_valid).fetchall() == [(True,)]
