"""The check before a standby, move or ban: would it leave a running service down?

The predictor says where the services would go, the nodes say whether they could start them, and the predictor then
plays the starts that would fail. A person is asked, and a script is warned. People drain a node because it is failing,
so the check has a short time limit and never refuses. It runs none of a service's own tests, which could keep its disk
in use, but counts those that failed in the last check.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from msgspec.structs import replace

from quorate.core.scheduler.outcome import primitives
from quorate.diagnosis.doctor import lost_services_of
from quorate.diagnosis.doctor.drills import readiness_finding
from quorate.diagnosis.doctor.move_obstacles import describe_failed_starts, format_loops
from quorate.diagnosis.prediction import (
    CibChanges,
    Event,
    LiveState,
    NodesStandBy,
    PlannedEvent,
    Prediction,
    predict_with_estimates,
    predict_with_transitions,
)
from quorate.diagnosis.prediction.text import format_failure, format_primaries, format_services
from quorate.model.sentences import LocalizedText, say
from quorate.model.state.drills import ReadinessProblem
from quorate.model.words import in_words

from ..backends import Backend
from ..backends.trial import TrialBackend
from ..explain.causes import explain_placement, find_resource_or_clone, main_cause
from ..explain.text import cause_message
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from . import questions
from .node_comparison import compare_nodes
from .service_list import find_services

TYPED_LIMIT_S, SCRIPT_LIMIT_S = 5.0, 2.0  # for each of the two rounds in which the nodes are asked
_REASONS_MAX = 3
# These need a repair, but a service starts in spite of them.
_HARMLESS_CODES = ("drill.in-fstab", "drill.certificate-ended", "drill.certificate-early")
_FAILING_STOP_CODE = "drill.nfs-init-script"


def confirm_standby(
    call: Invocation, backend: Backend, names: Sequence[str], ask: Callable[[str], bool] | None, *, is_forced: bool
) -> bool:
    """Return whether to go on with putting the nodes `names` into standby, and note what that interrupts.

    `ask` reads an answer from standard input, if that is a terminal. A configuration in a file is not checked.
    """
    state = _read_state(call, backend)
    if state is None:
        return True
    event, change = NodesStandBy(nodes=tuple(names)), say("result.with-standby", nodes=tuple(names))
    has_notes = not call.has_own_preview and (call.out_is_tty or call.name != "crm_attribute")
    return _confirm(call, state, event, change, ask, is_forced=is_forced, has_notes=has_notes)


def confirm_constraints(
    call: Invocation, backend: Backend, write_constraints: Callable[[Backend], object], *, is_forced: bool
) -> bool:
    """Return whether to go on with a move or ban, which `write_constraints` first makes on a copy of the CIB.

    The console runs these commands on its own transport, and has its own preview.
    """
    state = _read_state(call, backend) if call.manager_transport is None else None
    if state is None:
        return True
    trial = TrialBackend(call, state.cib)
    try:
        write_constraints(trial)
    except CommandFailed:  # The real change reports this.
        return True
    event, change = CibChanges(cib=trial.cib()), say("result.with-constraint")
    return _confirm(call, state, event, change, None, is_forced=is_forced, has_notes=call.out_is_tty)


def _read_state(call: Invocation, backend: Backend) -> LiveState | None:
    """Return None if there is nothing to check. An agent's change is not checked, which would use up its timeout."""
    if not backend.live or "OCF_RESOURCE_INSTANCE" in call.environ:
        return None
    try:
        return LiveState(cib=backend.cib(), now=call.now(), status=backend.status(cib=False))
    except CommandFailed as failure:
        if failure.code != Exit.INSUFFICIENT_PRIV:
            raise
        call.print_error(f"note: {in_words(say('result.not-predicted', why=failure.message))}")
        return None


def _confirm(
    call: Invocation,
    state: LiveState,
    event: PlannedEvent,
    change: LocalizedText,
    ask: Callable[[str], bool] | None,
    *,
    is_forced: bool,
    has_notes: bool,
) -> bool:
    is_typed = not is_forced and questions.is_typed(call)
    consequences: list[LocalizedText]
    try:
        prediction = predict_with_estimates(state, event)
        is_known_to_cluster = bool(
            lost_services_of(prediction, state.cib, state.now) or prediction.primaries or prediction.loops
        )
        limit_s = TYPED_LIMIT_S if is_typed else SCRIPT_LIMIT_S
        prediction, reasons = _with_failing_starts(call, state, event, prediction, limit_s)
        lost_names = lost_services_of(prediction, state.cib, state.now)
        consequences = [say("result.no-node", change=change, names=lost_names)] if lost_names else []
        consequences += reasons or (list_exclusions(state, event) if lost_names else ())
        consequences += (*format_loops(prediction), *format_primaries(prediction))
    except Exception as error:  # A bug in the predictor is reported, and must not prevent the change.
        consequences, is_known_to_cluster = [format_failure(error)], True
    else:
        for message in format_services(prediction) if prediction.services and has_notes else ():
            call.print_error(f"note: {in_words(message)}")
    if not consequences:
        return True
    problem = "; ".join(in_words(message).removesuffix(".") for message in consequences)
    # Earlier releases asked about what the cluster knows whenever standard input was a terminal, also in a script.
    asks_scripts = ask is not None and not is_forced and is_known_to_cluster
    if ask is not None and asks_scripts and (not is_typed or questions.may_be_script()):
        return ask(f"{problem}; go on")
    if is_typed:
        return questions.ask_to_go_on(problem, goes_on_in_silence=questions.may_be_script())
    call.print_error(f"warning: {problem}")
    return True


