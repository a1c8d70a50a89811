"""Serves an example project for `test_bank.py`, and stops its own process in the middle of a request.

It reads a path and the number of a step from each line. A step is the moment before a statement, or before or
after a commit. The number `read` means the slow call between the read and the write.

It prints `paused` before it stops, and the status when the request is over.
"""

import asyncio
import os
import signal
import sys

import psycopg

steps_left = 0
pauses_after_read = False


def pause():
    print("paused", flush=True)
    signal.raise_signal(signal.SIGSTOP)


def step():
    global steps_left
    steps_left -= 1

    if steps_left == 0:
        pause()


def ask_the_bank(*_):
    if pauses_after_read:
        pause()


def django_project():
    import django
    from django.db import connection
    from django.test import Client

    os.environ["DJANGO_SETTINGS_MODULE"] = "ledger.settings"
    django.setup()
    from ledger import views

    views.ask_the_bank = ask_the_bank
    commit = psycopg.Connection.commit

    def committing(self):
        step()
        commit(self)
        step()

    def executing(execute, *arguments):
        step()
        return execute(*arguments)

    psycopg.Connection.commit = committing
    connection.execute_wrappers.append(executing)
    web = Client(SERVER_NAME="localhost", raise_request_exception=False)
    return web.post


def fastapi_project():
    import app
    import httpx
    from sqlalchemy import event

    app.ask_the_bank = lambda: asyncio.sleep(0, ask_the_bank())
    commit = psycopg.AsyncConnection.commit

    async def committing(self):
        step()
        await commit(self)
        step()
        # As if the reply were still on its way, so that a loss could cancel the commit.
        await asyncio.sleep(0.05 if steps_left == 0 else 0)

    psycopg.AsyncConnection.commit = committing
    event.listen(app.engine.sync_engine, "before_cursor_execute", lambda *_: step())

    runner = asyncio.Runner()
    runner.run(app.create_tables())
    transport = httpx.ASGITransport(app.app, raise_app_exceptions=False)
    web = httpx.AsyncClient(transport=transport, base_url="http://localhost")
    return lambda path: runner.run(web.post(path))


sys.path.insert(0, os.getcwd())
post = {"django": django_project, "fastapi": fastapi_project}[sys.argv[1]]()

for line in sys.stdin:
    path, number = line.split()
    pauses_after_read = number == "read"
    steps_left = 0 if pauses_after_read else int(number)
    print(post(path).status_code, flush=True)
