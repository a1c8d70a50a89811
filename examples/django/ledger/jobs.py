"""`manage.py simba_jobs` runs these. Start it on every host: each run happens on only one."""

import time

from django.utils import timezone

import simba_lease as simba
from simba_lease.django import client

from .models import Statement


@client.schedule("statement", every=1, timeout=60)
def send_statement(tick: simba.Tick) -> None:
    statement = Statement.objects.create(planned=tick.planned)
    time.sleep(0.5)  # stands for sending it
    statement.sent = timezone.now()
    statement.save()
