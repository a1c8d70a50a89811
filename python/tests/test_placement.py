import queue

import pytest
from conftest import TIMEOUT, until


def test_a_leader_hands_over_to_a_higher_priority(connect, name):
    terms = queue.Queue()

    def work(term):
        terms.put(term)
        term.sleep(3600)

    low = connect("low")
    low.lead(name, work, priority=1)
    first = terms.get(timeout=TIMEOUT)

    connect("high").lead(name, work, priority=2, preempt_delay=0)
    until(lambda: (leader := low.leader(name)) and leader.node == "high")
    assert first.end_reason == "stepped_down"


def test_balanced_schedules_spread_over_their_nodes(connect, name):
    jobs = [f"{name}-1", f"{name}-2"]

    def start(node):
        client = connect(node)
        for job in jobs:
            client.schedule(job, every=3600, balance=True, preempt_delay=0)(lambda _: None)
        client.start()
        return client

    first = start("a")
    until(lambda: all(map(first.leader, jobs)))

    start("b")
    until(lambda: {leader and leader.node for leader in map(first.leader, jobs)} == {"a", "b"})


def test_a_negative_priority_is_refused(connect, name):
    client = connect("a")
    with pytest.raises(ValueError, match="priority=-1"):
        client.lead(name, print, priority=-1)
    with pytest.raises(ValueError, match="priority=-1"):
        client.schedule(name, every=1, priority=-1)
