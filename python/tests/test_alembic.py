import subprocess

import sqlalchemy as sa
from alembic.autogenerate import compare_metadata
from alembic.migration import MigrationContext
from conftest import BIN

from simba_lease.alembic import include_name


def test_autogenerate_drops_no_table_of_simba(tmp_path):
    file = tmp_path / "app.db"
    subprocess.run([BIN / "simba", "schema", "apply", "--yes", "--url", f"sqlite:{file}"], check=True)

    with sa.create_engine(f"sqlite:///{file}", poolclass=sa.NullPool).connect() as connection:
        connection.execute(sa.text("create table simba_invoice (id int)"))

        def dropped(**options):
            changes = compare_metadata(MigrationContext.configure(connection, opts=options), sa.MetaData())
            return {change[1].name for change in changes}

        assert "simba_lease" in dropped()
        assert dropped(include_name=include_name) == {"simba_invoice"}
