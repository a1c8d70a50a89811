"""Runs the drill of `examples/tenants`, on the service in Python or in Rust."""

import re
import signal
import sys
from contextlib import closing
from pathlib import Path

import pytest

import simba_lease as simba

DRILL = Path(__file__).parents[2] / "examples/tenants/drill.py"


@pytest.mark.parametrize("tenants", [10, pytest.param(2000, marks=pytest.mark.thorough)])
def test_every_invoice_is_written_and_the_failing_tenant_alerts(pytestconfig, spawn, url, tmp_path, tenants):
    program = pytestconfig.getoption("service")

    period, lease = (3, "6s") if tenants == 10 else (60, "30s")
    service = [program, "--nocapture", "--exact", "tenants_in_rust_on_postgres", "service"] if program else []
    environment = {"SIMBA_SESSION__LEASE_DURATION": lease, "TMPDIR": str(tmp_path)}
    drill = spawn(
        sys.executable, DRILL, f"--tenants={tenants}", f"--period={period}", *service, env=environment
    )

    # The drill has time limits of its own.
    signal.alarm(0)
    output = drill.communicate()[0]
    print(output)
    assert drill.returncode == 0, [log.read_text()[-3000:] for log in tmp_path.glob("simba-drill-*/*")]

    invoices, missing = re.findall(r"(\d+) invoices, (\d+) missing", output)[0]
    assert int(invoices) >= 2 * (tenants - 2) and int(missing) == 0
    assert "failing: invoices.tenant-1\n" in output

    with closing(simba.Client(url)) as client:
        names = {job.name for job in client.jobs("invoices.")}
    assert len(names) == tenants and "invoices.tenant-4" not in names
