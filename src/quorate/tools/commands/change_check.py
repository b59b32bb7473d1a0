"""Finds the mistakes in a configuration change that would stop a service or lose data, for every tool that commits one.

Only what the change introduces counts, so an earlier mistake blocks nothing. New parameters of a running resource are
validated by its agent, on the node where it runs. docs/decisions/0785-mistakes-are-caught-at-the-commit.md says why.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

import msgspec

from quorate.base.locations import config_file
from quorate.core.scheduler import unpack
from quorate.diagnosis.doctor import foreign_addresses, malformed_addresses, node_address_findings
from quorate.diagnosis.prediction import CibChanges, LiveState, predict_with_transitions
from quorate.model.addresses.parameters import AddressParameterError, parse_address_parameters
from quorate.model.addresses.reports import ADDRESS_AGENT
from quorate.model.cib import Cib
from quorate.model.cib.resolved import ResolvedResource, Resolver
from quorate.model.graph import Action, ActionKind, Graph
from quorate.model.readiness import VALIDATION_SECONDS, AgentVerdict, CouldStart, ParameterProposal, decode_readiness
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.settings import Settings, SettingsError
from quorate.model.words import in_words

from ..backends import Backend, is_offline
from ..cluster.peer_requests import ask_peers
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from ..node.node_files import read_settings
from . import questions
from .boot_check import SHARED_MOUNT_CODE, warn_of_released_units
from .data_risks import find_new_data_risks
from .drbd_check import UNSAFE_CODE, find_drbd_problems, list_node_names
from .failover_check import LOOP_CODES, find_lost_failovers
from .unsafe_settings import find_unsafe_settings

_ANSWER_SECONDS = VALIDATION_SECONDS + 5
_CLONE_OPTIONS = ("notify", "globally-unique", "clone-max", "clone-node-max", "promoted-max", "promoted-node-max")
_APPLYING_OPERATIONS = ("start", "reload", "reload-agent")


class Objection(msgspec.Struct, frozen=True):
    """A mistake in a change, or the reason why a part of it was not checked."""

    message: Sentence
    is_refusal: bool  # The change needs `--force`.

    @property
    def resource(self) -> str:
        return str(self.message.fields["resource"])


def check_change(call: Invocation, current: Cib, target: Cib, *, is_forced: bool) -> list[Objection]:
    """Return the objections to a command's change. A forced change waits for no agent.

    A file or a shadow CIB stops no service, so its mistakes are only warnings. An agent's rejection may be due to the
    sandbox, so a person is asked, and a script is only warned.
    """
    now, is_real = call.now(), call.manager_transport is None and not call.environ.get("CIB_file")
    is_live = is_real and not is_offline(call)
    proposals = find_proposals(current, target, now) if is_live and call.may_run_agents and not is_forced else ()
    verdicts = ask_agents(call.environ, proposals)
    settings = _readable_settings(call) if is_real else None
    # Earlier releases refused whenever the command led its process group at a terminal, as with `ssh -t`.
    has_terminal_input = call.stdin_is_tty and call.out_is_tty and os.getpgrp() == os.getpid()
    is_typed = questions.is_typed(call)
    objections = find_objections(
        current, target, now, settings, verdicts, is_at_terminal=is_typed or has_terminal_input
    )
    refusals = [objection.message for objection in objections if objection.is_refusal]
    if is_typed and {refusal.code for refusal in refusals} == {"commit.rejected"}:
        problem = "\n".join(map(in_words, refusals))
        if questions.ask_to_go_on(problem, goes_on_in_silence=questions.may_be_script() and not has_terminal_input):
            objections = [objection for objection in objections if not objection.is_refusal]
    if is_live:
        nodes = list_node_names(target)
        objections += (
            Objection(concern, concern.code == UNSAFE_CODE) for concern in find_drbd_problems(current, target, nodes)
        )
        objections += (Objection(concern, True) for concern in find_unsafe_settings(current, target, settings))
        objections += (Objection(concern, True) for concern in find_new_data_risks(current, target))
        releases = warn_of_released_units(call.environ, current, target, now)
        objections += (Objection(concern, concern.code == SHARED_MOUNT_CODE) for concern in releases)
    return [Objection(objection.message, objection.is_refusal and is_live) for objection in objections]


def check_failover(call: Invocation, backend: Backend, current: Cib, target: Cib) -> list[Objection]:
    """Return the objections to what a command's change means for a failover. In a file, they are only warnings."""
    is_live = backend.live and call.manager_transport is None
    try:
        status = backend.status(cib=False) if is_live else None
    except CommandFailed as failure:
        if failure.code != Exit.INSUFFICIENT_PRIV:
            raise
        status = None
    state = LiveState(
        cib=current, now=call.now(), status=status, settings=_readable_settings(call) if is_live else None
    )
    objections = find_failover_objections(state, target)
    return [Objection(objection.message, objection.is_refusal and is_live) for objection in objections]


