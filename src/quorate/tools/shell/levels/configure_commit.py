"""The `configure` commands that work on the whole configuration: `verify`, `diff`, `commit`, `ptest`, `refresh`,
`schema` and others.

"Staged" changes are those that were made in this session and are not yet committed to the cluster.
"""

from __future__ import annotations

import difflib
import os
from contextlib import ExitStack

from quorate.model.cib.document import SCHEMA_DEFAULT
from quorate.model.cib.resolved import resolve_resource
from quorate.model.options import CLUSTER_OPTIONS_BY_NAME, option_value
from quorate.model.options.cluster import pacemaker_default
from quorate.model.values import is_true

from ...commands.cib import upgrade_schema
from ...failure import CommandFailed, Exit
from .. import completions
from ..agent_checks import ConfigFinding
from ..language.kinds import objects, sort_for_listing
from ..language.lexer import LanguageError
from ..language.render import render
from ..language.render_sets import RenderOptions
from ..obscured import DEFAULT_HIDDEN_PATTERNS, with_masks
from ..session import Session
from ..structure import did_you_mean, find_object
from . import Command
from .configure_changes import refuse_if_running

SCHEMAS = (
    "pacemaker-1.0",
    "pacemaker-1.2",
    "pacemaker-1.3",
    "pacemaker-2.0",
    *(f"pacemaker-2.{n}" for n in range(1, 11)),
    *(f"pacemaker-3.{n}" for n in range(11)),
    "pacemaker-4.0",
)


def report_findings(session: Session, findings: list[ConfigFinding]) -> bool:
    """Print the findings of a configuration check, and return True if none of them is an error."""
    for finding in findings:
        if finding.is_error:
            session.error(finding.text, line=session.staged.source_lines.get(finding.source_id))
        elif finding.is_note:
            session.warn_stderr(finding.text)
        else:
            session.warn(finding.text)
    return not any(finding.is_error for finding in findings)


def commit(session: Session, *, force: bool = False, replace_all: bool = False) -> int:
    """Check the staged changes and send them to the cluster. Return 1 if they are refused, in which case they stay
    staged.
    """
    staged = session.staged
    if not staged.has_changes:
        session.info("there is nothing to commit")
        return 0
    with staged.converted_addresses() as conversions:
        code = _check_and_commit(session, is_forced=force or session.options.force, replace_all=replace_all)
    for text in conversions if code == 0 else ():
        session.info(text)
    return code


def _check_and_commit(session: Session, *, is_forced: bool, replace_all: bool) -> int:
    staged = session.staged
    if not staged.has_changes:  # The changes differed only in the agent of a shared address.
        staged.refresh()
        return 0
    findings = staged.commit_findings(is_forced=is_forced)
    if not report_findings(session, findings):
        if not is_forced:
            force_hint = (
                "use `commit force`"
                if session.options.interactive
                else "give the command again with -F: `crm -F configure ...`"
            )
            session.error(f"nothing was committed; correct the errors above, or {force_hint}")
            return 1
        session.info("commit forced")
    elif findings and session.options.interactive and not session.confirm("commit anyway", default=True):
        return 1
    # This covers every way to remove a resource: delete, erase, an editor, or a file that omits it.
    removed_ids = staged.removed_resources()
    if not is_forced:
        refuse_if_running(session, [name for name in removed_ids if name not in staged.force_deleted])
    with ExitStack() as stack:
        if removed_ids and session.is_live and session.call.stops_before_removal:
            from ..removal import stop_removed_services  # It loads the scheduler.

            stack.enter_context(stop_removed_services(session, replace_all=replace_all, forced=is_forced))
        staged.commit(replace_all=replace_all, forced=is_forced)
    session.has_pending_change = True
    return 0


def _commit(session: Session, args: list[str]) -> int:
    unknown_args = [word for word in args if word not in ("force", "replace")]
    if unknown_args:
        raise session.usage_error("commit [force] [replace]")
    return commit(session, force="force" in args, replace_all="replace" in args)


def on_leave(session: Session) -> int:
    """Handle changes that are still staged when the user leaves the level.

    The interactive shell asks whether to commit them, unless `--force` is set. Otherwise they are committed without a
    question.
    """
    if not session.has_staged_changes:
        return 0
    if session.options.interactive and not session.options.force:
        session.call.out.write(format_staged_diff(session))
        if not session.confirm("there are changes that are not committed; commit them", default=False):
            session.drop_staged()
            return 0
    code = commit(session)
    session.drop_staged()
    return code


