"""The one list of what obstructs an import, on all nodes. Both `switch` and `manage` refuse by it.

Each node inspects itself (`inspection`). The scheduler then says where the addresses would be (`placement`).
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping

import msgspec

from quorate.migration.steps import local_invocation
from quorate.model.cib import Cib
from quorate.model.encoding.untrusted import decode_msgpack
from quorate.model.messages.peer_requests import TIMEOUT_MS_MAX, InspectKeepalivedRequest, KeepalivedInspection
from quorate.model.settings import Settings
from quorate.tools.changes.cluster import ask_nodes_with_retries
from quorate.tools.doctor.imported_scripts import imported_primitives
from quorate.tools.failure import CommandFailed, Exit

from . import placement

_MARGIN_MS = 20_000  # What an inspection may take beyond its slowest check.
_PAUSE_SECONDS = 1.3  # This is no multiple of a usual interval, so that a trial does not meet keepalived's run twice.


class Findings(msgspec.Struct, frozen=True, kw_only=True):
    """What was found on all nodes. Each text names its node."""

    blockers: list[str]
    obstacles: list[str]
    warnings: list[str]


def check_no_obstacles(
    settings: Settings, load_cib: Callable[[Settings], Cib], situation: str, *, is_forecast: bool, force: bool
) -> list[str]:
    """Ask all nodes, and return the warnings to print. Raises CommandFailed, whose advice begins with `situation`.

    In a forecast the cluster's checks do not run yet, so the nodes' answers stand in for their results.
    """
    for is_last in (False, True):  # A check may fail once, and another node may be in the middle of its switch.
        inspections, problems = inspect_nodes(settings, load_cib(settings))
        found = collect_findings(load_cib(settings), inspections, problems, is_forecast=is_forecast)
        if not found.blockers and (force or not found.obstacles):
            return [f"warning: {text}" for text in (*found.obstacles, *found.warnings)]
        if problems or is_last:
            break
        time.sleep(_PAUSE_SECONDS)
    texts = (
        *(f"{text} (--force does not help)" for text in found.blockers),
        *found.obstacles,
        *(f"note: {text}" for text in found.warnings),
    )
    advice = f"{situation} Correct that and run this again"
    if not found.blockers:
        advice += ", or accept it with --force" + (", here and in the later steps" if is_forecast else "")
    lines = ["the import has found obstacles:", *(f"  {text}" for text in texts), f"{advice}."]
    raise CommandFailed(Exit.UNSAFE, "\n".join(lines))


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


def collect_findings(
    cib: Cib, inspections: Mapping[str, KeepalivedInspection], problems: Mapping[str, str], *, is_forecast: bool
) -> Findings:
    """Combine what the nodes have found with what the scheduler would do."""
    found, now = Findings(blockers=[], obstacles=[], warnings=[]), int(time.time())
    for node, inspection in inspections.items():
        found.blockers.extend(f"on {node}: {text}" for text in dict.fromkeys(inspection.blockers))
        found.obstacles.extend(f"on {node}: {text}" for text in dict.fromkeys(inspection.obstacles))
        found.warnings.extend(f"on {node}: {text}" for text in dict.fromkeys(inspection.warnings))
    found.obstacles.extend(
        f"{node} could not be inspected ({problem}); check that this release of quorate runs there"
        for node, problem in problems.items()
    )
    if is_forecast and problems:
        return found
    if is_forecast:
        cib = placement.forecast_cib(cib, inspections, now)
    found.obstacles.extend(
        f"{move}; see to the checks and priorities, or let keepalived settle first" if is_forecast else move
        for move in placement.expected_moves(cib, now)
    )
    found.obstacles.extend(placement.stopped_clones(cib))
    found.warnings.extend(placement.failed_checks(cib, inspections))
    return found