def find_failover_objections(current: LiveState, target: Cib) -> list[Objection]:
    """A loop is refused. A service may be tied to one node on purpose, so that is only a warning."""
    return [Objection(message, message.code in LOOP_CODES) for message in find_lost_failovers(current, target)]


def find_proposals(current: Cib, target: Cib, now: int) -> tuple[ParameterProposal, ...]:
    """Return the changed parameters of each OCF resource that runs on a cluster node and keeps its agent."""
    old_resources = {resource.id: resource for resource in Resolver(current.root, now).primitives()}
    candidates = {
        new.id: (old, new)
        for new in Resolver(target.root, now).primitives()
        if (old := old_resources.get(new.id)) is not None
        and old.agent == new.agent != ADDRESS_AGENT  # That agent's parameters are checked without running it.
        and new.agent_class == "ocf"
        and not new.is_remote_connection
        and _clone_options(old) == _clone_options(new)  # The agent would be asked with the old ones.
        and (old.has_parameter_rules or new.has_parameter_rules or old.parameters() != new.parameters())
    }
    proposals: dict[str, ParameterProposal] = {}
    for rsc in unpack(current.copy().root, now).all_resources if candidates else ():
        name = rsc.id.partition(":")[0]
        for node in rsc.running_on if name in candidates and not rsc.failed else ():
            if node.online and not node.unclean and not node.is_remote_or_guest:
                if changes := _changed_parameters(*candidates[name], node.name):
                    proposals.setdefault(name, ParameterProposal(resource=name, node=node.name, changes=changes))
    return tuple(proposals.values())


def ask_agents(environ: Mapping[str, str], proposals: Sequence[ParameterProposal]) -> tuple[AgentVerdict, ...]:
    """Return a verdict for each proposal. If a node gives none in time, the verdict says why."""
    if not proposals:
        return ()
    request = CouldStart(services=(), salt=b"", proposals=tuple(proposals))
    nodes = tuple(dict.fromkeys(proposal.node for proposal in proposals))
    try:
        answers = ask_peers(environ, request, nodes, timeout_seconds=_ANSWER_SECONDS, margin_seconds=2).answers
        verdicts = {
            verdict.resource: verdict
            for answer in answers.values()
            if not answer.problem
            for verdict in decode_readiness(answer.data).verdicts
        }
    except CommandFailed as failure:
        reason = say("commit.needs-root") if failure.code == Exit.INSUFFICIENT_PRIV else failure.message
        return tuple(proposal.unchecked(reason) for proposal in proposals)
    except msgspec.MsgspecError as error:
        return tuple(proposal.unchecked(str(error)) for proposal in proposals)
    problems: dict[str, LocalizedText] = {
        node: answer.localized_problem or answer.problem for node, answer in answers.items()
    }
    return tuple(
        verdicts.get(proposal.resource)
        or proposal.unchecked(problems.get(proposal.node) or say("commit.older-release"))
        for proposal in proposals
    )


