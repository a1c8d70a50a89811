from contextlib import closing

import psycopg
import pytest
from conftest import until

import simba_lease as simba


def test_a_warning_of_the_store_goes_to_logging(url, connect, name, caplog):
    if not url.startswith("postgres"):
        pytest.skip("the test needs a store that terminates a paused `admit`")
    table = simba.FencedTable(name)
    with closing(psycopg.connect(url)) as paused, psycopg.connect(url) as db:
        db.execute(f"create table {name} (id text primary key, fencing_token bigint)")
        table.ensure(db, "a")
        db.commit()
        with connect("first").lock(name, transaction=False) as term:
            table.admit(paused, "a", term.token)
        with connect("second", renew=1).lock(name) as term:
            table.admit(db, "a", term.token)
            db.commit()
    found = until(lambda: [r for r in caplog.records if "terminated the connection" in r.getMessage()])
    assert [(r.name, r.levelname) for r in found] == [("simba_lease", "WARNING")]
