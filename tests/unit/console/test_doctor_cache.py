"""The console runs the doctor rarely, and shows a report only for the state that it is about."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from quorate.console.cluster import Principal, RequestRefused
from quorate.console.live.doctor import AGE_SECONDS_MAX, PAUSE_SECONDS, DoctorCache
from quorate.model.messages.console_logins import AuthenticatedUser, NodeQuery
from quorate.model.messages.doctor_report import DoctorReport
from quorate.peer_requests.visitors.judge import ConsoleRequestRefused
from quorate.peer_requests.visitors.node_queries import require_permission
from tests.console.samples import HEALTHY

ROOT = Principal("root")


def test_reports_are_shared_and_expire() -> None:
    now, runs = 0, []

    async def examine(principal: Principal) -> DoctorReport:
        runs.append(now)
        if len(runs) > 1:
            raise RequestRefused(409, "error", "no answer")
        return DoctorReport(at=now)

    async def visit() -> None:
        nonlocal now
        cache, changed = DoctorCache(examine, lambda: now), replace(HEALTHY, version="9.9.9")
        assert cache.known_report(ROOT, HEALTHY) is None
        assert await cache.fresh_report(ROOT, HEALTHY) is cache.known_report(ROOT, HEALTHY)
        for principal in (Principal("guest"), Principal("", incident="loss", is_restricted=False)):
            with pytest.raises(RequestRefused):
                cache.known_report(principal, HEALTHY)
        assert cache.known_report(ROOT, changed) is None
        now = PAUSE_SECONDS
        assert cache.known_report(ROOT, replace(changed, is_idle=False)) is None
        await asyncio.sleep(0)
        assert runs == [0]
        now = AGE_SECONDS_MAX
        assert cache.known_report(ROOT, HEALTHY) is None
        for _ in range(2):
            with pytest.raises(RequestRefused, match="no answer"):
                await cache.fresh_report(ROOT, HEALTHY)
        assert runs == [0, now], "a failed run is shared too"
        assert cache.known_report(ROOT, HEALTHY) is None

    asyncio.run(visit())


@pytest.mark.parametrize(
    ("subject", "scope", "is_restricted"), [("doctor", "configure", True), ("configuration", "operate", False)]
)
def test_the_peer_rpc_service_checks_permissions_itself(subject: str, scope: str, is_restricted: bool) -> None:
    user = AuthenticatedUser(user="anna", scope=scope, is_restricted=is_restricted)
    with pytest.raises(ConsoleRequestRefused):
        require_permission(user, NodeQuery(proof="", subject=subject))
