from collections.abc import Sequence
from datetime import timedelta
from types import GenericAlias
from typing import Any, ClassVar, Generic, Self, TypeAlias, TypeVar, final

from typing_extensions import disjoint_base

__all__ = [
    "VERSION",
    "Call",
    "Client",
    "Held",
    "Lock",
    "Log",
    "MemoryStore",
    "Notifier",
    "Operation",
    "Schedule",
    "Settings",
    "Statements",
    "Term",
    "Worker",
    "lose",
    "new_term",
    "partition_of",
]

_T_co = TypeVar("_T_co", covariant=True)
_Duration: TypeAlias = float | timedelta
_Record: TypeAlias = tuple[int, str]

VERSION: str

@final
class Notifier:
    def __new__(cls) -> Self: ...
    @property
    def is_inherited(self) -> bool: ...
    def fileno(self) -> int: ...
    def take(self) -> list[int]: ...

@final
class Operation(Generic[_T_co]):
    @classmethod
    def __class_getitem__(cls, key: Any) -> GenericAlias: ...
    @property
    def id(self) -> int: ...
    def poll(self, notifier: Notifier) -> tuple[_T_co] | None: ...
    def cancel(self) -> None: ...

@disjoint_base
class Term:
    def __new__(cls, term: Term) -> Self: ...
    @property
    def name(self) -> str:
        """The name of the lease."""
    @property
    def token(self) -> int:
        """The fencing token. Pass it with every write to the protected resource."""
    @property
    def is_valid(self) -> bool:
        """Whether the term has not ended and its deadline lies ahead."""
    @property
    def remaining(self) -> float:
        """The seconds until the deadline, or 0 if the term has ended."""
    @property
    def end_reason(self) -> str | None:
        """Why the term ended, once the client has recorded it."""
    def ensure_valid(self, duration: _Duration = ...) -> None:
        """Raises `Lost` unless the term is valid for more than `duration`."""
    def progress(self) -> None:
        """Reports that the work is making progress, for `progress_timeout`."""
    def _sleep(self, duration: _Duration) -> Operation[object]: ...
    def _revoked(self) -> Operation[None]: ...

@final
class Settings:
    def __new__(
        cls,
        url: str,
        lease: _Duration,
        renew: _Duration | None,
        node: str | None,
        namespace: str | None,
        advertise: str | None,
        share_sqlite_file: bool,
    ) -> Self: ...
    def connect(self) -> Client: ...

@final
class Client:
    def ready(self, timeout: _Duration) -> Operation[object]: ...
    def leader(self, name: str) -> Operation[tuple[str, str, int, int | None, str | None] | None]: ...
    def metrics(self) -> str: ...
    def close(self) -> Operation[None]: ...
    def closed(self) -> Operation[None]: ...

@final
class Lock:
    def __new__(cls, name: str, keys: Sequence[bytes], slots: int | None) -> Self: ...
    @staticmethod
    def seconds(wait: _Duration) -> float: ...
    def acquire(
        self, client: Client, wait: _Duration | None, suspect: tuple[Held, str] | None
    ) -> Operation[Held]: ...
    def holders(self, client: Client) -> Operation[list[tuple[str, str, int, int | None, str | None]]]: ...

@final
class Held:
    @property
    def term(self) -> Term: ...
    @property
    def slot(self) -> int | None: ...
    def term_of(self, spellings: Sequence[bytes]) -> Term: ...
    def release(self) -> Operation[object]: ...

@final
class Call:
    @property
    def term(self) -> Term: ...
    @property
    def tick(self) -> tuple[int, int, bool] | None: ...
    @property
    def partition(self) -> tuple[int, int] | None: ...
    def finish(self, error: str | None) -> None: ...

@final
class Worker:
    @staticmethod
    def election(client: Client, name: str, progress_timeout: _Duration | None) -> Worker: ...
    @staticmethod
    def group(
        client: Client, name: str, partitions: int, grace: _Duration, progress_timeout: _Duration | None
    ) -> Worker: ...
    def next(self) -> Operation[Call | None]: ...
    def stop(self) -> Operation[None]: ...
    def step_down(self, cooldown: _Duration) -> Operation[None]: ...
    def abandon(self) -> None: ...

@final
class Schedule:
    def __new__(
        cls,
        name: str,
        cron: str | None,
        tz: str | None,
        every: _Duration | None,
        after: _Duration | None,
        missed: str,
        at_least_once: bool,
        max_restarts: int | None,
        jitter: _Duration,
        progress_timeout: _Duration | None,
    ) -> Self: ...
    def start(self, client: Client) -> Worker: ...

@final
class Log:
    def __new__(cls) -> Self: ...
    @staticmethod
    def set_debug(enabled: bool) -> None: ...
    def next(self) -> Operation[_Record | None]: ...
    def take(self) -> _Record | None: ...

@final
class Statements:
    NEW_ROW_REJECTED: ClassVar[list[int]]
    def __new__(cls, dialect: str, table: str, key: str, token: str) -> Self: ...
    def ensure(self) -> str: ...
    def update(self, columns: Sequence[str]) -> str: ...
    def look(self) -> str: ...
    def sqlite_lossy_column(self) -> str: ...
    def highest(self, rows: Sequence[tuple[str | None, ...]]) -> int | None: ...
    def refuse(self, highest: int | None, token: int, lossy: str | None) -> None: ...

@final
class MemoryStore:
    def __new__(cls) -> Self: ...
    def connect(self, settings: Settings) -> Client: ...
    def force_release(self, term: Term) -> bool: ...

def partition_of(key: bytes, partitions: int) -> int: ...
def new_term() -> Term: ...
def lose(term: Term) -> None: ...
