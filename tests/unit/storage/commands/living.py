"""A fake manager that executes its configuration in the transition simulator."""

from __future__ import annotations

import time

from lxml import etree

from quorate.core.scheduler import schedule
from quorate.core.scheduler.execution import InjectedFailure
from quorate.model.cib import Cib
from quorate.model.graph import ActionKind
from quorate.model.messages import protocol
from tests.transitions import simulate_transition
from tests.unit.tools.fake_manager import FakeManager

ROUNDS_MAX = 12


class LivingManager(FakeManager):
    """Runs the pending transitions whenever a client waits for the cluster to be idle. The actions in `failures`
    fail.
    """

    failures: tuple[InjectedFailure, ...] = ()

    def _work(self, request: protocol.Request) -> protocol.Answer:
        if isinstance(request, protocol.WaitIdle):
            self.settle()
        return super()._work(request)

    def settle(self) -> None:
        root, now = (
            etree.fromstring(self.cib.serialize()),
            int(time.time()),
        )  # the real time, which the commands use for the lifetime of a move
        for _ in range(ROUNDS_MAX):
            scheduled = schedule(root, now)
            outcomes = simulate_transition(Cib(root), scheduled.cluster, scheduled.graph, self.failures)
            for pair in root.iterfind("status//nvpair"):  # count a failed start as the controller does
                if (pair.get("name") or "").startswith("fail-count-") and "#start" in (pair.get("name") or ""):
                    pair.set("value", "INFINITY")
            if not any(outcome.action.kind is ActionKind.RESOURCE for outcome in outcomes):
                break
        self.cib = Cib.parse(etree.tostring(root))
