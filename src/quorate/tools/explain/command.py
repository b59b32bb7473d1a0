"""Read the cluster's state and build the answer of `quorate explain`, for the command, the console and the simulator."""

from __future__ import annotations

import json
from collections.abc import Sequence
from contextlib import closing

import msgspec
from lxml import etree

from quorate.core.scheduler import schedule
from quorate.core.scheduler.cluster import Cluster, Message, Requires, Resource
from quorate.core.scheduler.outcome import primitives
from quorate.diagnosis.doctor import holds_harmless_services, unreachable_notes
from quorate.model.dates.time import clamp_to_calendar
from quorate.model.dates.zones import LocalTime
from quorate.model.messages import protocol
from quorate.model.text.escaping import escape_one_line
from quorate.model.values import parse_digits
from quorate.model.words import in_words

from ..backends import is_offline, open_backend
from ..command_line.cib_text import parse_cib_root
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from . import causes, drbd, text, trials
from .promotion import Promotion, explain_promotion


def read_cib_from_file_or_cluster(call: Invocation, file: str | None) -> etree._Element:
    """Read the CIB from the file, or from the cluster if `file` is None. Raises CommandFailed with Pacemaker's exit
    code.
    """
    if file is not None:
        try:
            data = call.read_file(file)
        except OSError as error:
            raise CommandFailed(Exit.NOINPUT, f"{file}: {error.strerror or error}") from None
    else:
        with closing(open_backend(call)) as backend:
            live_cib = backend.query()
        if live_cib is None:
            raise CommandFailed(Exit.NOINPUT, "the cluster has no CIB")
        data = live_cib
    return parse_cib_root(data, file or "the CIB")


def query_status(call: Invocation, file: str | None) -> protocol.StatusReply | None:
    """Return the status from the manager (the node's main daemon), or None if the CIB comes from a file.

    The status includes the *wait reasons*: what the cluster is waiting for, such as the fencing of a lost node.
    """
    if file is not None or is_offline(call):
        return None
    with closing(open_backend(call)) as backend:
        return backend.status(cib=False)


def query_wait_reasons(call: Invocation, file: str | None) -> tuple[protocol.WaitReason, ...]:
    """Return what the running cluster is waiting for, or nothing for a file."""
    reply = query_status(call, file)
    return reply.wait_reasons if reply is not None else ()


def evaluation_time(call: Invocation, root: etree._Element, file: str | None) -> LocalTime:
    """Return the time to schedule for: a file's execution-date if it has one, else the current time."""
    execution_date, now = root.get("execution-date"), call.now()
    return (
        LocalTime(int(clamp_to_calendar(parse_digits(execution_date))), now.zone)
        if file is not None and execution_date is not None and execution_date.isdecimal()
        else now
    )


def format_explanation(
    root: etree._Element,
    now: int,
    name: str,
    node: str | None,
    as_json: bool,
    wait_reasons: tuple[protocol.WaitReason, ...] = (),
    inspect_drbd: drbd.InspectDrbd | None = None,
) -> str:
    """Return the complete output for one resource. Raises CommandFailed(NOSUCH) for an unknown resource or node.

    If the cluster reports that its scheduler fails, the scheduler is not run here either, because it would fail in the
    same way.
    """
    if any(wait.code == "scheduler" for wait in wait_reasons):
        if as_json:
            return json.dumps(_json_fields(name, [], [], [], wait_reasons), indent=2)
        return "\n".join([f"{name}: nothing can be planned for it", *(f"! {wait.text}" for wait in wait_reasons)])
    plan = schedule(root, now)
    cluster = plan.cluster
    rsc = _find_subject(cluster, name, node)
    explanations = [causes.explain_placement(plan, part) for part in primitives(rsc)]
    moves = trials.find_moves(plan, rsc, explanations, now, node)
    for explanation in explanations:
        if is_start_delayed_by_wait(cluster, explanation, wait_reasons):
            explanation.not_running.append(causes.ExplainedCause(kind="waiting", resource=explanation.resource))
    advice = [in_words(message) for message in drbd.ways_out(plan, rsc, inspect_drbd)]
    address_notes = [in_words(message) for message in unreachable_notes(cluster, rsc)]
    promotion = _limit_promotion_to_node(explain_promotion(plan, rsc), node)
    if as_json:
        fields = _json_fields(
            name, [_limit_to_node(part, node) for part in explanations], moves, plan.messages, wait_reasons
        )
        return json.dumps(
            fields
            | ({"promotion": msgspec.to_builtins(promotion)} if promotion else {})
            | ({"advice": [line.strip() for line in advice]} if advice else {})
            | ({"unreachable": address_notes} if address_notes else {}),
            indent=2,
        )
    lines = list(text.format_lines(name, explanations, moves, node, promotion))
    if advice:
        lines += ["", "What to do about DRBD:", *(f"  {line}" for line in advice)]
    lines += [f"! {note}" for note in (*address_notes, *(wait.text for wait in wait_reasons))]
    return "\n".join(map(escape_one_line, lines))


