"""Runs publish.py and the real Cargo against a registry on loopback that limits new crates, and fails once.

Cargo gets a home directory of its own, in which the stand-in replaces the public registry too. So it has no
real token, and contacts no other host. The index of other crates comes from Cargo's cache.
"""

import hashlib
import io
import json
import os
import subprocess
import sys
import tempfile
import threading
import time
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
CACHE = Path(os.environ.get("CARGO_HOME", Path.home() / ".cargo")) / "registry/index"
# So many new crates are admitted at once, as in the public registry.
BURST = 5
# Each further crate waits this long, in place of ten minutes. It counts from the first attempt, so that a
# slow machine reaches the limit too.
WAIT_SECONDS = 3
# The upload with this number is stored, but its reply is an error.
FAILING_UPLOAD = 8

index: dict[str, bytes] = {}
admitted_at: dict[str, float] = {}
faults: list[str] = []


def index_entry(upload: dict[str, Any], archive: bytes) -> bytes:
    for dependency in upload["deps"]:
        dependency["req"] = dependency["version_req"]
        dependency["package"] = dependency["name"]
        dependency["name"] = dependency.get("explicit_name_in_toml") or dependency["name"]

    entry = {key: upload[key] for key in ("name", "vers", "deps", "features")}
    return json.dumps(entry | {"cksum": hashlib.sha256(archive).hexdigest()}).encode()


def cached_entries(path: str) -> bytes:
    for file in CACHE.glob(f"*/.cache{path}"):
        return b"\n".join(part for part in file.read_bytes().split(b"\0") if part.startswith(b"{"))
    return b""


def receive(upload: dict[str, Any], archive: bytes) -> tuple[int, str]:
    name = upload["name"]
    if len(index) >= BURST:
        is_repeated = name in admitted_at
        admitted_at.setdefault(name, time.time() + WAIT_SECONDS)
        if time.time() < admitted_at[name]:
            if is_repeated:
                faults.append(f"{name} came back too early")
            return 429, f"Too many new crates; try again after {formatdate(admitted_at[name], usegmt=True)}"

    if name in index:
        faults.append(f"{name} was uploaded twice")
    for field in ("description", "license", "repository", "readme"):
        if not upload[field]:
            faults.append(f"{name} has no {field}")

    index[name] = index_entry(upload, archive)
    return (503, "the planned failure") if len(index) == FAILING_UPLOAD else (200, "")


class Registry(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        name = self.path.rsplit("/", 1)[1]
        if name == "config.json":
            url = f"http://{self.headers['Host']}"
            body = json.dumps({"api": url, "dl": url}).encode()
        elif name.startswith("simba-"):
            body = index.get(name, b"")
        else:
            body = cached_entries(self.path)

        if not body:
            self.reply(404, b"")
        elif "If-None-Match" in self.headers:
            self.reply(304, b"")
        else:
            self.reply(200, body)

    def do_PUT(self) -> None:
        body = io.BytesIO(self.rfile.read(int(self.headers["Content-Length"])))
        upload = json.loads(body.read(int.from_bytes(body.read(4), "little")))
        archive = body.read(int.from_bytes(body.read(4), "little"))

        status, error = receive(upload, archive)
        self.reply(status, json.dumps({"errors": [{"detail": error}]} if error else {}).encode())

    def reply(self, status: int, body: bytes) -> None:
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(body)))
        # A file never changes here.
        self.send_header("ETag", '"1"')
        self.end_headers()
        self.wfile.write(body)


def publish(home: str) -> subprocess.CompletedProcess[str]:
    kept = ("PATH", "HOME", "CARGO", "RUSTUP_HOME", "RUSTUP_TOOLCHAIN")
    environment = {name: os.environ[name] for name in kept if name in os.environ}
    environment |= {"CARGO_HOME": home, "CARGO_TARGET_DIR": f"{home}/target"}

    # `cargo xtask package` compiles the crates.
    command = [
        sys.executable,
        "packaging/crates/publish.py",
        "--registry=stand-in",
        "--no-verify",
        "--allow-dirty",
    ]
    return subprocess.run(command, cwd=ROOT, env=environment, stderr=subprocess.PIPE, text=True)


def main() -> None:
    server = ThreadingHTTPServer(("127.0.0.1", 0), Registry)
    threading.Thread(target=server.serve_forever, daemon=True).start()

    with tempfile.TemporaryDirectory() as home:
        Path(home, "config.toml").write_text(
            f'registries.stand-in.index = "sparse+http://127.0.0.1:{server.server_port}/"\n'
            'registries.stand-in.token = "none"\n'
            'source.crates-io.replace-with = "stand-in"\n'
        )

        first = publish(home)
        assert first.returncode != 0 and "the planned failure" in first.stderr, first.stderr
        assert len(index) == FAILING_UPLOAD, list(index)

        second = publish(home)
        assert second.returncode == 0, second.stderr

    assert len(index) == len(list(ROOT.glob("crates/**/simba*/Cargo.toml"))), list(index)
    assert not faults, faults
    print(f"ok: {len(index)} crates, after {len(admitted_at)} waits and one failure")


main()
