"""Status replies with an incident record, a configuration with rules, and a failover verdict."""

from __future__ import annotations

from msgspec.structs import replace

from quorate.console.reading.snapshot import build_snapshot, parse_cib
from quorate.core.incidents.availability import TrackedInterruption
from quorate.core.incidents.bounds import fit_facts, fold_gaps
from quorate.diagnosis.doctor.verdict_summary import digest_state
from quorate.model.dates.zones import UTC, LocalTime
from quorate.model.ids import SECOND
from quorate.model.incidents import Fact, FactKind, Incident, IncidentCause, Interruption
from quorate.model.messages.protocol import StatusReply
from quorate.model.state.failover_verdict import StoredServiceVerdict, StoredVerdict
from tests.incident_samples import action
from tests.unit.console.readings_helpers import AT, node, reply

from .outages import ERROR, OUTAGES

NOW = AT + 60
INCIDENT_PATH = "/incidents/abcdef00"


def failure(at: int, operation: str, node_name: str, reason: str = ERROR) -> Fact:
    interval_ns = 10 * SECOND if operation == "monitor" else 0
    return action(
        at, FactKind.ACTION_FAILED, operation, node_name, "server", reason_text=reason, interval_ns=interval_ns
    )


def gap(since: int, until: int | None) -> Interruption:
    until_ns = None if until is None else until * SECOND
    return Interruption(
        resource="server", service="web", since=since * SECOND, detected_at=since * SECOND, until=until_ns
    )


def incident_of(facts: list[Fact], gaps: list[Interruption], ended_at: int | None = None) -> Incident:
    """Return an incident within the bounds of the record."""
    kept_facts = fit_facts(facts)
    return Incident(
        id="abcdef00",
        cause=IncidentCause.SERVICE_FAILED,
        facts=kept_facts,
        omitted_facts=len(facts) - len(kept_facts),
        started_at=facts[0].at,
        ended_at=None if ended_at is None else ended_at * SECOND,
        interruptions=tuple(kept.interruption for kept in fold_gaps(map(TrackedInterruption, gaps))),
    )


def crash_loop(ended_at: int | None = None) -> Incident:
    """Return 100 crashes in ten minutes. The service has just been started again."""
    times = range(NOW - 600, NOW, 6)
    facts = [
        fact
        for at in times
        for fact in (failure(at, "monitor", "n1"), action(at + 5, FactKind.ACTION_COMPLETED, "start", "n1", "server"))
    ]
    return incident_of(facts, [gap(at, at + 5) for at in times], ended_at)


def with_verdict(status: StatusReply, *services: StoredServiceVerdict) -> StatusReply:
    """Return the reply with a current verdict that is five minutes old."""
    snapshot = build_snapshot(status, LocalTime(NOW, UTC))
    digest = digest_state(parse_cib(status), snapshot.now, status, snapshot.health)
    verdict = StoredVerdict(
        checked_at=NOW - 300, stored_at=NOW - 300, state_digest=digest, services=services, is_tested=True
    )
    return replace(status, failover_verdict=verdict)


def with_constraints(constraints: str) -> StatusReply:
    status = reply(node(1), node(2), resources=_RESOURCES, cluster="shop")
    assert status.cib is not None
    return replace(
        status, cib=status.cib.replace(b"<constraints/>", f"<constraints>{constraints}</constraints>".encode())
    )


_RESOURCES = """<group id="web"><primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2">
<instance_attributes id="vip-i"><nvpair id="vip-ip" name="ip" value="10.0.0.100"/></instance_attributes></primitive>
<primitive id="server" class="systemd" type="nginx"/></group>
<clone id="database"><meta_attributes id="m"><nvpair id="m-1" name="promotable" value="true"/></meta_attributes>
<primitive id="pg" class="ocf" provider="heartbeat" type="pgsql"/></clone>
<primitive id="power" class="stonith" type="fence_sim"><instance_attributes id="power-i">
<nvpair id="power-p" name="password" value="s3cret"/></instance_attributes></primitive>"""
CONFIGURED = with_constraints(
    """<rsc_location id="prefer-n1" rsc="web" node="n1" score="100"/>
<rsc_colocation id="web-with-database" rsc="web" with-rsc="database" with-rsc-role="Promoted" score="INFINITY"/>
<rsc_order id="database-first" first="database" first-action="promote" then="web" then-action="start"/>
<rsc_location id="until-june" rsc="web"><rule id="r" score="-INFINITY">
<date_expression id="d" operation="lt" end="2030-06-01"/></rule></rsc_location>"""
)
CRASH_LOOP = replace(OUTAGES["crash-loop"], incidents=(crash_loop(),))
STILL_DOWN = replace(
    OUTAGES["failed-start"],
    incidents=(
        incident_of(
            [
                failure(AT - 5, "monitor", "n1", "not running"),
                failure(AT, "start", "n1"),
                failure(AT + 1, "start", "n2"),
            ],
            [gap(AT - 5, None)],
        ),
    ),
)
