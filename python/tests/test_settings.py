"""The settings of a client, and the URLs that applications have."""

import os
import re
import uuid
import warnings

import pydantic
import pytest
import sqlalchemy
from conftest import TIMEOUT

import simba_lease as simba


def remaining(client):
    with client, client.lock("a") as term:
        return term.remaining


def test_the_environment_counts_only_on_request_and_an_argument_wins(monkeypatch):
    monkeypatch.setenv("SIMBA_SESSION__LEASE_DURATION", "10h")
    monkeypatch.setenv("SIMBA_SESSION__DRIFT", "0.25")
    monkeypatch.setenv("SIMBA_SESSION__MARGIN", "")
    monkeypatch.setenv("SIMBA_NODE", "from-env")
    assert remaining(simba.Client("memory:")) < 15
    assert 7 < remaining(simba.Client("memory:", env=True)) / 3600 < 7.5
    assert 12 < remaining(simba.Client("memory:", env=True, lease=20 * 3600, margin=7200)) / 3600 < 13
    with simba.Client("memory:", env=True) as client, client.lock("a"):
        assert client.leader("a").node == "from-env"


@pytest.mark.parametrize(("metric_set", "has_locks"), [(None, True), ("all", True), ("alerts", False)])
def test_the_set_of_metrics_is_chosen(metric_set, has_locks):
    with simba.Client("memory:", metric_set=metric_set) as client:
        assert "simba_session_state" in client.metrics()
        assert ("simba_locks_held" in client.metrics()) == has_locks


@pytest.mark.parametrize(
    "variable", ["SIMBA_SESSION__MARGIN", "SIMBA_SESSION__LEASE", "SIMBA_CONNECT_TIMEOUT"]
)
def test_a_wrong_environment_variable_is_named(monkeypatch, variable):
    monkeypatch.setenv(variable, "soon")
    with pytest.raises(ValueError, match=variable):
        simba.Client("memory:", env=True)


@pytest.mark.parametrize(
    ("setting", "value", "text"),
    [
        ("drift", 0.5, "drift"),
        ("margin", 15, "margin"),
        ("retry_jitter", 10**9, "retry jitter"),
        ("min_backoff", 0, "min backoff"),
        ("spread", 10**9, "spread"),
        ("store_id", "main", "32 hexadecimal digits"),
        ("connect_timeout", -1, "-1 is not a duration"),
        ("metric_set", "few", "not a set of metrics"),
        ("url_file", "url", "both"),
    ],
)
def test_a_setting_is_checked(setting, value, text):
    with pytest.raises(ValueError, match=text):
        simba.Client("memory:", **{setting: value})


def test_the_pin_of_the_environment_belongs_to_its_url(url, command, monkeypatch, tmp_path):
    command("run", "first", "--", "true")
    [own] = re.findall(r"\b[0-9a-f]{32}\b", command("config", "show", "--json"))
    monkeypatch.setenv("SIMBA_URL", url)
    monkeypatch.setenv("SIMBA_STORE_ID", uuid.uuid4().hex)

    for client in simba.Client(), simba.Client(url):
        with client, pytest.raises(simba.StoreDown):
            client.ready(1)

    for client in simba.Client(store_id=own), simba.Client(f"sqlite:{tmp_path}/other.db"):
        with client:
            client.ready(TIMEOUT)


def test_a_pinned_client_rejects_another_store(url, command):
    command("run", "first", "--", "true")
    [own] = re.findall(r"\b[0-9a-f]{32}\b", command("config", "show", "--json"))
    with simba.Client(url, store_id=own, connect_timeout=TIMEOUT) as client:
        client.ready()
    other = simba.Client(url, store_id=uuid.uuid4().hex, connect_timeout=0.2)
    with other, pytest.raises(simba.StoreDown, match="within 200ms"):
        other.ready()
    with other, pytest.raises(simba.StoreDown, match="within 200ms"):
        other.lock("a", wait=0).__enter__()


def test_the_url_may_be_in_a_file(tmp_path, monkeypatch):
    file = tmp_path / "url"
    with pytest.raises(ValueError, match="cannot read"):
        simba.Client(url_file=file)
    for text, fault in ("\n", "first line"), ("sqlite:simba.db", "absolute"):
        file.write_text(text)
        with pytest.raises(ValueError, match=fault):
            simba.Client(url_file=file)
    file.write_text(f"sqlite:{tmp_path}/simba.db\r\n# a comment")
    monkeypatch.delenv("SIMBA_URL", raising=False)
    monkeypatch.setenv("SIMBA_URL_FILE", str(file))
    with pytest.raises(ValueError, match="no store"):
        simba.Client()
    assert remaining(simba.Client(env=True)) and (tmp_path / "simba.db").exists()


def test_the_urls_of_an_application_lead_to_the_same_store(url, connect, command, name):
    kind, rest = url.split(":", 1)
    drivers = {"sqlite": "sqlite+aiosqlite:///", "postgres": "postgresql+asyncpg:", "mysql": "mysql+pymysql:"}
    written = drivers[kind] + rest
    objects = [sqlalchemy.make_url(written), pydantic.AnyUrl(written), pydantic.SecretStr(written)]
    with connect("plain").lock(name):
        assert command("who", name, "--field", "node", "--url", written) == "plain"
        for one in written, *objects:
            with simba.Client(one, connect_timeout=TIMEOUT) as client:
                assert client.leader(name).node == "plain"


def test_the_password_of_a_url_object_is_not_lost():
    url = sqlalchemy.make_url("postgresql+psycopg://app:p%40ss@127.0.0.1/app")
    assert ":p%40ss@" in simba._settings._text(url)
    with pytest.warns(RuntimeWarning, match="pass the URL object"):
        simba.Client(str(url))


@pytest.mark.parametrize(
    "form", ["sqlite:///{}", "sqlite:///./{}", "sqlite+aiosqlite:///{}", "sqlite:///:memory:"]
)
def test_a_new_file_in_the_root_directory_warns_before_it_exists(form, name, tmp_path):
    # A client opens nothing before its first use.
    with pytest.warns(RuntimeWarning, match="root directory") as caught:
        simba.Client(form.format(name))
    assert caught[0].filename == __file__ and not os.path.exists(f"/{name}")
    with warnings.catch_warnings(action="error"):
        simba.Client(f"sqlite:///{tmp_path}/{name}")


@pytest.mark.filterwarnings("error::RuntimeWarning")
def test_a_namespace_that_would_be_ignored_is_refused(url, monkeypatch):
    monkeypatch.setenv("SIMBA_NAMESPACE", "production")
    simba.Client(url, env=True)
    simba.Client(url, namespace="")
    simba.Client(url, namespace="staging")
    simba.Client("memory:")

    for kind in simba.Client, simba.AsyncClient:
        with pytest.raises(ValueError, match=r"SIMBA_NAMESPACE=production .* env=True or namespace="):
            kind(url)

    monkeypatch.setenv("SIMBA_NAMESPACE", "")
    simba.Client(url)
