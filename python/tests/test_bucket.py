import pytest

import simba_lease as simba


def test_a_lock_excludes_and_a_keyed_lock_is_refused(connect, command, name):
    a, b = connect("a", renew=30), connect("b", renew=30)
    with a.lock(name) as first:
        with pytest.raises(simba.Busy, match="held by a"), b.lock(name, wait=0):
            pass
        command("run", name, "--", "true", code=75)
    with b.lock(name, wait=0) as second:
        assert second.token > first.token
    with pytest.raises(simba.SimbaError, match="keyed locks"), a.lock(name, key=42):
        pass
