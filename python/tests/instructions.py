"""Counts the instructions of an ORM's work outside any lock. It needs valgrind.

    instructions.py django|sqlalchemy [--without] [--url postgresql://..] [--only PATTERN]

To measure another version of Simba, put it on PYTHONPATH.
"""

import argparse
import gc
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

ROWS = 200
REQUESTS = 20

SMALL = {"plan": "team", "seats": 5, "tags": ["eu", "trial"]}
LARGE = {"lines": [{"sku": f"item-{n}", "count": n, "price": n / 4, "gift": False} for n in range(40)]}

# The number of ordinary columns besides the key, and the documents.
SHAPES = {
    "narrow": (1, []),
    "wide": (12, []),
    "narrow, small JSON": (1, [SMALL]),
    "wide, small JSON": (12, [SMALL]),
    "narrow, large JSON": (1, [LARGE]),
    "narrow, flat JSON": (1, [{f"key {n}": f"välue {n}" for n in range(30)}]),
    "narrow, list of numbers": (1, [[n / 7 for n in range(100)]]),
    "wide, three JSON columns": (12, [SMALL, {}, None]),
}


def row_of(columns, documents):
    plain = {f"c{n}": f"text {n}" if n % 2 else n for n in range(columns)}
    return plain | {f"j{n}": document for n, document in enumerate(documents)}


def django_work(url):
    import dj_database_url
    import django
    from django.conf import settings
    from django.db import connection, models, transaction

    settings.configure(DATABASES={"default": dj_database_url.parse(url or "sqlite://:memory:")})
    django.setup()

    def work(table, row):
        kinds = {"c": {int: models.IntegerField, str: models.TextField}}
        fields = {
            name: kinds.get(name[0], {}).get(type(value), models.JSONField)(null=True)
            for name, value in row.items()
        }
        meta = type("Meta", (), {"app_label": "bench"})
        key = models.IntegerField(primary_key=True)
        model = type(table, (models.Model,), {"__module__": __name__, "Meta": meta, "id": key, **fields})

        with connection.schema_editor() as editor:
            editor.create_model(model)
        model.objects.bulk_create(model(id=n, **row) for n in range(ROWS))
        loaded = model.objects.get(id=0)

        def save(instance=loaded, **options):
            instance.c0 += 1
            instance.save(**options)

        return {
            "load": (1, ROWS, lambda: list(model.objects.all())),
            "save": (REQUESTS, 1, save),
            "save one field": (REQUESTS, 1, lambda: save(update_fields=["c0"])),
            "request": (REQUESTS, 1, transaction.atomic(lambda: save(model.objects.get(id=1)))),
        }

    return work


def sqlalchemy_work(url):
    import sqlalchemy as sa
    from sqlalchemy.orm import DeclarativeBase, Session

    engine = sa.create_engine(url.replace("postgresql:", "postgresql+psycopg:") if url else "sqlite://")

    class Base(DeclarativeBase):
        pass

    def work(table, row):
        kinds = {"c": {int: sa.Integer, str: sa.Text}}
        columns = {
            name: sa.Column(kinds.get(name[0], {}).get(type(value), sa.JSON)) for name, value in row.items()
        }
        key = sa.Column(sa.Integer, primary_key=True, autoincrement=False)
        model = type(table, (Base,), {"__tablename__": table, "id": key, **columns})

        Base.metadata.create_all(engine)
        with engine.begin() as db:
            db.execute(sa.insert(model), [{"id": n, **row} for n in range(ROWS)])

        def load():
            with Session(engine) as session:
                session.scalars(sa.select(model)).all()

        def change_all():
            with Session(engine) as session, session.begin():
                for one in session.scalars(sa.select(model)).all():
                    one.c0 += 1

        def request():
            with Session(engine) as session, session.begin():
                session.get(model, 1).c0 += 1

        return {
            "load": (1, ROWS, load),
            "load and change": (1, ROWS, change_all),
            "request": (REQUESTS, 1, request),
        }

    return work


def instructions_so_far():
    """A forked child inherits the count, and writes it when it exits."""
    if not (child := os.fork()):
        os._exit(0)
    os.waitpid(child, 0)
    return int(Path(os.environ["COUNTS"], str(child)).read_text().rpartition("summary:")[2])


def measure(options):
    work = {"django": django_work, "sqlalchemy": sqlalchemy_work}[options.orm](options.url)

    if not options.without:
        from simba_lease import _keeping

        # What the first lock installs. A real client's threads would be counted.
        getattr(_keeping, "watch_for_lock", _keeping.watch_libraries)()

    _, first, second = (instructions_so_far() for _ in range(3))
    cost_of_counting = second - first

    for number, shape in enumerate(shape for shape in SHAPES if re.search(options.only, shape)):
        for what, (calls, rows, step) in work(f"t{os.getpid()}_{number}", row_of(*SHAPES[shape])).items():
            for _ in range(calls):
                step()
            gc.collect()
            gc.freeze()

            start = instructions_so_far()
            for _ in range(calls):
                step()
            count = instructions_so_far() - start - cost_of_counting
            print(f"{what}: {shape}\t{count // (calls * rows)}", flush=True)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("orm", choices=["django", "sqlalchemy"])
    parser.add_argument("--without", action="store_true", help="do not import Simba")
    parser.add_argument("--url", help="an empty PostgreSQL database, instead of SQLite in memory")
    parser.add_argument("--only", default="", help="a regular expression for the shapes to measure")
    options = parser.parse_args()

    if "COUNTS" in os.environ:
        return measure(options)

    with tempfile.TemporaryDirectory() as counts:
        files = f"--cachegrind-out-file={counts}/%p", f"--log-file={counts}/log"
        command = "valgrind", "--tool=cachegrind", "--cache-sim=no", *files, sys.executable, *sys.argv
        subprocess.run(command, env=os.environ | {"COUNTS": counts, "PYTHONHASHSEED": "0"}, check=True)


if __name__ == "__main__":
    main()