def find_objections(
    current: Cib,
    target: Cib,
    now: int,
    settings: Settings | None,
    verdicts: Sequence[AgentVerdict],
    *,
    is_at_terminal: bool = False,
) -> list[Objection]:
    """Return the objections to a change, given the agents' verdicts. The nodes' addresses come from `settings`."""
    mistakes = list(_address_mistakes(target, settings, now))
    known_mistakes = list(_address_mistakes(current, settings, now)) if mistakes else []
    # The agent names only its first problem, and two must be correctable one after the other.
    invalid_ids = {known.fields["resource"] for known in known_mistakes if known.code == "commit.invalid"}
    objections = [
        Objection(mistake, True)
        for mistake in mistakes
        if mistake not in known_mistakes
        and not (mistake.code == "commit.invalid" and mistake.fields["resource"] in invalid_ids)
    ]
    if conflicts := list(foreign_addresses(target, settings, now)):
        known_conflicts = list(foreign_addresses(current, settings, now))
        objections += [Objection(conflict, False) for conflict in conflicts if conflict not in known_conflicts]
    refused_ids = {objection.resource for objection in objections if objection.is_refusal}
    graph = None
    for verdict in verdicts:
        resource, node = verdict.resource, verdict.node
        if resource in refused_ids:
            continue
        if verdict.rejection:
            graph = (
                graph or predict_with_transitions(LiveState(cib=current, now=now), CibChanges(cib=target))[1][0].graph
            )
            is_applied = _applies_as_validated(graph, verdict)
            code = "commit.rejected" if is_applied else "commit.rejected-now"
            objections.append(
                Objection(say(code, resource=resource, node=node, why=verdict.rejection), is_applied and is_at_terminal)
            )
        elif verdict.not_checked:
            message = say("commit.not-validated", resource=resource, node=node, why=verdict.not_checked)
            objections.append(Objection(message, False))
    return objections


def _readable_settings(call: Invocation) -> Settings | None:
    try:
        return read_settings(Path(config_file(call.environ)))
    except SettingsError:  # This is no cluster node, or the user may not read the file. The doctor still compares.
        return None


def _clone_options(resource: ResolvedResource) -> tuple[object, ...]:
    clone = resource.lineage[-1]
    return (clone.is_promotable, *map(clone.meta.get, _CLONE_OPTIONS)) if clone.xml.tag in ("clone", "master") else ()


def _changed_parameters(old: ResolvedResource, new: ResolvedResource, node: str) -> dict[str, str | None]:
    before, after = old.parameters(node), new.parameters(node)
    return {name: after.get(name) for name in (*before, *after) if before.get(name) != after.get(name)}


def _address_mistakes(cib: Cib, settings: Settings | None, now: int) -> Iterator[Sentence]:
    if settings is not None:
        for finding in node_address_findings(cib, settings, now):
            assert isinstance(finding.problem, Sentence)
            yield finding.problem
    for resource_id, name, text in malformed_addresses(cib, now):
        code = "commit.address-with-prefix" if "/" in text else "commit.no-address"
        yield say(code, resource=resource_id, name=name, value=text)
    for resource in Resolver(cib.root, now).primitives():
        if resource.agent == ADDRESS_AGENT and not resource.has_parameter_rules and "ip" in resource.parameters():
            try:
                parse_address_parameters(resource.parameters())
            except AddressParameterError as error:
                yield say("commit.invalid", resource=resource.id, why=error.localized_message)


def _applies_as_validated(graph: Graph, verdict: AgentVerdict) -> bool:
    """Return whether the agent will get the parameters on the node that was asked, with nothing else started first.

    Whatever starts first, such as a file system, may bring what the agent has missed.
    """
    synapses = {action.id: synapse for synapse in graph.synapses for action in synapse.actions}
    actions = [action for synapse in graph.synapses for action in synapse.actions if action.kind is ActionKind.RESOURCE]
    pending_ids = [
        action.id
        for action in actions
        if (_primitive_of(action), action.node) == (verdict.resource, verdict.node)
        and action.operation in _APPLYING_OPERATIONS
    ]
    earlier_ids: set[int] = set()
    while pending_ids:
        if (action_id := pending_ids.pop()) in synapses and action_id not in earlier_ids:
            earlier_ids.add(action_id)
            pending_ids += synapses[action_id].inputs
    return {verdict.resource} == {
        _primitive_of(action)
        for action in actions
        if action.id in earlier_ids and action.operation in (*_APPLYING_OPERATIONS, "promote")
    }


def _primitive_of(action: Action) -> str:
    return (action.resource or "").partition(":")[0]