def _verify(session: Session, args: list[str]) -> int:
    return 0 if report_findings(session, session.staged.findings(all_objects=True)) else 1


def _diff(session: Session, args: list[str]) -> int:
    """Print what a commit would change, in the configuration language."""
    session.call.out.write(format_staged_diff(session))
    return 0


def format_staged_diff(session: Session) -> str:
    """Return a unified diff from the cluster's configuration to the staged one, with secrets hidden."""
    staged = session.staged
    render_options = with_masks(
        RenderOptions(nodes=staged.node_names(), checks_round_trip=False),
        DEFAULT_HIDDEN_PATTERNS,
        only_passwords=staged.is_unrestricted,
    )
    cluster_lines = [
        line
        for obj in sort_for_listing(objects(staged.original.configuration))
        for line in render(obj, render_options).splitlines()
    ]
    staged_lines = [line for obj in staged.objects() for line in render(obj, render_options).splitlines()]
    lines = difflib.unified_diff(cluster_lines, staged_lines, "in the cluster", "staged", lineterm="", n=1)
    return "".join(f"{line}\n" for line in lines)


def _ptest(session: Session, args: list[str]) -> int:
    """Show what the cluster would do with the staged configuration."""
    simulate_args = ["--xml-pipe", "--simulate"]
    for word in args:
        if word and set(word) == {"v"}:
            continue
        flag_by_word = {"scores": "--show-scores", "utilization": "--show-utilization", "actions": "", "nograph": ""}
        if word not in flag_by_word:
            raise LanguageError(f"ptest: {word!r} is unknown{did_you_mean(word, flag_by_word)}")
        if flag_by_word[word]:
            simulate_args.append(flag_by_word[word])
    return session.run_command("crm_simulate", *simulate_args, stdin=session.staged.cib.serialize())


def _refresh(session: Session, args: list[str]) -> int:
    if session.has_staged_changes and session.ask is not None:
        if not session.confirm("all staged changes are lost; go on", default=False):
            return 1
    session.staged.refresh()
    return 0


def _show_or_set_schema(session: Session, args: list[str]) -> int:
    current_schema = session.staged.cib.root.get("validate-with") or ""
    if not args:
        session.print_text(current_schema)
        return 0
    if len(args) > 1 or args[0] not in SCHEMAS:
        raise LanguageError(f"there is no schema {' '.join(args)}{did_you_mean(args[0], SCHEMAS)}")
    session.staged.cib.root.set("validate-with", args[0])
    session.staged.cib.invalidate_caches()
    return 0


def _upgrade(session: Session, args: list[str]) -> int:
    """Upgrade the cluster's configuration to the current schema immediately, without staging the change."""
    if args not in ([], ["force"]):
        raise session.usage_error("upgrade [force]")
    if session.has_staged_changes:
        raise LanguageError("commit or refresh first: an upgrade applies to the committed configuration")
    schema = session.staged.cib.root.get("validate-with") or ""
    if schema == SCHEMA_DEFAULT:
        return 0
    upgrade_schema(session.backend)
    session.staged.refresh()
    return 0


def _get_property(session: Session, args: list[str]) -> int:
    names = [word for word in args if word not in ("-t", "--true")]
    as_boolean = names != args
    if not names:
        for name in sorted(CLUSTER_OPTIONS_BY_NAME):
            session.print_text(name)
        return 0
    for name in names:
        pair = (
            session.staged.configuration.find(f"crm_config/cluster_property_set/nvpair[@name='{name}']")
            if "'" not in name
            else None
        )
        value = pair.get("value") if pair is not None else None
        if value is None:
            value = (
                CLUSTER_OPTIONS_BY_NAME[name].default if name in CLUSTER_OPTIONS_BY_NAME else pacemaker_default(name)
            )
        if as_boolean:
            is_enabled = (
                is_true(value)
                if name not in CLUSTER_OPTIONS_BY_NAME
                else option_value(CLUSTER_OPTIONS_BY_NAME[name], {name: value or ""}) is True
            )
            session.print_text(str(is_enabled).lower())
        elif value is None:
            raise LanguageError(f"{name} is not set{did_you_mean(name, list(CLUSTER_OPTIONS_BY_NAME))}")
        else:
            session.call.print_value(value)
    return 0


