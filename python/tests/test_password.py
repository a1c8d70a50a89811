"""A password that expires, on Redis."""

import subprocess
import threading

import pytest
from conftest import TIMEOUT, TIMING, until

import simba_lease as simba


def change(url, password):
    user = ["acl", "setuser", "ada", "reset", "on", f">{password}", "~*", "&*", "+@all"]
    for command in user, ["client", "kill", "user", "ada"]:
        subprocess.run(["redis-cli", "-u", url.partition("?")[0], *command], check=True, capture_output=True)
    return url.replace("//", "//ada@")


def test_a_function_is_asked_again_after_an_error_and_after_a_refusal(url, name):
    passwords = ["two&%", "one", None]

    def password():
        return (passwords.pop() if len(passwords) > 1 else passwords[0]).strip()

    client = simba.Client(change(url, "one"), password=password, **TIMING)
    with client, client.lock(name, wait=TIMEOUT) as term:
        change(url, "two&%")
        with client.lock(f"{name}-2", wait=TIMEOUT):
            assert term.remaining > 0


def test_the_thread_of_the_function_ends_with_its_client(url):
    before = set(threading.enumerate())
    with simba.Client(change(url, "one"), password=lambda: "one", **TIMING) as client:
        client.ready(TIMEOUT)
        [thread] = [one for one in set(threading.enumerate()) - before if one.name == "simba-password"]
    until(lambda: not thread.is_alive())


def test_a_command_comes_from_the_environment(url, monkeypatch):
    monkeypatch.setenv("SIMBA_PASSWORD_COMMAND", "echo three")
    with simba.Client(change(url, "three"), env=True, **TIMING) as client:
        client.ready(TIMEOUT)


def test_a_string_is_refused_and_not_shown():
    with pytest.raises(TypeError, match=r"^password= takes a plain function that returns the password$"):
        simba.Client("memory:", password="canary")
