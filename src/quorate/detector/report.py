"""Formats the findings of the split-brain detector (`quorate detect`) as text, as JSON, as a monitoring plugin's status
line, or as Prometheus metrics.

A `ClusterObservation` holds the raw results of one round of probes, and a `DetectorFinding` is one finding that was
derived from them.
"""

from __future__ import annotations

import json
import math
from collections.abc import Sequence

from prometheus_client import Metric

from quorate.detector.core import (
    ClusterObservation,
    DetectorFinding,
    PluginState,
    ProbeAnswer,
    address_holders,
    worst_state,
)
from quorate.host.metrics_text import format_families
from quorate.model.text.escaping import escape_one_line
from quorate.model.words import in_words

STATE_LABELS = {
    PluginState.OK: "all well",
    PluginState.WARNING: "warning",
    PluginState.SPLIT_BRAIN: "SPLIT BRAIN",
    PluginState.UNKNOWN: "not everything could be seen",
}
_PLUGIN_LABELS = {
    PluginState.OK: "OK",
    PluginState.WARNING: "WARNING",
    PluginState.SPLIT_BRAIN: "CRITICAL",
    PluginState.UNKNOWN: "UNKNOWN",
}
_METRIC_VALUES = {ProbeAnswer.YES: 1, ProbeAnswer.NO: 0, ProbeAnswer.UNKNOWN: math.nan}
_PLUGIN_FINDINGS_MAX = 3


def format_text(findings: Sequence[DetectorFinding], observation: ClusterObservation) -> str:
    """Format the findings, the addresses and the nodes as text for people."""
    lines = [STATE_LABELS[worst_state(findings)]]
    for finding in findings:
        remedy = f"; {in_words(finding.remedy)}" if finding.remedy else ""
        lines.append(f"{_PLUGIN_LABELS[finding.state].lower()} {finding.code}: {in_words(finding.problem)}{remedy}")
    for address in observation.addresses:
        holder_names = ", ".join(address_holders(address, observation.nodes)) or (
            "nobody" if address.was_probed and not address.macs else "unknown"
        )
        mac_note = f" (answered by {', '.join(sorted(address.macs))})" if address.macs else ""
        lines.append(f"address {address.address}: {holder_names}{mac_note}")
    for node in observation.nodes:
        services = "".join(f", {name} {truth.value}" for name, truth in node.services.items())
        lines.append(f"node {node.name} ({node.role.value}): alive {node.alive.value}{services}")
    return "\n".join(map(escape_one_line, lines))


def format_json(findings: Sequence[DetectorFinding], observation: ClusterObservation) -> str:
    state = worst_state(findings)
    document = {
        "state": state.name.lower().replace("_", "-"),
        "exit_code": int(state),
        "findings": [
            {
                "state": finding.state.name.lower().replace("_", "-"),
                "code": finding.code,
                "subject": finding.subject,
                "nodes": list(finding.nodes),
                "text": in_words(finding.problem),
                "remedy": in_words(finding.remedy),
            }
            for finding in findings
        ],
        "addresses": [
            {
                "address": address.address,
                "holders": list(address_holders(address, observation.nodes)),
                "macs": sorted(address.macs),
                "asked": address.was_probed,
            }
            for address in observation.addresses
        ],
        "nodes": [
            {
                "name": node.name,
                "role": node.role.value,
                "alive": node.alive.value,
                "services": {name: truth.value for name, truth in node.services.items()},
                "dc": node.dc,
                "locks": {name: truth.value for name, truth in node.locks.items()},
            }
            for node in observation.nodes
        ],
    }
    return json.dumps(document, separators=(",", ":"))


def format_plugin_line(findings: Sequence[DetectorFinding], observation: ClusterObservation) -> str:
    """Format one status line with performance data, as monitoring plugins print it."""
    state = worst_state(findings)
    descriptions = [f"{finding.code}: {in_words(finding.problem)}" for finding in findings if finding.state == state][
        :_PLUGIN_FINDINGS_MAX
    ]
    summary = "; ".join(descriptions).replace("|", "/") or STATE_LABELS[state]
    alive_count = sum(node.alive is ProbeAnswer.YES for node in observation.nodes)
    return escape_one_line(
        f"DETECT {_PLUGIN_LABELS[state]} - {summary} | nodes_alive={alive_count};;;0;{len(observation.nodes)} "
        f"split_brains={_count_findings(findings, PluginState.SPLIT_BRAIN)};;1;0; "
        f"warnings={_count_findings(findings, PluginState.WARNING)};1;;0;"
    )


def format_metrics(findings: Sequence[DetectorFinding], observation: ClusterObservation, wall_s: int) -> bytes:
    """Format the findings as metrics in Prometheus' text format."""
    families: list[Metric] = []

    def add_metric(name: str, help_text: str, samples: Sequence[tuple[dict[str, str], float]]) -> None:
        family = Metric(f"quorate_detect_{name}", help_text, "gauge")
        for labels, value in samples:
            family.add_sample(family.name, labels, value)
        families.append(family)

    add_metric("state", "0 all well, 1 warning, 2 split brain, 3 unknown.", [({}, int(worst_state(findings)))])
    add_metric("look_timestamp_seconds", "When the last round of probes ran.", [({}, wall_s)])
    add_metric(
        "split_brain",
        "Findings that are a split brain.",
        [({}, _count_findings(findings, PluginState.SPLIT_BRAIN))],
    )
    add_metric(
        "finding",
        "1 for each finding.",
        [
            ({"code": finding.code, "subject": finding.subject, "nodes": " ".join(finding.nodes)}, 1)
            for finding in _distinct_findings(findings)
        ],
    )
    add_metric(
        "node_alive",
        "Whether the node answers.",
        [({"node": node.name}, _METRIC_VALUES[node.alive]) for node in observation.nodes],
    )
    add_metric(
        "service_up",
        "Whether the service answers.",
        [
            ({"node": node.name, "service": service_name}, _METRIC_VALUES[truth])
            for node in observation.nodes
            for service_name, truth in node.services.items()
        ],
    )
    add_metric(
        "address_held",
        "Whether the node holds the address.",
        [
            (
                {"address": address.address, "node": node.name},
                node.name in address_holders(address, observation.nodes),
            )
            for address in observation.addresses
            for node in observation.nodes
        ],
    )
    add_metric(
        "address_cards",
        "How many NICs answer for the address.",
        [({"address": address.address}, len(address.macs)) for address in observation.addresses if address.was_probed],
    )
    return format_families(families)


def _distinct_findings(findings: Sequence[DetectorFinding]) -> list[DetectorFinding]:
    return list({finding.key: finding for finding in findings}.values())


def _count_findings(findings: Sequence[DetectorFinding], state: PluginState) -> int:
    return sum(finding.state == state for finding in findings)
