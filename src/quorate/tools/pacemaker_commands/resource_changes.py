"""The crm_resource operations that modify the cluster: parameters, move and ban constraints, and the failure history."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from functools import partial

from lxml import etree

from quorate.core.scheduler import Cluster
from quorate.model.cib import Cib, Operation, apply
from quorate.model.cib.status import is_failed_result
from quorate.model.entries import matches_resource
from quorate.model.options import RESOURCE_OPTIONS_BY_NAME, check_resource_option
from quorate.model.options.lookup import misspelling_hint, truncation_warning
from quorate.model.options.meta_values import invalid_number_warning
from quorate.model.sentences import LocalizedText, say
from quorate.model.values import parse_integer
from quorate.model.words import in_words
from quorate.tools.monitor.formatting import format_iso_time

from ..backends import Backend, open_backend
from ..commands import constraints, parameters, resources
from ..commands.resources import META, XML_ATTRIBUTES, clear_operation_history
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from .output import CommandOutput
from .resource_request import OperationContext


def set_parameter(context: OperationContext) -> int:
    value = context.parsed.get("parameter-value")
    if not value:
        raise CommandFailed(Exit.USAGE, "--set-parameter needs a --parameter-value that is not empty")
    if context.parameter_kind == XML_ATTRIBUTES:
        resources.set_element_attribute(context.backend, context.resource_id, context.argument, value)
        context.print_info(f"Set attribute: name={context.argument} value={value}")
        return 0
    force = "force" in context.parsed
    changes = parameters.set_parameter(
        context.backend,
        context.resource_id,
        context.argument,
        value,
        kind=context.parameter_kind,
        set_id=context.parsed.get("set-name"),
        pair_id=context.parsed.get("nvpair"),
        force=force,
        recursive="recursive" in context.parsed,
        check=partial(_check_parameters, context),
    )
    _report_changes(context, "Set", changes)
    if context.output.is_xml:
        _add_settings_xml(context.output.add_element("resource-settings"), changes)
    if context.parameter_kind == META:
        problem = check_resource_option(context.argument, value, context.resource_id)
        warnings: tuple[LocalizedText | None, ...] = (
            problem.problem if problem is not None else None,
            invalid_number_warning(context.argument, value),
            misspelling_hint(context.argument, RESOURCE_OPTIONS_BY_NAME),
            truncation_warning(RESOURCE_OPTIONS_BY_NAME, context.argument, value),
        )
        for warning in warnings:
            if warning is not None:
                context.call.print_error(f"warning: {in_words(warning)}")
    if (
        context.parameter_kind == META
        and not force
        and "set-name" not in context.parsed
        and "nvpair" not in context.parsed
    ):
        parameters.require_meta_in_effect(context.load_cluster(), context.resource_id, context.argument, value)
    return 0


def _check_parameters(context: OperationContext, operations: list[Operation]) -> None:
    """Print the warnings about a change of parameters, and raise CommandFailed for a mistake that stops a service.

    An agent that stores its own state is not checked, because the check would use up its timeout.
    """
    call, is_forced = context.call, "force" in context.parsed
    if context.parameter_kind != resources.INSTANCE or "OCF_RESOURCE_INSTANCE" in call.environ:
        return
    from quorate.diagnosis.doctor import format_dangerous_settings

    from ..commands.change_check import check_change, check_failover

    current = context.backend.cib()
    target = current.copy()
    if any(apply(target, operation, validate=False).rc for operation in operations):
        return  # The real change reports this.
    objections = check_change(call, current, target, is_forced=is_forced)
    objections += check_failover(call, context.backend, current, target)
    if not is_forced and (
        refusals := [in_words(objection.message) for objection in objections if objection.is_refusal]
    ):
        raise CommandFailed(
            Exit.CONFIG, "\n".join((*refusals, "Nothing was changed. To change it anyway, use --force"))
        )
    known_dangers = format_dangerous_settings(current, call.now())
    warnings = [text for text in format_dangerous_settings(target, call.now()) if text not in known_dangers]
    for text in (*warnings, *(in_words(objection.message) for objection in objections)):
        call.print_error(f"warning: {text}")


def _report_changes(context: OperationContext, verb: str, changes: list[parameters.ParameterChange]) -> None:
    for change in changes:
        if change.note:
            if not context.output.is_xml and "quiet" not in context.parsed:
                context.output.print_lines(change.note)
        set_text = f" set={change.set_id}" if change.set_id else ""
        value = f" value={change.value}" if change.value is not None else ""
        context.print_info(
            f"{verb} '{change.resource_id}' option: id={change.pair_id}{set_text} name={change.name}{value}"
        )


def _add_settings_xml(parent: etree._Element, changes: list[parameters.ParameterChange]) -> None:
    """Add each changed nvpair to the XML result, nested in its resource and attribute set as in the configuration."""
    for change in changes:
        owner = etree.SubElement(parent, change.resource_tag, id=change.resource_id)
        pair = etree.SubElement(
            etree.SubElement(owner, change.set_tag, id=change.containing_set_id), "nvpair", id=change.pair_id
        )
        pair.set("name", change.name)
        pair.set("value", change.value or "")


def delete_parameter(context: OperationContext) -> int:
    if context.parameter_kind == XML_ATTRIBUTES:
        if resources.set_element_attribute(context.backend, context.resource_id, context.argument, None):
            context.print_info(f"Deleted attribute: {context.argument}")
        return 0
    changes = parameters.delete_parameter(
        context.backend,
        context.resource_id,
        context.argument,
        kind=context.parameter_kind,
        set_id=context.parsed.get("set-name"),
        pair_id=context.parsed.get("nvpair"),
        force="force" in context.parsed,
        check=partial(_check_parameters, context),
    )
    _report_changes(context, "Deleted", changes)
    return 0


def delete_resource(context: OperationContext) -> int:
    tag = context.parsed.get("resource-type")
    if tag is None:
        raise CommandFailed(
            Exit.NOSUCH,
            "--delete needs --resource-type, such as primitive or group\nError performing operation: No such object",
        )
    resources.delete_resource(context.backend, context.resource_id, tag)
    return 0


def _announce_expiry(context: OperationContext) -> int | None:
    """Return the time at which --lifetime expires, or None if there is no limit. In text mode, also print it."""
    until = constraints.lifetime_end(context.parsed.get("lifetime"), context.call.now())
    if until is not None and not context.output.is_xml:
        context.output.print_line(f"Migration will take effect until: {format_iso_time(until)}")
    return until


def _warn_about_ban(context: OperationContext, ban: constraints.CreatedBan | None) -> None:
    if ban is None or context.output.is_xml or "quiet" in context.parsed:
        return
    verb = "being promoted" if ban.promoted else "running"
    context.output.print_lines(
        f"WARNING: Creating rsc_location constraint '{ban.id}' with a score of -INFINITY for resource {ban.resource} on "
        f"{ban.node}.\n\tThis will prevent {ban.resource} from {verb} on {ban.node} until the constraint is removed "
        "using the clear option or by editing the CIB with an appropriate tool.\n\tThis will be the case even if "
        f"{ban.node} is the last node in the cluster"
    )


def move_resource(context: OperationContext) -> int:
    return _add_constraints(context, is_move=True)


def ban_resource(context: OperationContext) -> int:
    return _add_constraints(context, is_move=False)


def _add_constraints(context: OperationContext, *, is_move: bool) -> int:
    """Check what a move or ban would do to the services, and make it. Without a node, both ban the present one."""
    cluster, node = context.load_cluster(), context.node
    rsc = resources.require_whole_resource(cluster, context.resource_id)
    promoted, force = "promoted" in context.parsed, "force" in context.parsed
    if node is not None:
        constraints.require_node(cluster, node)
    until = _announce_expiry(context)

    def write_constraints(backend: Backend) -> constraints.CreatedBan | None:
        if node is None:
            return constraints.ban_from_current_node(backend, cluster, rsc, promoted=promoted, until=until)
        if is_move:
            return constraints.move_resource(backend, cluster, rsc, node, promoted=promoted, until=until, force=force)
        return constraints.ban_resource(backend, cluster, rsc, node, promoted=promoted, until=until)

    earlier_cib = None
    if context.backend.live:
        from ..commands.switchover_check import confirm_constraints  # It loads the doctor.

        if not confirm_constraints(context.call, context.backend, write_constraints, is_forced=force):
            raise CommandFailed(Exit.UNSAFE, "nothing was changed")
        earlier_cib = Cib(cluster.cib).copy()
    ban = write_constraints(context.backend)
    _warn_about_ban(context, ban)
    if earlier_cib is not None and ban is not None:
        _warn_about_lost_failovers(context, earlier_cib, write_constraints)
    return 0


def _warn_about_lost_failovers(context: OperationContext, current: Cib, write_ban: Callable[[Backend], object]) -> None:
    """This follows the ban, so that it delays no move. An agent has no time for it, and the console has its preview."""
    call = context.call
    if "OCF_RESOURCE_INSTANCE" in call.environ or call.manager_transport is not None:
        return
    from ..backends.trial import TrialBackend
    from ..commands.change_check import check_failover

    trial = TrialBackend(call, current)
    try:
        write_ban(trial)
        messages = [objection.message for objection in check_failover(call, context.backend, current, trial.cib())]
    except CommandFailed as failure:  # The ban is made, so the command has not failed.
        messages = [say("verdict.not-predicted", resource=context.resource_id, why=failure.message)]
    for message in messages:
        call.print_error(f"warning: {in_words(message)}")


def clear_expired_moves_and_bans(call: Invocation, output: CommandOutput, node: str | None, *, is_quiet: bool) -> int:
    """Remove the expired moves and bans of all resources."""
    with closing(open_backend(call)) as backend:
        cluster = resources.load_cluster(backend, call.now())
        if node is not None:
            node = constraints.require_node(cluster, node)
        for id in constraints.clear_move_constraints(backend, cluster, None, node=node, only_expired=True):
            if not is_quiet and not output.is_xml:
                output.print_line(f"Removing constraint: {id}")
    return 0


def clear_moves_and_bans(context: OperationContext) -> int:
    """Unlike Pacemaker, also clear the members of a group or clone, because their constraints hold all of it."""
    cluster = context.load_cluster()
    resources.require_resource(cluster, context.resource_id, anonymous=True)
    if context.node is not None:
        constraints.require_node(cluster, context.node)
    removed_ids = [
        id
        for resource in (context.resource_id, *constraints.member_ids(cluster.cib, context.resource_id))
        for id in constraints.clear_move_constraints(
            context.backend,
            cluster,
            resource,
            node=context.node,
            force="force" in context.parsed,
            only_expired="expired" in context.parsed,
        )
    ]
    for id in removed_ids:
        if "quiet" not in context.parsed and not context.output.is_xml:
            context.output.print_line(f"Removing constraint: {id}")
    return 0


# Clearing failures (crm_resource --cleanup). As in Pacemaker, a resource that is still failing loses its whole history
# on that node. It is then probed again, and the cluster decides from its actual state. Clearing only its failures
# would not be enough: its recurring monitor is still failing and would be recorded again at once. For example, a
# resource with `on-fail=block` would be blocked again.


def clear_all_history(
    backend: Backend, resource: str | None, node: str | None, operation: str | None, interval_ms: int | None
) -> None:
    """Clear the whole operation history, not only the failures. An argument that is None matches everything."""
    clear_operation_history(
        backend, resource=resource, node=node, operation=operation, interval_ms=interval_ms, failures_only=False
    )


def clear_failures(
    backend: Backend,
    cluster: Cluster,
    resource: str | None,
    node: str | None,
    operation: str | None,
    interval_ms: int | None,
) -> None:
    """Clear the matching failures, and the whole history of each resource that is still failing."""
    for failing_resource, failing_node in _failing_resources(cluster, resource, node, operation, interval_ms):
        clear_operation_history(backend, resource=failing_resource, node=failing_node, failures_only=False)
    clear_operation_history(
        backend, resource=resource, node=node, operation=operation, interval_ms=interval_ms, failures_only=True
    )


def _failing_resources(
    cluster: Cluster, resource: str | None, node: str | None, operation: str | None, interval_ms: int | None
) -> list[tuple[str, str]]:
    """Return (resource, node) for each matching recurring operation whose last result was a failure."""
    pairs = []
    for state in cluster.cib.iterfind("status/node_state"):
        node_name = state.get("uname", "")
        if node not in (None, node_name):
            continue
        for entry in state.iterfind("lrm/lrm_resources/lrm_resource"):
            resource_id = entry.get("id", "")
            if matches_resource(resource, resource_id) and any(
                _is_failing(record, operation, interval_ms) for record in entry.iterfind("lrm_rsc_op")
            ):
                pairs.append((resource_id, node_name))
    return pairs


def _is_failing(record: etree._Element, operation: str | None, interval_ms: int | None) -> bool:
    interval = record.get("interval", "0")
    if (
        interval == "0"
        or operation not in (None, record.get("operation"))
        or interval_ms not in (None, _parse_int_or_zero(interval))
    ):
        return False
    return is_failed_result(
        _parse_int_or_zero(record.get("rc-code")),
        _parse_int_or_zero(record.get("op-status")),
        record.get("transition-key", ""),
    )


def _parse_int_or_zero(text: str | None) -> int:
    return parse_integer(text or "") or 0
