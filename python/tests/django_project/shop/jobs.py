import os
import time

from simba_lease.django import client

from .models import Account


@client.schedule(os.environ["NAME"], every=0.1)
def wait_for_the_test(tick):
    print("started", flush=True)
    while not os.path.exists("go"):
        time.sleep(0.02)
    print("finished with", Account.objects.count(), flush=True)
