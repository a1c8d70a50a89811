"""Prints the public names and signatures of `simba_lease`, one per line.

Given a file with such lines, it prints those that the package no longer satisfies, and then fails.
"""

import inspect
import re
import sys
from collections.abc import Iterator
from inspect import Parameter, Signature
from pathlib import Path

import simba_lease

# Programs get these objects from Simba, and do not construct them.
RETURNED = {"AsyncLock", "Lock", "Permit", "Term", "Worker"}
# The other members that begin with an underscore are private.
PROTOCOLS = {"__enter__", "__exit__", "__aenter__", "__aexit__"}


def parameters(function: object) -> str:
    """Leaves out the annotations. A default that is no literal is private, and appears as `None`."""
    assert callable(function)
    plain = []
    for parameter in inspect.signature(function).parameters.values():
        is_shown = parameter.default is Parameter.empty or isinstance(parameter.default, int | float | str)
        default = parameter.default if is_shown else None
        plain.append(parameter.replace(annotation=Parameter.empty, default=default))
    return str(Signature(plain))


def describe(name: str, value: object) -> Iterator[str]:
    if inspect.isroutine(value):
        yield f"{'async' if inspect.iscoroutinefunction(value) else 'def'} {name}{parameters(value)}"
    elif inspect.ismodule(value):
        for member in value.__all__:
            yield from describe(f"{name}.{member}".lstrip("."), getattr(value, member))
    elif inspect.isclass(value):
        yield f"class {name}"
        if name not in RETURNED and (inspect.isfunction(value.__init__) or issubclass(value, tuple)):
            yield f"def {name}{parameters(value)}"
        for base in value.__mro__[1:]:
            if base is Exception or base is tuple or getattr(simba_lease, base.__name__, None) is base:
                yield f"class {name} < {base.__name__}"
        inherited = {*dir(Exception), *dir(tuple)} if issubclass(value, Exception | tuple) else set()
        for member in sorted({*dir(value), *inspect.get_annotations(value)} - inherited):
            if member in PROTOCOLS:
                yield f"value {name}.{member}"
            elif not member.startswith("_"):
                yield from describe(f"{name}.{member}", getattr(value, member, None))
    else:
        yield f"value {name}"


def split(line: str) -> tuple[str, Signature]:
    head, text = re.findall(r"([^(]+)\(?(.*?)\)?$", line)[0]
    return head, inspect.signature(eval(f"lambda {text}: None"))


def replaces(new: Signature, old: Signature) -> bool:
    """Whether every call that fitted `old` fits `new`, and means the same."""
    places = list(new.parameters)
    for place, was in enumerate(old.parameters.values()):
        now = new.parameters.get(was.name)
        if now is None or now.kind not in (was.kind, Parameter.POSITIONAL_OR_KEYWORD):
            return False
        if was.kind != Parameter.KEYWORD_ONLY and places.index(was.name) != place:
            return False
        # `None` can stand for the same default, once a setting can also come from elsewhere.
        if was.default is not Parameter.empty and now.default not in (was.default, None):
            return False
    added = [now for now in new.parameters.values() if now.name not in old.parameters]
    variadic = Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD
    return all(now.default is not Parameter.empty or now.kind in variadic for now in added)


def check(old: list[str], new: list[str]) -> bool:
    lines = {split(line)[0]: line for line in new}
    is_kept = True
    for line in old:
        head, signature = split(line)
        if head not in lines or not replaces(split(lines[head])[1], signature):
            print(f"was: {line}\nis:  {lines.get(head, 'missing')}")
            is_kept = False
    return is_kept


today = list(describe("", simba_lease))
if len(sys.argv) == 1:
    print(*today, sep="\n")
else:
    recorded = [line for line in Path(sys.argv[1]).read_text().splitlines() if not line.startswith("#")]
    sys.exit(0 if recorded and check(recorded, today) else 1)
