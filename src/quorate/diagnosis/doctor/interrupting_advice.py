"""Keeps the doctor from recommending a command that would interrupt a healthy service without saying so.

After a failover or a move, a command that only tidies up can send a service back to its former node, or demote a
primary. Each such command is predicted. If default stickiness prevents the interruption, setting it is recommended
first. Otherwise the command leaves the lines to type, and the remedy says what it would interrupt.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from lxml import etree
from msgspec.structs import replace

from quorate.core.scheduler import unpack
from quorate.diagnosis.prediction import CibChanges, LiveState, NodeFails, Prediction, predict
from quorate.diagnosis.prediction.injection import override_attribute
from quorate.diagnosis.prediction.text import format_primaries
from quorate.model.cib import Cib, status
from quorate.model.cib.document import detach
from quorate.model.cib.resolved import Resolver
from quorate.model.fencing.configuration import service_state
from quorate.model.sentences import LocalizedText, say

from .facts import DoctorFacts
from .findings import Finding
from .services import STICKINESS, STICKINESS_COMMAND

PREDICTIONS_MAX = 12  # Commands beyond this number are marked as not predicted, because each runs the scheduler.
_CLEAR, _CLEANUP, _FENCE = "crm resource clear ", "crm resource cleanup ", "stonith_admin --reboot "
_ONLINE, _READY = "crm node online ", "crm node ready "
_TIDYING_COMMANDS = (_CLEAR, _CLEANUP, _ONLINE, _READY)
# The findings about a cluster that serves. Where a service is down or in danger, its remedy comes first.
_GUARDED_CODES = ("move-left", "no-other-node", "failure-left")


def with_safe_advice(findings: Iterable[Finding], facts: DoctorFacts) -> Iterator[Finding]:
    """Yield the findings, with each command that would interrupt a service made harmless or explained."""
    state = facts.live_state
    if state is None or state.status is None or facts.is_planned:
        yield from findings
        return
    predicted_count = 0
    for finding in findings:
        lines: list[str] = []
        remedy = finding.remedy
        for line in finding.remedy_lines:
            if not line.startswith((*_TIDYING_COMMANDS, _FENCE) if finding.code in _GUARDED_CODES else _FENCE):
                lines.append(line)
                continue
            predicted_count += 1
            safe_lines, warning = (
                _checked_advice(state, line)
                if predicted_count <= PREDICTIONS_MAX
                else ((), say("prediction.advice-unchecked", command=line))
            )
            lines += safe_lines
            remedy = say("prediction.and-also", first=remedy, second=warning) if warning else remedy
        yield replace(finding, remedy=remedy, remedy_lines=tuple(dict.fromkeys(lines)))


def _checked_advice(state: LiveState, command: str) -> tuple[tuple[str, ...], LocalizedText]:
    """Return the lines to recommend in place of a command, and a warning if there are none."""
    name = command.split()[-1]
    if command.startswith(_FENCE):
        prediction = predict(state, NodeFails(node=name, requester=state.status.node if state.status else ""))
        if prediction.primaries:
            return (), say("prediction.advice-has-primary", primary=format_primaries(prediction)[0], command=command)
    else:
        cib = state.cib.copy()
        if command.startswith((_ONLINE, _READY)):
            _resume_nodes(cib, command, state.now)
        else:
            (_clear_moves if command.startswith(_CLEAR) else _clear_failures)(cib, name)
        prediction = predict(state, CibChanges(cib=cib))
        if prediction.interrupted and _add_stickiness(cib) and not predict(state, CibChanges(cib=cib)).interrupted:
            return (STICKINESS_COMMAND, command), ""
    if not prediction.interrupted:
        return (command,), ""
    return (), say("prediction.advice-interrupts", names=_interrupted_resources(prediction), command=command)


def _interrupted_resources(prediction: Prediction) -> tuple[str, ...]:
    return tuple(dict.fromkeys(service.resource for service in prediction.interrupted))


def _resume_nodes(cib: Cib, command: str, now: int) -> None:
    """End the standby or the maintenance of the nodes that the command names."""
    prefix, attribute = (_ONLINE, "standby") if command.startswith(_ONLINE) else (_READY, "maintenance")
    nodes = unpack(cib.root, now).node_by_name
    for name in command.removeprefix(prefix).split():
        override_attribute(cib, nodes[name], attribute, "off")
    cib.invalidate_caches()


def _clear_moves(cib: Cib, resource: str) -> None:
    for location in cib.configuration.findall("constraints/rsc_location"):
        id = location.get("id", "")
        if id == f"cli-prefer-{resource}" or id.startswith(f"cli-ban-{resource}-on-"):
            detach(location)


def _clear_failures(cib: Cib, resource: str) -> None:
    """Remove the fail counts and failed operations of a resource's primitives, as a cleanup and its probes do."""
    element = cib.find_id(resource)
    names = {primitive.get("id") for primitive in element.iter("primitive")} if element is not None else set()
    for node in status.node_names(cib):
        for attribute in status.transient_attributes(cib, node):
            if attribute.startswith("fail-count-") and attribute[len("fail-count-") :].partition("#")[0] in names:
                status.set_attribute(cib, node, attribute, None)
    for history in cib.status.findall("node_state/lrm/lrm_resources/lrm_resource"):
        failures = [record for record in history if record.get("id", "").endswith("_last_failure_0")]
        if failures and history.get("id", "").partition(":")[0] in names:
            for part in failures if service_state(history) else [history]:
                detach(part)


def _add_stickiness(cib: Cib) -> bool:
    """Add the default stickiness that the doctor recommends. Return False if the operator has chosen one."""
    if "resource-stickiness" in Resolver(cib.root).defaults("rsc_defaults").names():
        return False
    defaults = cib.configuration.find("rsc_defaults")
    if defaults is None:
        defaults = etree.SubElement(cib.configuration, "rsc_defaults")
    pairs = etree.SubElement(defaults, "meta_attributes", id="advised-defaults")
    etree.SubElement(pairs, "nvpair", id="advised-stickiness", name="resource-stickiness", value=str(STICKINESS))
    return True
