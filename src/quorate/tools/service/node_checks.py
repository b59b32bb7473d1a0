"""Asks the nodes about a group that is not committed yet: where its members run, and whether each node could start it."""

from __future__ import annotations

from collections.abc import Collection, Mapping

import msgspec
from lxml import etree

from quorate.model.agents.programs import unit_name
from quorate.model.cib import Cib
from quorate.model.readiness import CouldStart, PrimitiveReport, decode_readiness
from quorate.model.sentences import Sentence, say
from quorate.model.service_files import is_within, list_parents
from quorate.model.words import in_words

from ..cluster.peer_requests import ask_peers
from ..commands.node_comparison import compare_nodes
from ..failure import CommandFailed, Exit
from ..shell.session import Session
from .changes import print_message, refusal
from .group import format_member, list_members

_PROBE_SECONDS = 60.0


class Whereabouts(msgspec.Struct, frozen=True, kw_only=True):
    """Where the members of a new group run."""

    node: str = ""  # the one node on which any were found
    running_ids: tuple[str, ...] = ()
    unknowns: dict[str, str] = {}  # why a node has not said what it runs

    @property
    def nodes_by_id(self) -> dict[str, tuple[str, ...]]:
        return dict.fromkeys(self.running_ids, (self.node,))


def locate_members(session: Session, cib: Cib, name: str) -> Whereabouts:
    """Ask all nodes which members they run. Raises CommandFailed if several run some, or if a mount is in the way."""
    members = {member.id: format_member(member) for member in list_members(cib, name)}
    reports, unknowns = _probe_nodes(session, _serialize_group(cib, name), members)
    for node, node_reports in reports.items():
        for fact in (fact for report in node_reports.values() for fact in report.facts):
            raise refusal(Exit.UNSAFE, say("service.other-mount", node=node, device=fact.value, directory=fact.name))
    ids_by_node = {
        node: ids
        for node, node_reports in reports.items()
        if (ids := tuple(id for id in members if node_reports[id].is_active))
    }
    if len(ids_by_node) > 1:
        places = tuple(
            say("service.place", names=tuple(members[id] for id in ids), node=node) for node, ids in ids_by_node.items()
        )
        raise refusal(Exit.UNSAFE, say("service.several-nodes", name=name, places=places))
    node, running_ids = next(iter(ids_by_node.items()), ("", ()))
    return Whereabouts(node=node, running_ids=running_ids, unknowns=unknowns)


def check_readiness(
    session: Session, cib: Cib, name: str, found: Whereabouts, *, is_forced: bool, supplied: Collection[str] = ()
) -> None:
    """Print what the nodes lack. Raises CommandFailed if a node could not start the group, or if that is unknown.

    `supplied` are the paths that the same command copies to all nodes.
    """
    unchecked, errors = [f"{node}: {reason}" for node, reason in found.unknowns.items()], 0
    status = session.backend.status(cib=False)
    if answering_nodes := tuple(node for node in status.nodes if node.name not in found.unknowns):
        status = msgspec.structs.replace(status, nodes=answering_nodes)
        result = compare_nodes(session.call.environ, status, cib, (name,), new_group=_serialize_group(cib, name))
        unchecked += result.unchecked
        problems = [problem for problem in result.problems if not _is_supplied(problem.localized_message, supplied)]
        for problem in problems:
            text = f"{problem.node}: {in_words(problem.localized_message)}"
            if problem.severity == "error":
                errors += session.error(text)
            else:
                session.warn_stderr(text)
        for note in result.notes:
            session.note(note)
        nodes = tuple(node for node in result.nodes if node in result.services[0].allowed_nodes)
        if nodes and not (problems or unchecked):
            print_message(session, say("service.ready", name=name, nodes=nodes))
    for text in unchecked:
        session.error(in_words(say("service.unchecked", what=text)))
    if errors and not is_forced:
        raise refusal(Exit.UNSAFE, say("service.not-ready", name=name))
    if unchecked and not is_forced:
        raise refusal(Exit.UNSAFE, say("service.readiness-unknown", name=name))


def _is_supplied(message: Sentence, paths: Collection[str]) -> bool:
    """Return whether a problem is a difference between the nodes that a copy of these paths removes."""
    subject = str(message.fields.get("path") or message.fields.get("name") or "")
    if message.code in ("drill.no-unit", "readiness.no-needed-unit"):
        return any(path.endswith(f"/systemd/system/{unit_name(subject)}") for path in paths)
    is_difference = "reference" in message.fields or message.code in ("drill.no-folder", "readiness.wrong-key")
    is_created = message.code == "drill.no-path" and subject in list_parents(paths)
    return is_created or (is_difference and any(is_within(subject, path) for path in paths))


def _probe_nodes(
    session: Session, group: bytes, ids: Collection[str]
) -> tuple[dict[str, Mapping[str, PrimitiveReport]], dict[str, str]]:
    """Return the reports of the nodes that have answered, and the reason for each other node."""
    nodes = session.backend.status(cib=False).nodes
    unknowns = {node.name: in_words(say("service.node-offline")) for node in nodes}
    online_nodes = tuple(node.name for node in nodes if node.has_manager and node.synced)
    request = CouldStart(services=(), salt=b"", new_group=group, is_probe_only=True)
    try:
        answers = ask_peers(session.call.environ, request, online_nodes, timeout_seconds=_PROBE_SECONDS).answers
    except CommandFailed as failure:
        return {}, unknowns | dict.fromkeys(online_nodes, failure.message)
    reports: dict[str, Mapping[str, PrimitiveReport]] = {}
    for node, answer in sorted(answers.items()):
        try:
            services = {} if answer.problem else decode_readiness(answer.data).services
        except msgspec.MsgspecError:
            services = {}
        if all(id in services for id in ids):
            reports[node] = services
            unknowns.pop(node, None)
        else:  # An earlier release ignores the group, and reports nothing.
            unknowns[node] = answer.problem or in_words(say("service.node-too-old"))
    return reports, unknowns


def _serialize_group(cib: Cib, name: str) -> bytes:
    group = cib.find_configured(name)
    assert group is not None
    return etree.tostring(group, with_tail=False)
