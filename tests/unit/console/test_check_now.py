"""The button "Check now" reuses nothing, and needs the scope `operate`."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest

from quorate.console.cluster import Principal, RequestRefused
from quorate.console.live.doctor import DoctorCache
from quorate.model.messages.console_logins import NodeQuery
from quorate.model.messages.doctor_report import DoctorReport
from quorate.peer_requests.visitors.judge import ConsoleRequestRefused
from quorate.peer_requests.visitors.node_queries import require_permission
from tests.console.standin import StandIn


def test_only_an_operator_replaces_a_fresh_report() -> None:
    status, reader, operator = StandIn().status_now, Principal("root", "read"), Principal("root", "operate")

    async def reuse(principal: Principal) -> DoctorReport:
        return DoctorReport(at=status.at, uninspected=("old",))

    async def check(principal: Principal) -> DoctorReport:
        return DoctorReport(at=status.at)

    async def visit() -> None:
        cache = DoctorCache(reuse, lambda: 0.0)
        with pytest.raises(RequestRefused):
            await cache.check_now(reader, status, check)
        assert (await cache.fresh_report(reader, status)).uninspected
        await cache.check_now(operator, status, check)
        assert not (await cache.fresh_report(reader, status)).uninspected

    asyncio.run(visit())


@pytest.mark.parametrize(("scope", "is_restricted"), [("read", False), ("operate", True)])
def test_the_privileged_side_checks_the_rights_again(scope: str, is_restricted: bool) -> None:
    user = SimpleNamespace(user="guest", scope=scope, is_restricted=is_restricted, incident="")
    with pytest.raises(ConsoleRequestRefused):
        require_permission(user, NodeQuery(proof="", subject="check"))
