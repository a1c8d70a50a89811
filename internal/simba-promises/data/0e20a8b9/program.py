"""A program written against the Python package of commit 0e20a8b9. SIMBA_URL names an empty store."""

import time
from datetime import datetime

import simba_lease as simba

PATIENCE = 50


def a_repair_supersedes_the_earlier_runs() -> None:
    runs: list[datetime] = []

    with simba.Client(lease=300, renew=1) as client:

        @client.schedule("backup", every=1, missed="last=100", latest_only=True)
        def backup(tick: simba.Tick) -> None:
            is_repair = tick.planned in runs
            runs.append(tick.planned)
            if not is_repair:
                raise OSError("disk full")

        def given_up() -> list[datetime]:
            return [run.planned for run in client.owed("backup").times if run.is_final]

        while not runs or len(given_up()) < 2:
            time.sleep(0.1)
        first, second = given_up()[:2]
        assert client.repair("backup", second, timeout=PATIENCE)

        deadline = time.monotonic() + PATIENCE
        while first in given_up():
            assert time.monotonic() < deadline, "the earlier run is still owed"
            time.sleep(0.1)
        assert runs.count(first) == 1


a_repair_supersedes_the_earlier_runs()
print("done")
