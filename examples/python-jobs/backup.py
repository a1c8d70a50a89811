"""Runs `./backup.sh` every night, and kills it with its children when the run must stop."""

import os
import signal
import subprocess

import simba_lease as simba

client = simba.Client(grace=60)


@client.schedule("backup", cron="0 3 * * *", at_least_once=True)
def backup(tick: simba.Tick) -> None:
    with subprocess.Popen(["./backup.sh"], process_group=0) as child:
        try:
            while child.poll() is None:
                tick.term.sleep(0.1)  # raises Lost when the run must stop
        finally:
            if child.returncode is None:
                os.killpg(child.pid, signal.SIGKILL)  # the script, and the programs that it started

    if child.returncode:
        raise subprocess.CalledProcessError(child.returncode, child.args)


client.run()
