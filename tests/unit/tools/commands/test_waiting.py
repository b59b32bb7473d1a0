"""The wait of `crm --wait` keeps its timeout."""

import pytest

from quorate.tools.commands import waiting
from quorate.tools.commands.awaited_change import AwaitedChange
from quorate.tools.failure import CommandFailed, Exit


class HungBackend:
    """A backend whose requests all use up their time."""

    now_ms = 0

    def request(self, kind, *, timeout, timeout_ms=0):
        self.now_ms += round(timeout * 1000)
        raise CommandFailed(Exit.TIMEOUT, "The cluster did not answer in time")

    def cib(self):
        self.request("query", timeout=30)


@pytest.mark.parametrize("timeout_ms", [1_000, 16_000, 31_000, 3_600_000])
def test_a_hung_manager_does_not_stretch_the_timeout(monkeypatch, timeout_ms):
    backend = HungBackend()
    monkeypatch.setattr(waiting, "_boottime_ms", lambda: backend.now_ms)
    with pytest.raises(CommandFailed) as failure:
        waiting.wait_for_change(None, backend, AwaitedChange(), timeout_ms)
    assert failure.value.code == Exit.TIMEOUT and timeout_ms <= backend.now_ms <= timeout_ms + 10_000