def _find_subject(cluster: Cluster, name: str, node: str | None) -> Resource:
    """Return the resource to explain. Raises CommandFailed(NOSUCH) if it or the node is unknown."""
    rsc = causes.find_resource_or_clone(cluster, name)
    if rsc is None:
        known_ids = ", ".join(sorted(top_level.id for top_level in cluster.resources)[:20]) or "none"
        raise CommandFailed(Exit.NOSUCH, f"there is no resource '{name}'; there are: {known_ids}")
    if node is not None and node not in cluster.node_by_name:
        raise CommandFailed(
            Exit.NOSUCH, f"there is no node '{node}'; there are: {', '.join(sorted(cluster.node_by_name))}"
        )
    return rsc


def _limit_to_node(explanation: causes.Explanation, node: str | None) -> causes.Explanation:
    """Return the explanation with the ratings of only this node and the chosen one. None keeps all."""
    ratings = [rating for rating in explanation.nodes if node in (None, rating.node) or rating.verdict == "chosen"]
    return msgspec.structs.replace(explanation, nodes=ratings)


def _limit_promotion_to_node(promotion: Promotion | None, node: str | None) -> Promotion | None:
    """Return the promotion with only the instances on this node and the chosen ones. None keeps all."""
    if promotion is None:
        return None
    ratings = [rating for rating in promotion.instances if node in (None, rating.node) or rating.verdict == "chosen"]
    return msgspec.structs.replace(promotion, instances=ratings)


def _json_fields(
    name: str,
    explanations: list[causes.Explanation],
    moves: list[trials.Trial],
    messages: Sequence[Message],
    wait_reasons: tuple[protocol.WaitReason, ...],
) -> dict[str, object]:
    return {
        "resource": name,
        "primitives": [msgspec.to_builtins(explanation) for explanation in explanations],
        "moves": msgspec.to_builtins(moves),
        "messages": [f"{message.level}: {message.text}" for message in messages],
        "waiting": msgspec.to_builtins(wait_reasons),
    }


def is_start_delayed_by_wait(
    cluster: Cluster, explanation: causes.Explanation, wait_reasons: tuple[protocol.WaitReason, ...]
) -> bool:
    """Return whether a planned start is held up because the cluster is waiting.

    The wait either blocks all resources, or concerns a lost node on which this resource may still run.
    """
    if explanation.node is None or explanation.node in explanation.running_on or explanation.not_running:
        return False
    rsc = cluster.resource_by_id.get(explanation.resource)
    if rsc is not None and rsc.is_harmless and rsc.requires is Requires.NOTHING:
        return any(map(holds_harmless_services, wait_reasons))
    relevant_nodes = {*explanation.running_on, *(cause.node for cause in explanation.prerequisites if cause.node)}
    return any(wait.blocks_all_starts or _lost_node(wait) in relevant_nodes for wait in wait_reasons)


def _lost_node(wait_reason: protocol.WaitReason) -> object:
    """Return the name of the node that a wait reason is about.

    Only the wait for a lost cluster node has `node`, and not from an earlier release. Otherwise the name is a field of
    the structured message, or the first word of the text if there is no such message.
    """
    return wait_reason.node or (
        wait_reason.text.partition(" ")[0]
        if wait_reason.localized_text is None
        else wait_reason.localized_text.fields.get("node")
    )
