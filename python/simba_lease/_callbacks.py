"""Calls `on_alert` and the loaders of sets when the library asks for it. Each call has a thread."""

from __future__ import annotations

import asyncio
import inspect
import threading
import traceback
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from . import _native
from ._django import closing_connections, closing_connections_async
from ._jobs import Alert, alert_of
from ._process import Session, logger, this_process
from ._threads import Threads
from ._wait import wait, wait_async
from ._work import working_for
from .errors import Closed

_MAX_ALERT_THREADS = 200
"""The library makes few calls at a time, but cannot stop those that hang."""


def check_function(function: Any, what: str, *arguments: str) -> None:
    if not callable(function):
        raise TypeError(f"{what} must be a function, and is {function!r}; pass it without calling it")

    # Some built-in functions have no signature.
    with suppress(ValueError):
        try:
            inspect.signature(function).bind(*arguments)
        except TypeError:
            expected = f"one argument, {arguments[0]}" if arguments else "no argument"
            raise TypeError(f"{what} must take {expected}; {function!r} does not") from None


def describe(error: BaseException) -> str:
    return traceback.format_exception_only(error)[0].strip().encode(errors="backslashreplace").decode()


@dataclass
class Callback:
    client: object
    session: Session
    what: str
    call: Callable[[_native.Request], object]
    """Calls the user's function."""
    rows: Callable[[Any], list[_native._Row]]
    """Reads its result. That may run queries too."""
    max_threads: int
    _running: set[_native.Request] = field(default_factory=set)
    _last_error: str | None = None

    def serve(self, requests: _native.Requests) -> None:
        threading.Thread(target=self._dispatch, args=[requests], name="simba-callbacks", daemon=True).start()

    def _dispatch(self, requests: _native.Requests) -> None:
        # Under gevent this is a greenlet, which a forked child inherits.
        with suppress(Closed):
            while request := wait(requests.next()):
                self._start(request)

    def _start(self, request: _native.Request) -> None:
        if len(self._running) >= self.max_threads:
            return request.fail(f"{self.max_threads} earlier calls have not returned yet")

        self._running.add(request)
        try:
            threading.Thread(target=self._answer, args=[request], name="simba-callback", daemon=True).start()
        except RuntimeError as error:
            self._running.discard(request)
            request.fail(f"cannot start a thread: {error}")

    def _answer(self, request: _native.Request) -> None:
        working_for.set(self.client)

        try:
            with closing_connections():
                result = self.call(request)
                if isinstance(result, Awaitable):
                    result = self._await(request, result)
                request.succeed(self.rows(result))
            self._last_error = None
        except BaseException as error:
            text = describe(error)
            # The library repeats a call that fails, and logs that itself.
            if text != self._last_error and not self.session.is_stopping and "CancelledError" not in text:
                logger.error("%s failed", self.what, exc_info=error)
            self._last_error = text
            request.fail(text)
        finally:
            self._running.discard(request)

    def _await(self, request: _native.Request, awaitable: Awaitable[object]) -> object:
        """Uses the loop of the jobs, to which the application's connection pools belong."""
        results = []

        async def cancel_if_abandoned(task: Any) -> None:
            await wait_async(request.abandoned())
            task.cancel()

        async def run() -> None:
            watch = asyncio.create_task(cancel_if_abandoned(asyncio.current_task()))
            # No lease depends on these threads, but their Django connections must be closed.
            threads = Threads(is_work=True)
            threads.follow()
            try:
                async with closing_connections_async():
                    results.append(await awaitable)
            finally:
                watch.cancel()
                threads.leave(is_finished=True)

        loop = self.session.loop
        if loop is None:
            this_process().shared_loop.run(None, run())
        elif loop.is_running():
            asyncio.run_coroutine_threadsafe(run(), loop).result()
        else:
            raise RuntimeError("the event loop of the client has stopped")
        return results[0]


def serve_alerts(client: object, session: Session, on_alert: Callable[[Alert], object]) -> None:
    def call(request: _native.Request) -> object:
        return on_alert(alert_of(request.alert))

    callback = Callback(client, session, "on_alert", call, lambda _: [], _MAX_ALERT_THREADS)
    callback.serve(_native.Requests.alerts(session.native))
