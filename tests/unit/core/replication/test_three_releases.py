"""Tests for an agent that only fails on a booted node, in a cluster with nodes of three releases.

All members hold the same state, and the scheduler of the middle release reads the mark under the name that it
knows.
"""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from quorate.core.replication import unseen
from quorate.core.replication.machine import ReplicationMachine
from quorate.model import entries
from quorate.model.cib import status
from quorate.model.cib.status_marks import (
    LOGGED_SINCE_BOOT_ATTRIBUTE,
    NEVER_SEEN_ATTRIBUTE,
    NEVER_SEEN_SUSPENDED_ATTRIBUTE,
)

from .bus import Bus


class Between(ReplicationMachine):
    """Behaves like commit 6d994e32: it knows the marks, and does not change them when a member without them joins."""

    rules = entries.UNSEEN_FAILURES

    def _send(self, message: Any) -> None:
        if isinstance(message, entries.Hello):
            message = msgspec.structs.replace(message, rules=self.rules)
        super()._send(message)

    def _normalize_status_marks(self, plan: Any) -> None:
        if plan.rules_version < entries.UNSEEN_FAILURES:
            for name in status.node_names(self.state.cib):
                unseen.set_followed_since_boot(self.state.cib, name, False)


class Before(Between):
    """Behaves like commit 8512d10f: it knows no marks, and keeps what it gets."""

    rules = entries.AWAITED_REMOTES

    def _normalize_status_marks(self, plan: Any) -> None:
        pass


def boot(bus: Bus, name: str, release: type[ReplicationMachine], incarnation: int) -> None:
    bus.boot(name, int(name[1:]), incarnation=incarnation).replica.__class__ = release


def fail(bus: Bus, node: str) -> None:
    """Log a failed probe of a service, as after a boot."""
    key = "1:7:7:fa2abf77-44e2-40bb-895d-e60b4c6a7e42"
    of = {
        "key": key,
        "node": node,
        "executor": node,
        "resource": "svc",
        "agent_class": "ocf",
        "provider": "p",
        "agent": "d",
    }
    bus.submit(
        "n1",
        entries.ActionRequest(**of, operation="monitor", interval_ms=0, timeout_ms=20_000, target_rc=7, parameters={}),
    )
    bus.run()
    bus.submit(
        node,
        entries.ActionResult(
            **of,
            operation="monitor",
            interval_ms=0,
            rc=1,
            status=0,
            call_id=1,
            reason="",
            started_at=1,
            digest="d",
            output="",
        ),
    )
    bus.run()


def marks(bus: Bus, *names: str) -> list[str]:
    """Return the marks on the service, after checking that these members hold the same state."""
    cibs = [bus.members[name].replica.state.cib for name in names]
    assert len({bus.members[name].replica.state.digest() for name in names}) == 1
    records = cibs[0].status.findall(".//lrm_rsc_op")
    return [
        name
        for name in (NEVER_SEEN_ATTRIBUTE, NEVER_SEEN_SUSPENDED_ATTRIBUTE)
        if any(name in record.attrib for record in records)
    ]


@pytest.mark.parametrize("first", ["n1", "n3"], ids=["new", "between"])
def test_all_hold_the_same_state_when_a_member_without_marks_joins(first: str) -> None:
    """`first` is the member whose state all start from."""
    bus = Bus(4)
    for name in ("n1", "n2", "n3"):
        boot(bus, name, Between if name == "n3" else ReplicationMachine, 1 if name == first else 2)
    bus.views(["n1", "n2", "n3"])
    fail(bus, "n2")
    assert marks(bus, "n1", "n2", "n3") == [NEVER_SEEN_ATTRIBUTE]
    boot(bus, "n4", Before, 2)
    bus.views(bus.names)
    assert marks(bus, *bus.names) == [NEVER_SEEN_ATTRIBUTE]
    assert LOGGED_SINCE_BOOT_ATTRIBUTE.encode() not in bus.members["n1"].replica.state.encode()
    bus.views(["n1", "n2", "n3"])
    assert marks(bus, "n1", "n2", "n3") == [NEVER_SEEN_ATTRIBUTE]


def test_the_middle_release_gets_the_name_that_it_knows() -> None:
    bus = Bus(4)
    bus.views(["n1", "n2"])
    fail(bus, "n2")
    boot(bus, "n4", Before, 2)
    bus.views(["n1", "n2", "n4"])
    assert marks(bus, "n1", "n2", "n4") == [NEVER_SEEN_SUSPENDED_ATTRIBUTE]
    boot(bus, "n3", Between, 2)
    bus.views(["n1", "n2", "n3"])
    assert marks(bus, "n1", "n2", "n3") == [NEVER_SEEN_ATTRIBUTE]


def test_a_member_that_keeps_its_state_is_left_nothing_that_the_others_change() -> None:
    bus = Bus(4)
    bus.views(["n1", "n2"])
    fail(bus, "n2")
    boot(bus, "n4", Before, 2)
    bus.views(["n1", "n2", "n4"])
    boot(bus, "n3", Between, 2)
    bus.views(bus.names)
    assert marks(bus, *bus.names) == [NEVER_SEEN_SUSPENDED_ATTRIBUTE]
    bus.views(["n1", "n2", "n3"])
    assert marks(bus, "n1", "n2", "n3") == [NEVER_SEEN_SUSPENDED_ATTRIBUTE]
    bus.views(["n1", "n2"])
    assert marks(bus, "n1", "n2") == [NEVER_SEEN_ATTRIBUTE]
