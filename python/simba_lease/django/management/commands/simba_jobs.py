from contextlib import suppress

from django.core.management.base import BaseCommand, CommandError
from django.db import connections
from django.utils.module_loading import autodiscover_modules

from ...._process import this_process
from ..._client import client


class Command(BaseCommand):
    help = "Runs the schedules, elections and groups in each app's jobs.py, until SIGTERM or Ctrl-C."

    def handle(self, *args: object, **options: object) -> None:
        # Before the imports, which may start elections.
        client.shutdown_on_signal()
        autodiscover_modules("jobs")
        if not client._schedules and this_process().workers().is_empty:
            raise CommandError(
                "there is nothing to run; use simba_lease.django.client in the jobs.py of an installed app"
            )
        # This thread makes no more queries.
        connections.close_all()
        self.stdout.write(f"Running the jobs; schedules: {', '.join(client._schedules) or 'none'}")

        # `run` has closed the client by then.
        with suppress(KeyboardInterrupt):
            client.run()
