"""Lists what obstructs an import, on all nodes, before `switch` ends a keepalived.

Each node inspects itself (`inspection`). The scheduler then says where the addresses would be (`placement`).
"""

from __future__ import annotations

import time
from collections.abc import Callable

import msgspec

from quorate.base.local_time import local_now
from quorate.migration.steps import local_invocation
from quorate.model.cib import Cib
from quorate.model.cib.status import get_attribute
from quorate.model.encoding.untrusted import decode_msgpack
from quorate.model.messages.peer_requests import TIMEOUT_MS_MAX, InspectKeepalivedRequest, KeepalivedInspection
from quorate.model.settings import Settings
from quorate.model.words.english import format_list
from quorate.tools.changes.cluster import ask_nodes_with_retries
from quorate.tools.doctor.imported_scripts import imported_primitives
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.node.import_progress import command_of

from . import manage, placement

Probe = Callable[[Settings, Cib], list[str]]  # It describes the other machines that answer for an address.
_MARGIN_MS = 20_000  # What an inspection may take beyond its slowest check.
_PAUSE_SECONDS = 1.3  # This is no multiple of a usual interval, so that a trial does not meet keepalived's run twice.


def check_no_obstacles(settings: Settings, probe: Probe, *, force: bool) -> list[str]:
    """Ask all nodes, and return the warnings to print. Raises CommandFailed."""
    for is_last in (False, True):  # A check may fail once, and another node may be in the middle of its switch.
        inspections, problems = inspect_nodes(settings, manage.cluster_cib(settings))
        cib = manage.cluster_cib(settings)
        peers = (node.name for node in settings.nodes if node.name != settings.node)
        ended = [peer for peer in peers if get_attribute(cib, peer, manage.SWITCH_ATTRIBUTE) == manage.ENDED]
        found = _combine_findings(cib, inspections, problems, ended)
        found.obstacles.extend(probe(settings, cib))
        if not found.blockers and (force or not found.obstacles):
            return [f"warning: {text}" for text in (*found.obstacles, *found.warnings)]
        if problems or is_last:
            break
        time.sleep(_PAUSE_SECONDS)
    raise CommandFailed(next(iter(found.blockers.values()), Exit.UNSAFE), _format_refusal(found, ended))


def inspect_nodes(settings: Settings, cib: Cib) -> tuple[dict[str, KeepalivedInspection], dict[str, str]]:
    """Return the answers by node, and for each other node why it gave none."""
    nodes = tuple(node.name for node in settings.nodes)
    slowest_ms = max((resource.timeout_ms("start") for resource in imported_primitives(cib)), default=0)
    seconds = min(slowest_ms + _MARGIN_MS, TIMEOUT_MS_MAX) / 1000
    try:
        outcome = ask_nodes_with_retries(local_invocation(settings).environ, InspectKeepalivedRequest(), nodes, seconds)
    except CommandFailed as failure:
        return {}, dict.fromkeys(nodes, failure.message)
    inspections, problems = {}, {}
    for node in nodes:
        answer = outcome.answers.get(node)
        if answer is None or answer.problem:
            problems[node] = answer.problem if answer else "it gave no answer"
            continue
        try:
            inspections[node] = decode_msgpack(answer.data, KeepalivedInspection)
        except msgspec.MsgspecError as error:
            problems[node] = f"its answer is invalid: {error}"
    return inspections, problems


def _combine_findings(
    cib: Cib, inspections: dict[str, KeepalivedInspection], problems: dict[str, str], ended: list[str]
) -> KeepalivedInspection:
    """Combine what the nodes have found with what the scheduler would do. Each text names its node.

    The obstacles of a node whose keepalived has `ended` are only warnings, because its own `switch` has accepted them.
    """
    found, now = KeepalivedInspection(), local_now()
    for node, inspection in inspections.items():
        found.blockers.update({f"on {node}: {text}": code for text, code in inspection.blockers.items()})
        texts = found.warnings if node in ended else found.obstacles
        texts.extend(f"on {node}: {text}" for text in dict.fromkeys(inspection.obstacles))
        found.warnings.extend(f"on {node}: {text}" for text in dict.fromkeys(inspection.warnings))
    for node, problem in problems.items():
        texts = found.warnings if node in ended else found.obstacles
        texts.append(f"{node} could not be inspected ({problem}); check that this release of quorate runs there")
    if not problems:
        cib = placement.forecast_cib(cib, inspections, now)
        found.obstacles.extend(
            f"{move}; see to the checks and priorities, or let keepalived settle first"
            for move in placement.expected_moves(cib, now)
        )
        found.obstacles.extend(placement.stopped_clones(cib))
    return found


def _format_refusal(found: KeepalivedInspection, ended: list[str]) -> str:
    situation = "keepalived was not stopped on any node"
    if ended:
        situation = (
            f"keepalived was not touched here, but has ended on {format_list(ended)}, which cannot take over until you "
            f"go on, or run `{command_of('switch')} --undo` there"
        )
    lines = (
        "the import has found obstacles:",
        *(f"  {text} (--force does not help)" for text in found.blockers),
        *(f"  {text}" for text in found.obstacles),
        *(f"  note: {text}" for text in found.warnings),
        f"{situation}. Correct that and run this again{'' if found.blockers else ', or accept it with --force'}.",
    )
    return "\n".join(lines)
