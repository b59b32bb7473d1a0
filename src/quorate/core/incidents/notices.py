"""Words an incident for the log and for alerts."""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.model.ids import SECOND
from quorate.model.incident_text.losses import describe_briefly
from quorate.model.incident_text.steps import format_reason
from quorate.model.incidents import Fact, FactKind, Incident
from quorate.model.words import in_words

NAMES_MAX = 5
_CAUSES = {
    FactKind.ACTION_FAILED: "{fact.operation} of {fact.resource} failed on {fact.node}: {fact.reason_text}",
    FactKind.MONITOR_RESULT: "{fact.resource} was down on {fact.node}, and was restarted outside the cluster",
    FactKind.MULTIPLE_ACTIVE: "{fact.resource} was found running on {fact.reason_text}",
    FactKind.WAIT_EXPIRED: "{fact.node} was lost",
    FactKind.NODE_REJOINED: "{fact.node} rejoined",
    FactKind.FENCING_REQUESTED: "fencing of {fact.node} was requested: {fact.reason_text}",
    FactKind.FENCED: "{fact.node} was fenced",
    FactKind.CONFIRMED_OFF: "{fact.node} was confirmed to be off",
    FactKind.SHUTDOWN_REQUESTED: "{fact.node} was shut down",
    FactKind.ATTRIBUTE: "the attribute {fact.reason_text}",
    FactKind.QUORUM_LOST: "the partition lost quorum",
    FactKind.CLUSTER_RESTARTED: "all nodes went down without a shutdown",
}


def format_cause(incident: Incident) -> str:
    facts = filter(None, (incident.change, incident.cause_fact, incident.first_failure))
    return ", then ".join(dict.fromkeys(_format_fact(fact, incident) for fact in facts))


def _format_fact(fact: Fact, incident: Incident) -> str:
    if fact.kind is FactKind.COMMAND:
        return f"{fact.actor} changed the configuration ({'; '.join(fact.changes) or fact.reason_text})"
    if fact.kind is FactKind.NODE_LOST:
        return f"quorate exited on {fact.node}" if fact.is_alive else in_words(describe_briefly(fact, incident))
    if fact.kind is FactKind.CLUSTER_RESTARTED and fact.reason:
        return format_reason(fact)
    return _CAUSES.get(fact.kind, "the cluster ran {fact.operation} of {fact.resource} on {fact.node}").format(
        fact=fact
    )


def report_opened(incident: Incident) -> fx.Report:
    return fx.Report(
        severity="warning", code="incident-opened", fields={"incident": incident.id, "cause": format_cause(incident)}
    )


def report_closed(incident: Incident) -> fx.Report:
    fields = {"incident": incident.id}
    if names := list(dict.fromkeys(gap.service or gap.resource for gap in incident.interruptions)):
        fields["services"] = ", ".join(names[:NAMES_MAX]) + (", ..." if len(names) > NAMES_MAX else "")
        fields["downtime"] = " to ".join(dict.fromkeys(f"{ns / SECOND:.1f}" for ns in incident.downtime_ns(0)))
    return fx.Report(severity="notice", code="incident-closed", fields=fields)


def list_alert_fields(incident: Incident, now: int) -> dict[str, str]:
    """Return the variables that an alert agent gets, without their prefix `QUORATE_alert_`."""
    return {
        "incident": incident.id,
        "incident_cause": format_cause(incident),
        "downtime_s": f"{incident.downtime_ns(now)[1] / SECOND:.1f}",
    }