def _validate_all(session: Session, args: list[str]) -> int:
    """Run the agent's `validate-all` action on the staged parameters of a resource."""
    if len(args) != 1:
        raise session.usage_error("validate-all RESOURCE")
    resource = find_object(session.staged.configuration, args[0])
    if resource is None or resource.element.tag != "primitive":
        raise LanguageError(
            f"validate-all: there is no primitive {args[0]}"
            + did_you_mean(args[0], [obj.id for obj in session.staged.objects() if obj.keyword == "primitive"])
        )
    definition = resolve_resource(resource.element, session.call.now())
    metadata = session.staged.agent_registry.metadata(definition.agent)
    if metadata is None or not metadata.has_action("validate-all"):
        session.note(f"{definition.agent} cannot check its parameters")
        return 0
    from ...commands import agent_actions

    call = agent_actions.AgentCall(
        action="validate",
        standard=definition.agent_class,
        provider=definition.provider,
        agent=definition.agent_type,
        resource=resource.id,
        parameters=definition.parameters(session.backend.local_node() if definition.has_parameter_rules else None),
    )
    result = agent_actions.run_agent(call, session.call.environ, timeout_s=20)
    session.call.out.write(result.output)
    session.call.err.write(result.errors)
    return 0 if result.code == 0 else 1


def _test_resources(session: Session, args: list[str]) -> int:
    """Run the validate and monitor actions of each resource's agent directly, bypassing the cluster."""
    if not args:
        raise session.usage_error("rsctest RESOURCE [RESOURCE ...]")
    if os.geteuid() != 0:
        raise CommandFailed(Exit.INSUFFICIENT_PRIV, "testing resources needs root")
    exit_code = 0
    for name in args:
        for action in ("validate", "force-check"):
            code = session.run_command("crm_resource", f"--{action}", "--resource", name)
            exit_code = exit_code or (1 if code not in (0, 7) else 0)  # 7 means "not running"
    return exit_code


COMMANDS = (
    Command(
        name="commit",
        usage="[force] [replace]",
        summary="Check the staged changes and send them to the cluster",
        example="configure commit",
        run=_commit,
        complete=completions.fixed_choices("force", "replace"),
    ),
    Command(name="verify", summary="Check the staged configuration", example="configure verify", run=_verify),
    Command(name="diff", summary="Show the staged changes", example="configure diff", run=_diff, aliases=("changes",)),
    Command(
        name="ptest",
        usage="[nograph] [scores] [utilization] [actions]",
        aliases=("simulate",),
        summary="Show what the cluster would do with the staged configuration",
        example="configure ptest",
        run=_ptest,
        complete=completions.fixed_choices("scores", "utilization", "actions", "nograph"),
    ),
    Command(
        name="refresh",
        summary="Drop the staged changes and read the configuration again",
        example="configure refresh",
        run=_refresh,
    ),
    Command(
        name="schema",
        usage="[SCHEMA]",
        summary="Show or choose the schema",
        example="configure schema",
        run=_show_or_set_schema,
        complete=completions.first_argument_only(completions.fixed_choices(*SCHEMAS)),
    ),
    Command(
        name="upgrade",
        usage="[force]",
        summary="Upgrade the configuration to the current schema",
        example="configure upgrade force",
        run=_upgrade,
    ),
    Command(
        name="get-property",
        usage="[-t|--true] NAME [NAME ...]",
        summary="Show an option of the cluster",
        example="configure get-property stonith-enabled",
        run=_get_property,
        deprecated_names=("get_property",),
        complete=completions.fixed_choices(*CLUSTER_OPTIONS_BY_NAME),
    ),
    Command(
        name="validate-all",
        usage="RESOURCE",
        summary="Let the agent check a resource's parameters",
        example="configure validate-all vip",
        run=_validate_all,
        deprecated_names=("validate_all",),
        complete=completions.first_argument_only(completions.primitives),
    ),
    Command(
        name="rsctest",
        usage="RESOURCE [RESOURCE ...]",
        summary="Test resources, bypassing the cluster",
        example="configure rsctest vip",
        run=_test_resources,
        complete=completions.primitives,
    ),
)
