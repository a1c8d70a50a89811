"""These need no database, so Django creates none, and the settings still name the real one."""

import os
import ssl
import tempfile
from contextlib import suppress
from pathlib import Path
from unittest import mock

from django.core.exceptions import ImproperlyConfigured
from django.db import ConnectionHandler
from django.test import SimpleTestCase

import simba_lease as simba
from simba_lease.django import client, store_url


class Store(SimpleTestCase):
    def test_a_lock_that_production_holds_is_free(self):
        with client.lock(os.environ["NAME"], wait=60):
            pass


class Urls(SimpleTestCase):
    """They only translate and parse, and connect to nothing."""

    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        self.enterContext(mock.patch.dict(os.environ, {"HOME": str(self.directory)}, clear=True))

    def url(self, engine, options=None, **settings):
        database = {"ENGINE": f"django.db.backends.{engine}", "NAME": "app", "OPTIONS": options or {}}
        with mock.patch(
            "simba_lease.django._url.connections", ConnectionHandler({"default": database | settings})
        ):
            url = store_url()
        # A CA file is missing, which the client notices after it has parsed the URL.
        with suppress(simba.StoreDown):
            simba.Client(url)
        return url

    def test_sqlite_gets_a_file_beside_the_real_database(self):
        (self.directory / "link").symlink_to("a b?")
        for name in self.directory / "link", f"file:{self.directory}/a%20b%3F?mode=rw":
            self.assertEqual(self.url("sqlite3", NAME=name), f"sqlite:{self.directory}/a%20b%3F.simba")
        self.assertEqual(self.url("sqlite3", NAME=":memory:"), "memory:")

    def test_postgresql_prefers_tls_as_libpq_does(self):
        for options, mode in [({}, "sslmode=prefer"), ({"sslmode": "verify-full"}, "sslmode=verify-full")]:
            self.assertIn(mode, self.url("postgresql", options | {"pool": True, "isolation_level": 1}))
        os.environ["PGSSLMODE"] = "require"
        self.assertIn("sslmode=require", self.url("postgresql"))

    def test_postgresql_takes_settings_before_the_service_before_the_environment(self):
        (self.directory / ".pg_service.conf").write_text(
            "[a]\nhost=db\nuser=eve\ndbname=x\nsslmode=require\n"
        )
        os.environ.update(PGHOST="other", PGPORT="6432", PGSSLMODE="disable")
        url = self.url("postgresql", {"service": "a", "assume_role": "the owner"}, NAME="", USER="ada")
        start, query = url.split("?")
        expected = {"host=db", "port=6432", "user=ada", "sslmode=require", "options=-crole%3Dthe%5C%20owner"}
        self.assertEqual(
            (start, set(query.split("&")) - {"client_encoding=UTF8"}), ("postgres:///x", expected)
        )
        self.assertRaisesRegex(ImproperlyConfigured, "'b'", self.url, "postgresql", {"service": "b"})

    def test_mysql_is_as_strict_as_its_driver(self):
        for options, query in [
            ({"charset": "utf8mb4", "init_command": "set x = 1"}, "tls=preferred"),
            ({"ssl_disabled": True}, "ssl-mode=disabled"),
            ({"ssl": True}, "tls=required"),
            ({"ssl_mode": "VERIFY_IDENTITY"}, "ssl-mode=VERIFY_IDENTITY&tls=preferred"),
            ({"ssl": {"ca": "ca"}}, "tls=verify_identity&ssl-ca=ca"),
            ({"ssl": {"ca": "ca", "check_hostname": False}}, "tls=required&ssl-ca=ca"),
            ({"ssl_ca": "ca", "ssl_verify_cert": True}, "tls=verify_ca&ssl-ca=ca"),
            ({"ssl_verify_identity": True}, "tls=verify_identity"),
        ]:
            self.assertEqual(
                self.url("mysql", options, USER="a", HOST="::1"), f"mysql://a@[::1]:3306/app?{query}"
            )
        for options in {"ssl": {"capath": "/ca"}}, {"ssl": ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)}:
            self.assertRaisesRegex(ImproperlyConfigured, "SIMBA", self.url, "mysql", options)

    def test_mysql_reads_its_option_file(self):
        file = self.directory / "my.cnf"
        options = {"read_default_file": str(file)}
        file.write_text('[client]\nuser = eve\npassword = "p#:"\nhost = db\ndatabase = x\nssl-ca = ca\n')
        url = self.url("mysql", options, NAME="", USER="ada")
        self.assertEqual(url, "mysql://ada:p%23%3A@db:3306/x?tls=verify_identity&ssl-ca=ca")
        for text in "[client]\n!include /other.cnf", "password = hunter2":
            file.write_text(text)
            with self.assertRaisesRegex(ImproperlyConfigured, "my.cnf") as caught:
                self.url("mysql", options)
            self.assertNotIn("hunter2", str(caught.exception))
