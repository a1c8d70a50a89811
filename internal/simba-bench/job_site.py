"""Private servers that count their statements, and nodes of `simba cron` on them. Linux only."""

import json
import os
import re
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

Process = subprocess.Popen[bytes]


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as free:
        return int(free.getsockname()[1])


class JobSite:
    """A temporary directory with a free port, and the processes that run there."""

    def __init__(self, cleanup: ExitStack) -> None:
        self.cleanup = cleanup
        self.home = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="idle-jobs-")))
        self.home.chmod(0o755)
        self.env = {"PATH": f"{os.environ['PATH']}:/usr/sbin", "SIMBA_RUN_DIR": f"{self.home}/run"}

        # The SQL servers refuse to run as root.
        self.server_user = "nobody" if os.geteuid() == 0 else None
        self.data = self.home / "data"
        self.data.mkdir()
        shutil.chown(self.data, self.server_user or os.geteuid())

        self.port = free_port()

    def spawn(self, name: str, command: list[Any], user: str | None = None) -> Process:
        with (self.home / f"{name}.log").open("a") as log:
            process = subprocess.Popen(
                list(map(str, command)), cwd=self.home, env=self.env, stdout=log, stderr=log, user=user
            )
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.terminate)
        return process

    def spawn_server(self, *command: Any) -> Process:
        return self.spawn("server", list(command), self.server_user)

    def output(self, *command: Any) -> str:
        """Empty if the command fails."""
        done = subprocess.run(list(map(str, command)), env=self.env, capture_output=True, check=False)
        return done.stdout.decode() if done.returncode == 0 else ""

    def ask_server(self, request: bytes) -> str:
        """Empty if the server does not listen yet."""
        try:
            with socket.create_connection(("127.0.0.1", self.port)) as connection:
                connection.sendall(request)
                return connection.makefile().read()
        except ConnectionError:
            return ""

    def log(self, name: str) -> str:
        return (self.home / f"{name}.log").read_text()

    def wait_for(self, name: str, condition: Callable[[], object]) -> None:
        deadline = time.monotonic() + 300
        while not condition():
            assert time.monotonic() < deadline, f"{name} is not ready:\n{self.log(name)[-2000:]}"
            time.sleep(0.5)


class Postgres:
    def __init__(self, site: JobSite) -> None:
        self.site = site
        self.url = f"postgres://app@127.0.0.1:{site.port}/postgres"

        programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
        site.spawn_server(programs / "initdb", "-N", "-U", "app", site.data).wait()
        address = ["-h", "127.0.0.1", "-p", site.port, "-k", site.data]
        settings = ["--shared_preload_libraries=pg_stat_statements", "--fsync=off"]
        self.process = site.spawn_server(programs / "postgres", "-D", site.data, *address, *settings)
        site.wait_for("server", lambda: self.ask("create extension pg_stat_statements"))

    def ask(self, sql: str) -> str:
        return self.site.output("psql", "-XAt", self.url, "-c", sql)

    def statements(self) -> int:
        return int(self.ask("select sum(calls) from pg_stat_statements"))

    def reads(self) -> int:
        """Pages, each time that one is used."""
        return int(self.ask("select sum(shared_blks_hit + shared_blks_read) from pg_stat_statements"))


class Redis:
    def __init__(self, site: JobSite) -> None:
        self.site = site
        self.url = f"redis://127.0.0.1:{site.port}?restart_wait=off"

        self.process = site.spawn_server(
            "redis-server", "--bind", "127.0.0.1", "--port", site.port, "--dir", site.data
        )
        site.wait_for("server", lambda: site.output("redis-cli", "-p", site.port, "ping"))

    def statements(self) -> int:
        stats = self.site.output("redis-cli", "-p", self.site.port, "info", "commandstats")
        return sum(map(int, re.findall(r"cmdstat_eval\w*:calls=(\d+)", stats)))

    def reads(self) -> int:
        """Commands, also those of scripts."""
        stats = self.site.output("redis-cli", "-p", self.site.port, "info", "commandstats")
        return sum(map(int, re.findall(r":calls=(\d+)", stats)))


class MariaDb:
    def __init__(self, site: JobSite) -> None:
        self.site = site
        self.url = f"mysql://root@127.0.0.1:{site.port}/app"

        files = ["--no-defaults", f"--datadir={site.data}", f"--socket={site.data}/socket"]
        site.spawn_server("mariadb-install-db", *files, "--auth-root-authentication-method=normal").wait()
        address = ["--bind-address=127.0.0.1", f"--port={site.port}"]
        self.process = site.spawn_server("mariadbd", *files, *address, "--innodb-flush-log-at-trx-commit=2")
        site.wait_for("server", lambda: self.ask("create database app; select 1"))

    def ask(self, sql: str) -> str:
        login = ["--no-defaults", f"--socket={self.site.data}/socket", "--user=root"]
        return self.site.output("mariadb", *login, "-Ne", sql)

    def statements(self) -> int:
        return int(self.ask("show global status like 'Questions'").split()[1])

    def reads(self) -> int:
        """Pages, each time that one is used."""
        return int(self.ask("show global status like 'Innodb_buffer_pool_read_requests'").split()[1])


