"""A manager that carries out what its configuration asks for, in the simulation of transitions."""

from __future__ import annotations

import time

from lxml import etree

from quorate.core.scheduler import schedule
from quorate.model.cib import Cib
from quorate.model.messages import protocol
from quorate.tools.simulate.execution import InjectedFailure, TransitionSimulator
from tests.unit.tools.fake_manager import FakeManager

ROUNDS_MAX = 12


class LivingManager(FakeManager):
    """Whoever waits until the cluster is idle lets it work. `failures`: actions that fail."""

    failures: tuple[InjectedFailure, ...] = ()

    def _work(self, request: protocol.Request) -> protocol.Answer:
        if isinstance(request, protocol.WaitIdle):
            self.settle()
        return super()._work(request)

    def settle(self) -> None:
        root, now = (
            etree.fromstring(self.cib.serialize()),
            int(time.time()),
        )  # by which the commands reckon how long a move lasts
        for _ in range(ROUNDS_MAX):
            found = schedule(root, now)
            assert found.working_set is not None
            execution = TransitionSimulator(root, found.working_set, lambda _: None, self.failures, now)
            execution.run(found.graph)
            for pair in root.iterfind("status//nvpair"):  # as the controller counts a failed start
                if (pair.get("name") or "").startswith("fail-count-") and "#start" in (pair.get("name") or ""):
                    pair.set("value", "INFINITY")
            if not any(tag == "rsc_action" for tag, _, _ in execution.events):
                break
        self.cib = Cib.parse(etree.tostring(root))
