"""Forks, signals, the GIL, gevent and the exit of the interpreter, each in a process of its own."""

import signal
import subprocess
import time
from pathlib import Path

import pytest
import redis
from conftest import TIMEOUT, until

import simba_lease as simba


def succeeds(process):
    output, errors = process.communicate(timeout=TIMEOUT)
    assert process.returncode == 0 and not errors, errors
    return output.split()


def test_a_forked_child_has_its_own_session_and_cannot_free_the_parents_lock(script):
    process = script("""
        client = simba.Client(lease=300)
        try:
            with client.lock(name) as term:
                if child := os.fork():
                    assert os.waitpid(child, 0)[1] == 0
                    term.ensure_valid()
                    assert client.leader(name).token == term.token
                    assert client.leader(name + ".child") is None
                else:
                    assert not term.is_valid and term.remaining == 0
                    client.lock(name + ".child").__enter__()
                    assert client.leader(name + ".child").pid == os.getpid()
                    try:
                        client.lock(name, wait=0).__enter__()
                    except simba.Busy as busy:
                        print(busy.holder.pid == os.getppid())
        except simba.Lost as lost:
            print(lost.reason)
    """)
    assert succeeds(process) == ["True", "forked"]


def test_children_of_a_busy_parent_do_not_hang(script):
    process = script("""
        import multiprocessing
        client = simba.Client(lease=300)

        def churn(term):
            while term.is_valid:
                with client.lock(name, key="parent"):
                    pass

        def child(number):
            with client.lock(name, key=number):
                return number

        client.lead(name, churn)
        while not client.leader(name):
            pass
        with multiprocessing.get_context("fork").Pool(2, maxtasksperchild=1) as pool:
            print(sum(pool.map(child, range(10), chunksize=1)))
    """)
    assert succeeds(process) == ["45"]


def test_a_lease_is_renewed_while_the_gil_is_held(script):
    process = script("""
        import ctypes
        with simba.Client(lease=6, renew=0.5).lock(name) as term:
            ctypes.PyDLL(None).sleep(7)
            print(term.is_valid)
    """)
    assert succeeds(process) == ["True"]


def test_the_first_read_after_a_pause_is_false(script, connect, name):
    process = script("""
        import signal
        try:
            with simba.Client(lease=3).lock(name) as term:
                print("held")
                os.kill(os.getpid(), signal.SIGSTOP)
                print(term.is_valid)
        except simba.Lost:
            print("lost")
    """)
    assert process.stdout.readline() == "held\n"
    with connect("next").lock(name):
        until(lambda: ") T " in Path(f"/proc/{process.pid}/stat").read_text())
        process.send_signal(signal.SIGCONT)
        assert succeeds(process) == ["False", "lost"]


def test_greenlets_run_during_waits(script):
    code = """
        client, order = simba.Client(lease=300), []

        def work(number):
            with client.lock(name) as term:
                order.append(number)
                term.sleep(0.02)
                order.append(number)

        with client.lock(name):
            waiting = [gevent.spawn(work, number) for number in range(3)]
            gevent.sleep(0.1)
        gevent.joinall(waiting, raise_error=True)
        client.lead(name, lambda term: order.append("led")).wait()
        print(*order)
    """
    process = script(code, first="import gevent.monkey; gevent.monkey.patch_all()", stderr=subprocess.PIPE)
    assert succeeds(process) == ["0", "0", "1", "1", "2", "2", "led"]


WAITS = {
    "lock": "client.lock(name).__enter__()",
    "semaphore": "client.semaphore(name, 1).__enter__()",
    "sleep": "term.sleep(3600)",
    "worker": "client.lead(name, print).wait()",
    "run": "client.run()",
    "asyncio": "asyncio.run(client.lock(name).__aenter__())",
}


@pytest.mark.parametrize("wait", WAITS)
def test_ctrl_c_interrupts_a_wait_and_the_exit_frees_the_leases(script, connect, name, wait):
    other = connect("other")
    with other.lock(name), other.semaphore(name, 1):
        process = script(f"""
            import asyncio, signal
            signal.signal(signal.SIGINT, signal.default_int_handler)
            client = simba.Client(lease=3600)
            term = client.lock(name + ".own").__enter__()
            assert signal.getsignal(signal.SIGTERM) == signal.SIG_DFL
            try:
                print("waiting")
                {WAITS[wait]}
            except KeyboardInterrupt:
                print("interrupted")
        """)
        assert process.stdout.readline() == "waiting\n"
        time.sleep(0.2)
        process.send_signal(signal.SIGINT)
        assert succeeds(process) == ["interrupted"]
    assert other.leader(f"{name}.own") is None


def test_a_signal_handler_may_close_the_client(script):
    process = script("""
        import signal
        client = simba.Client(lease=300)
        client.ready(120)
        signal.signal(signal.SIGALRM, lambda *_: client.close())
        signal.setitimer(signal.ITIMER_REAL, 0.1)
        client.run()
    """)
    assert succeeds(process) == []


def test_an_exit_amid_work_is_clean_and_frees_the_leases(script, connect, name):
    code = """
        import logging, threading
        logging.basicConfig(level=logging.DEBUG, filename=os.devnull)
        client, working = simba.Client(lease=3600, renew=0.2), threading.Semaphore(0)

        def work(partition):
            working.release()
            while True:
                with client.lock(name, key=partition.index):
                    partition.term.ensure_valid()

        client.join(name, 4, work)
        for _ in range(4):
            working.acquire()
    """
    for _ in range(3):
        assert succeeds(script(code, stderr=subprocess.PIPE)) == []
        assert connect("other").leader(f"{name}.0") is None


def test_a_rotated_password_is_read_from_the_url_file(url, name, tmp_path):
    admin, file = redis.Redis.from_url(url.partition("?")[0]), tmp_path / "url"

    def rotate(password):
        file.write_text(url.replace("://", f"://{name}:{password}@"))
        admin.execute_command("ACL", "SETUSER", name, "on", "resetpass", f">{password}", "~*", "&*", "+@all")
        admin.client_kill_filter(user=name)

    rotate("old")
    with simba.Client(url_file=file, lease=300, renew=1) as client, client.lock(name) as term:
        rotate("new")
        with client.lock(name + ".later", wait=TIMEOUT):
            assert term.is_valid