class Etcd:
    def __init__(self, site: JobSite) -> None:
        self.site = site
        self.url = f"etcd://127.0.0.1:{site.port}"

        client = f"http://127.0.0.1:{site.port}"
        peer = f"http://127.0.0.1:{free_port()}"
        addresses = [
            f"--listen-client-urls={client}",
            f"--advertise-client-urls={client}",
            f"--listen-peer-urls={peer}",
            f"--initial-advertise-peer-urls={peer}",
            f"--initial-cluster=default={peer}",
        ]
        self.process = site.spawn_server("etcd", f"--data-dir={site.data}", "--unsafe-no-fsync", *addresses)
        site.wait_for(
            "server", lambda: site.output("etcdctl", f"--endpoints={client}", "get", "x", "-w=json")
        )

    def statements(self) -> int:
        metrics = self.site.ask_server(b"GET /metrics HTTP/1.0\r\n\r\n")
        counts = re.findall(r'^grpc_server_started_total\{.*"unary"\} (\S+)$', metrics, re.MULTILINE)
        return int(sum(map(float, counts)))

    def reads(self) -> int:
        """Keys and ranges, also those that a transaction compares."""
        metrics = self.site.ask_server(b"GET /metrics HTTP/1.0\r\n\r\n")
        return int(float(re.findall(r"^etcd_mvcc_range_total (\S+)$", metrics, re.MULTILINE)[0]))


class ZooKeeper:
    def __init__(self, site: JobSite) -> None:
        self.site = site
        self.url = f"zk://127.0.0.1:{site.port}"

        settings = [
            f"dataDir={site.data}",
            f"clientPort={site.port}",
            "clientPortAddress=127.0.0.1",
            "admin.enableServer=false",
            "tickTime=2000",
            "forceSync=no",
        ]
        (site.home / "zoo.cfg").write_text("\n".join(settings))
        java = ["java", "-Djava.net.preferIPv4Stack=true", "-cp", "/usr/share/java/zookeeper.jar"]
        self.process = site.spawn_server(*java, "org.apache.zookeeper.server.ZooKeeperServerMain", "zoo.cfg")
        site.wait_for("server", lambda: "Received" in site.ask_server(b"srvr"))

    def statements(self) -> int:
        """Only the writes. The server counts each name of a batched read as a request."""
        return int(re.findall(r"Zxid: 0x(\w+)", self.site.ask_server(b"srvr"))[0], 16)

    def reads(self) -> int:
        """Requests."""
        return int(re.findall(r"Received: (\d+)", self.site.ask_server(b"srvr"))[0])


STORES: dict[str, type[Postgres | Redis | MariaDb | Etcd | ZooKeeper]] = {
    "postgres": Postgres,
    "redis": Redis,
    "mariadb": MariaDb,
    "etcd": Etcd,
    "zookeeper": ZooKeeper,
}


def resident_megabytes(process: Process) -> float:
    pages = int(Path(f"/proc/{process.pid}/statm").read_text().split()[1])
    return pages * os.sysconf("SC_PAGESIZE") / 1e6


def start_node(site: JobSite, simba: Path, name: str) -> Process:
    node = site.spawn(name, [simba, "cron", "jobs.toml", "--config=/dev/null", f"--node={name}"])
    # A graceful stop would hand each job over.
    site.cleanup.callback(node.kill)
    site.wait_for(name, lambda: "jobs from jobs.toml" in site.log(name) or node.poll() is not None)
    assert node.poll() is None, site.log(name)
    return node


def write_idle_jobs(site: JobSite, jobs: int, others: str = "") -> None:
    """Each job is daily, has an alert hook that creates the file `alerted`, and is not due for hours."""
    hour = (time.gmtime().tm_hour + 12) % 24
    hook = json.dumps(f"touch {site.home}/alerted")

    text = f'[defaults]\ncommand = "true"\ntz = "UTC"\non_alert = {hook}\n'
    text += "".join(f'[jobs.tenant-{n}]\ncron = "{n % 60} {hour} * * *"\n' for n in range(jobs))
    (site.home / "jobs.toml").write_text(text + others)


def jobs_of(site: JobSite, simba: Path, node: str) -> int:
    return site.output(simba, "jobs", "--config=/dev/null").count(node)