def list_exclusions(state: LiveState, event: Event) -> list[LocalizedText]:
    """Return why the other nodes would not take the lost services, as `quorate explain` would say afterwards."""
    prediction, transitions = predict_with_transitions(state, event)
    reasons: dict[str, LocalizedText] = {}
    for service in prediction.services:
        rsc = find_resource_or_clone(transitions[-1].cluster, service.primitive)
        if rsc is None or service.running_nodes or (part := next(iter(primitives(rsc)), None)) is None:
            continue
        placement = explain_placement(transitions[-1], part)
        for rating in placement.nodes:
            cause = main_cause(replace(placement, nodes=[rating], not_running=[], blocked=[]))
            if cause is not None and rating.node not in service.origin_nodes:
                message = cause_message(cause)
                is_about_node = rating.verdict == "unavailable" and cause.resource is None
                reasons.setdefault(
                    rating.node, message if is_about_node else say("result.excluded", node=rating.node, why=message)
                )
    return list(reasons.values())[:_REASONS_MAX]


def _with_failing_starts(
    call: Invocation, state: LiveState, event: PlannedEvent, prediction: Prediction, limit_s: float
) -> tuple[Prediction, list[LocalizedText]]:
    """Return the prediction with the starts that would fail, and the reasons why starts or stops would."""
    if not _new_nodes(prediction) or call.manager_transport is not None:  # A simulated node has no files to compare.
        return prediction, []
    problems, checked_nodes, why = _ask_nodes(call, state, prediction, limit_s)
    failing_stops = [problem for problem in problems if problem.localized_message.code == _FAILING_STOP_CODE]
    problems = [problem for problem in problems if problem not in failing_stops]
    verdict = state.status.failover_verdict if state.status is not None else None
    failing_tests = frozenset(verdict.failing_tests if verdict is not None else ())
    if failing_starts := failing_tests.union((name, problem.node) for problem in problems for name in problem.services):
        prediction = predict_with_estimates(replace(state, failing_starts=failing_starts), event)
    reasons: dict[tuple[str, tuple[str, ...]], LocalizedText] = {}
    for problem in failing_stops:
        if any(problem.node in (*service.origin_nodes, *service.target_nodes) for service in prediction.services):
            reasons[problem.node, problem.services] = readiness_finding(problem).problem
    for problem in problems:
        if names := tuple(name for name in problem.services if (name, problem.node) in prediction.failed_starts):
            reason = say("result.cannot-start", node=problem.node, names=names, why=problem.localized_message)
            reasons.setdefault((problem.node, names), reason)
    if verdict is not None:
        for message in describe_failed_starts(verdict, failing_tests.intersection(prediction.failed_starts), state.now):
            reasons[str(message.fields["node"]), ()] = message
    # Without the answer of a service's present node, there is nothing to compare with.
    has_reference = all(node in checked_nodes for service in prediction.services for node in service.origin_nodes)
    unchecked_nodes = tuple(sorted(_new_nodes(prediction) - set(checked_nodes if has_reference else ())))
    if unchecked_nodes or reasons:  # How long a start takes to fail is not known either.
        prediction = replace(
            prediction, services=tuple(replace(service, outage_ms=None) for service in prediction.services)
        )
    if unchecked_nodes:
        note = say("result.not-checked", nodes=unchecked_nodes, why=why or say("result.no-answer"))
        prediction = replace(prediction, unknowns=(*prediction.unknowns, note))
    return prediction, list(reasons.values())[:_REASONS_MAX]


def _new_nodes(prediction: Prediction) -> set[str]:
    """Return the nodes that would take a service over."""
    return {
        node
        for service in prediction.services
        for node in service.target_nodes
        if service.origin_nodes and node not in service.origin_nodes
    }


def _ask_nodes(
    call: Invocation, state: LiveState, prediction: Prediction, limit_s: float
) -> tuple[list[ReadinessProblem], tuple[str, ...], str]:
    """Return what would make a start of the affected services fail, the nodes that answered, and why others did not."""
    assert state.status is not None
    affected_ids = {service.resource for service in prediction.services}
    names = tuple(service.id for service in find_services(state.cib, state.now) if service.id in affected_ids)
    if not names:
        return [], (), ""
    try:
        result = compare_nodes(call.environ, state.status, state.cib, names, limit_s, with_tests=False)
    except CommandFailed as failure:
        return [], (), failure.message
    problems = [
        problem
        for problem in result.problems
        if problem.severity == "error" and problem.localized_message.code not in _HARMLESS_CODES
    ]
    return problems, result.nodes, "; ".join(result.unchecked[:_REASONS_MAX])
