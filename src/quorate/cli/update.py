"""`quorate update [--plan]` and `quorate update status | resume | abandon`: a rolling update of the nodes' packages.

A *run* is one update of all nodes, and a *turn* is one node's part of it. A *survey* lists what a node would install,
and the *updater* is the process on each node that installs it. The command only plans and watches. The cluster executes
the run, so it continues if this program, its terminal or its machine goes away.
"""

from __future__ import annotations

import functools
import json
import re
import secrets
import shlex
import signal
import time
from collections.abc import Callable, Iterable
from contextlib import closing
from typing import TYPE_CHECKING, Concatenate, ParamSpec

import click
from msgspec.structs import replace

from quorate.analysis.update.cluster import UpdateClient
from quorate.base.local_time import local_now
from quorate.core.update.status_text import format_status, last_stop_cause
from quorate.host import clock
from quorate.model.cib import Cib
from quorate.model.cib.remotes import remote_nodes
from quorate.model.ids import SECOND
from quorate.model.node_names import canonical_name
from quorate.model.settings import SettingsError
from quorate.model.text.escaping import escape_one_line
from quorate.model.update import PAUSED_STEPS, NodeUpdateTurn, RebootPolicy, UpdateOptions, UpdateRun, UpdateStep
from quorate.model.words import in_words
from quorate.tools.command_line.progress import set_step
from quorate.tools.command_line.staging import ask_confirmation
from quorate.tools.failure import CommandFailed, Exit

if TYPE_CHECKING:
    from quorate.analysis.update.plan import UpdatePlan
    from quorate.analysis.update.predicted import UpdatePrediction

# exit codes: nothing was done; the run has stopped; the run is still in progress
EXIT_REFUSED, EXIT_STOPPED, EXIT_STILL_RUNNING = 1, 2, 3
# the interval between status queries; the interval between checks while a replica may be catching up
POLL_SECONDS, CATCH_UP_POLL_SECONDS = 0.5, 5.0
WINDOW_MINUTES_MIN = 10
_HELP_SETTINGS = {"help_option_names": ["-h", "--help"]}
_DEFAULT_OPTIONS = UpdateOptions()
_P = ParamSpec("_P")


def _parse_window(context: click.Context, option: click.Parameter, text: str | None) -> tuple[int, int] | None:
    if text is None:
        return None
    match = re.fullmatch(r"([01]?[0-9]|2[0-3]):([0-5][0-9])-([01]?[0-9]|2[0-4]):([0-5][0-9])", text.strip())
    if match is None or int(match[3]) * 60 + int(match[4]) > 24 * 60:
        raise click.BadParameter("give two times of the day, such as 02:00-05:00")
    start, end = int(match[1]) * 60 + int(match[2]), (int(match[3]) * 60 + int(match[4])) % (24 * 60)
    if (end - start) % (24 * 60) < WINDOW_MINUTES_MIN:
        raise click.BadParameter(
            f"the window is too short for a node; give at least {WINDOW_MINUTES_MIN} minutes, and less than a day"
        )
    return start, end


def _parse_program(context: click.Context, option: click.Parameter, text: str | None) -> tuple[str, ...]:
    """Split a program and its arguments. No shell interprets them."""
    if text is None:
        return ()
    try:
        argv = tuple(shlex.split(text))
    except ValueError as error:
        raise click.BadParameter(str(error).lower()) from None
    if not argv or not argv[0].startswith("/") or not text.isprintable():
        raise click.BadParameter(
            "give the absolute path of a program that every node has, such as /usr/local/sbin/check-web"
        )
    return argv


def _with_cluster(command: Callable[Concatenate[UpdateClient, _P], int]) -> Callable[_P, int]:
    """Decorate a command so that it gets a cluster connection, and CommandFailed becomes a message and an exit code."""

    @functools.wraps(command)
    def wrapper(*args: _P.args, **kwargs: _P.kwargs) -> int:
        try:
            with closing(UpdateClient()) as cluster:
                return command(cluster, *args, **kwargs)
        except CommandFailed as failure:
            click.echo(f"quorate: {escape_one_line(failure.message)}", err=True)
            return EXIT_REFUSED if failure.code == Exit.UNSAFE else int(failure.code)

    return wrapper


def _echo(lines: Iterable[str]) -> None:
    for line in lines:
        click.echo(escape_one_line(line))


@click.group(
    context_settings=_HELP_SETTINGS,
    invoke_without_command=True,
    epilog="Exit codes: 0 it is done, held or planned; 1 nothing was done; 2 it has stopped; 3 it still runs.",
)
@click.option("--plan", "only_plans", is_flag=True, help="Only show the plan. Nothing is installed or moved.")
@click.option("--json", "is_json", is_flag=True, help="With --plan: print the plan as JSON.")
@click.option(
    "--reboot",
    type=click.Choice(["never", "when-needed", "always"]),
    default=_DEFAULT_OPTIONS.reboot,
    show_default=True,
    help="Whether a node reboots after its packages are installed.",
)
@click.option("--only", multiple=True, metavar="NODE", help="Update only this node. May be given several times.")
@click.option(
    "--between",
    callback=_parse_window,
    metavar="HH:MM-HH:MM",
    help="Start updating a node only in this time of the day.",
)
@click.option(
    "--hold-after",
    type=click.IntRange(1),
    metavar="COUNT",
    help="After so many nodes, wait for `quorate update resume`.",
)
@click.option(
    "--program",
    callback=_parse_program,
    metavar="PROGRAM",
    help="Run this on each node in place of the package manager.",
)
@click.option(
    "--check",
    callback=_parse_program,
    metavar="PROGRAM",
    help="Run this on each node when it has its services. It must exit with 0.",
)
@click.option(
    "--timeout",
    "timeout_s",
    type=click.IntRange(10, 86_400),
    default=_DEFAULT_OPTIONS.timeout_s,
    show_default=True,
    metavar="SECONDS",
    help="How long a step may take. To install and to reboot is one step.",
)
@click.option(
    "--watch",
    "watch_s",
    type=click.IntRange(0, 86_400),
    default=_DEFAULT_OPTIONS.watch_s,
    show_default=True,
    metavar="SECONDS",
    help="How long services must run on a patched node before the next one follows.",
)
@click.option(
    "--may-stop", multiple=True, metavar="SERVICE", help="This service may be down while its only node is out."
)
@click.option("--without-drill", is_flag=True, help="Do not compare the nodes as `quorate drill --check` does.")
@click.option("--no-wait", is_flag=True, help="Return when the run has begun.")
@click.option("-v", "--verbose", is_flag=True, help="List all packages in the plan.")
@click.option("-y", "--yes", is_flag=True, help="Do not ask.")
@click.pass_context
def update(
    context: click.Context,
    only_plans: bool,
    is_json: bool,
    reboot: RebootPolicy,
    only: tuple[str, ...],
    between: tuple[int, int] | None,
    hold_after: int | None,
    program: tuple[str, ...],
    check: tuple[str, ...],
    timeout_s: int,
    watch_s: int,
    may_stop: tuple[str, ...],
    without_drill: bool,
    no_wait: bool,
    verbose: bool,
    yes: bool,
) -> int:
    """Install updates and reboot, one node after the other.

    The command shows its plan and asks for confirmation. Then each node in turn hands over its services, installs,
    reboots if needed, and is checked. The run stops at the first sign of a problem. It continues if this command exits
    or a node fails.
    """
    if context.invoked_subcommand is not None:
        if any(context.get_parameter_source(name) is click.core.ParameterSource.COMMANDLINE for name in context.params):
            raise click.UsageError(
                f"options of a new update do not go with `{context.invoked_subcommand}`: a run keeps those that it has"
            )
        return 0
    if is_json and not only_plans:
        raise click.UsageError("--json needs --plan; `quorate update status --json` reports on a run")
    options = UpdateOptions(
        reboot=reboot,
        install_command=program,
        check_command=check,
        window=between,
        pause_after_nodes=hold_after or 0,
        timeout_s=timeout_s,
        watch_s=watch_s,
        stoppable_primitives=may_stop,
        checks_readiness=not without_drill,
    )
    return _run_update(
        options,
        only,
        is_plan_only=only_plans,
        should_wait=not no_wait,
        is_verbose=verbose,
        is_json=is_json,
        skip_confirmation=yes,
    )


def _raise_interrupt(signal_number: int, frame: object) -> None:
    raise KeyboardInterrupt


@_with_cluster
def _run_update(
    cluster: UpdateClient,
    options: UpdateOptions,
    selected_nodes: tuple[str, ...],
    *,
    is_plan_only: bool,
    should_wait: bool,
    is_verbose: bool,
    is_json: bool,
    skip_confirmation: bool,
) -> int:
    cluster.settings()  # This call and the next are made only for the errors that they raise.
    cluster.query_updates()
    status, cib = cluster.status_and_cib()
    node_names = [*(node.name for node in status.nodes), *remote_nodes(cib)]
    turns = tuple(
        NodeUpdateTurn(node=canonical_name(name, node_names))
        for name in [name for argument in selected_nodes for name in argument.split(",")] or node_names
    )
    run_id = secrets.token_hex(6)
    for signal_number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(signal_number, _raise_interrupt)
    # if the output pipe closes (`| head`), the plan must still be removed from the cluster
    signal.signal(signal.SIGPIPE, signal.SIG_IGN)
    cluster.request_change("plan", run_id, turns, _expand_may_stop(options, cib))
    has_started = False
    try:
        plan = _make_and_show_plan(cluster, run_id, is_verbose, is_json)
        if plan is None or is_plan_only or not plan.turns_with_work:
            return EXIT_REFUSED if plan is None else 0
        if not skip_confirmation and not ask_confirmation("Begin", "Nothing was installed or moved"):
            return EXIT_REFUSED
        cluster.request_change("begin", run_id, plan.node_turns)
        has_started = True
    except (KeyboardInterrupt, click.Abort):
        click.echo("\nNothing was installed or moved", err=True)
        return EXIT_REFUSED
    finally:
        if not has_started:
            _abandon_plan(cluster, run_id)
    return _follow_run(cluster, run_id) if should_wait else _detach()


def _expand_may_stop(options: UpdateOptions, cib: Cib) -> UpdateOptions:
    """Replace each group in `stoppable_primitives` with its primitives. Raises CommandFailed for an unknown name."""
    from quorate.analysis.drill.services import find_services

    services = find_services(cib, local_now(), options.stoppable_primitives) if options.stoppable_primitives else ()
    return replace(
        options,
        stoppable_primitives=tuple(primitive_id for service in services for primitive_id in service.primitive_ids),
    )


def _abandon_plan(cluster: UpdateClient, run_id: str) -> None:
    try:
        if (current_run := cluster.query_updates().run) is not None and current_run.id == run_id:
            cluster.request_change("abandon", run_id)
    except CommandFailed as failure:
        click.echo(
            f"quorate: the plan is left in the cluster ({failure.message}); `quorate update abandon` drops it", err=True
        )


def _make_and_show_plan(cluster: UpdateClient, run_id: str, is_verbose: bool, is_json: bool) -> UpdatePlan | None:
    """Wait for the nodes' surveys, then make the plan and show it. Return None, after printing the reasons, if it is
    refused.
    """
    from quorate.analysis.update import text
    from quorate.analysis.update.plan import make_plan, readiness_problems

    report = functools.partial(click.echo, err=is_json)

    def announce_step(line: str) -> None:
        set_step(line)
        report(line)

    announce_step("Asking the nodes what they would install ...")
    while (run := cluster.query_updates().run) is not None and run.id == run_id and run.step is UpdateStep.SURVEYING:
        time.sleep(POLL_SECONDS)
    if run is None or run.id != run_id or run.step is not UpdateStep.PLANNED:
        return _refuse(
            [
                in_words(last_stop_cause(run))
                if run is not None and run.id == run_id
                else "somebody has abandoned this update"
            ]
        )
    surveys = {
        node: result.survey
        for node, result in cluster.query_updater_results().items()
        if result.survey is not None and result.order_key.startswith(run_id)
    }
    if missing_nodes := [turn.node for turn in run.node_turns if turn.node not in surveys]:
        return _refuse([f"{' and '.join(missing_nodes)} has left the cluster meanwhile; begin again"])
    status, cib = cluster.status_and_cib()
    plan = make_plan(run, surveys, status, cib, cluster.settings(), local_now(cluster.environ))
    objections = list(plan.objections)
    if plan.turns_with_work and not objections and run.options.checks_readiness:
        announce_step("Asking them whether they could start the services ...")
        problems = readiness_problems(cluster.environ, status, cib, report=report)
        objections = [f"{problem} (`quorate drill --check`; --without-drill skips this check)" for problem in problems]
    prediction = None
    if plan.turns_with_work and not objections:
        announce_step("Simulating the run ...")
        prediction = _prediction(plan)
    if is_json:
        click.echo(json.dumps(text.plan_to_json_values(plan, prediction, objections), indent=2))
    else:
        _echo(text.format_plan(plan, prediction, is_verbose=is_verbose))
    return _refuse(objections) if objections else plan


def _prediction(plan: UpdatePlan) -> UpdatePrediction:
    from quorate.analysis.proof.inputs import NothingToProve, read_inputs
    from quorate.analysis.update.predicted import UpdatePrediction, predict_update

    try:
        return predict_update(read_inputs(None, None), plan, local_now())
    except (NothingToProve, SettingsError) as error:
        return UpdatePrediction(problem=f"the cluster cannot be simulated: {error}")


def _refuse(reasons: Iterable[str]) -> UpdatePlan | None:
    for reason in reasons:
        click.echo(f"quorate: {escape_one_line(reason)}", err=True)
    click.echo("Nothing was installed or moved", err=True)
    return None


def _detach() -> int:
    click.echo(
        "The update goes on in the cluster. `quorate update status` shows it, and `quorate update abandon` ends it"
    )
    return EXIT_STILL_RUNNING


def _follow_run(cluster: UpdateClient, run_id: str) -> int:
    """Print a line for each step of a run, until it ends or waits for an operator. Return the exit code.

    The local node leaves the cluster during its own turn, so a lost connection is expected.
    """
    from quorate.analysis.update import text

    last_line = ""
    try:
        while True:
            try:
                updates = cluster.query_updates()
            except CommandFailed as failure:
                if failure.code not in (Exit.DISCONNECT, Exit.TIMEOUT):
                    raise
                run, line = (
                    None,
                    "This node is out of the cluster. The others go on; there `quorate update status` shows the run",
                )
            else:
                run = next(
                    (
                        candidate
                        for candidate in (updates.run, *updates.finished_runs)
                        if candidate is not None and candidate.id == run_id
                    ),
                    None,
                )
                if run is None:
                    raise CommandFailed(Exit.NOSUCH, "Somebody has abandoned the update")
                line = in_words(format_status(run))
            if line != last_line:
                last_line = line
                set_step(line.removeprefix("An update runs: "))
                _echo([f"{time.strftime('%H:%M:%S')} {line.removeprefix('An update runs: ')}"])
            if run is not None and run.step in (*PAUSED_STEPS, UpdateStep.DONE, UpdateStep.ABANDONED):
                _echo(text.format_turns(run))
                return _exit_code(run)
            time.sleep(POLL_SECONDS)
    except KeyboardInterrupt:
        click.echo()
        return _detach()


def _exit_code(run: UpdateRun) -> int:
    return {
        UpdateStep.DONE: 0,
        UpdateStep.HELD: 0,
        UpdateStep.STOPPED: EXIT_STOPPED,
        UpdateStep.ABANDONED: EXIT_STOPPED,
    }.get(run.step, EXIT_STILL_RUNNING)


@update.command(context_settings=_HELP_SETTINGS)
@click.option("--wait", "waits", is_flag=True, help="Follow the run until it is over, held or stopped.")
@click.option("--json", "is_json", is_flag=True, help="Print JSON.")
@_with_cluster
def status(cluster: UpdateClient, waits: bool, is_json: bool) -> int:
    """Show the update that is running, or the last one."""
    from quorate.analysis.update import text

    if waits and is_json:
        raise click.UsageError("--wait cannot be combined with --json; poll with --json instead")
    updates = cluster.query_updates()
    run = updates.run or next(reversed(updates.finished_runs), None)
    if is_json:
        click.echo(json.dumps(text.to_json_values(updates.run, updates.finished_runs), indent=2))
    elif waits and updates.run is not None:
        return _follow_run(cluster, updates.run.id)
    else:
        _echo(
            [f"{updates.reboot_permit.node} reboots at the request of its operating system"]
            if updates.reboot_permit is not None
            else []
        )
        _echo(
            text.format_run(run)
            if run is not None
            else ["No update has run yet; `quorate update --plan` shows what one would do"]
        )
    return 0 if updates.run is None else _exit_code(updates.run)


@update.command(context_settings=_HELP_SETTINGS)
@click.option("--no-wait", is_flag=True, help="Return when the run goes on.")
@_with_cluster
def resume(cluster: UpdateClient, no_wait: bool) -> int:
    """Continue an update that is held or has stopped.

    A node that had a problem checks for packages again, and repeats all steps.
    """
    run = cluster.query_updates().run
    cluster.request_change("resume", run.id if run is not None else "")
    return _detach() if no_wait or run is None else _follow_run(cluster, run.id)


@update.command(context_settings=_HELP_SETTINGS)
@_with_cluster
def abandon(cluster: UpdateClient) -> int:
    """End an update. All nodes accept services again.

    A node that is installing completes that, and comes back. Installed packages are not rolled back.
    """
    from quorate.analysis.update import text

    cluster.request_change("abandon")
    updates = cluster.query_updates()
    if updates.run is not None:
        click.echo(f"The update ends when {updates.run.node} is back; `quorate update status --wait` follows it")
        return EXIT_STILL_RUNNING
    click.echo("The update is abandoned")
    last_run = next(reversed(updates.finished_runs), None)
    _echo(
        text.format_turns(last_run)
        if last_run is not None and last_run.step is UpdateStep.ABANDONED and time.time() - last_run.step_began_at < 60
        else ()
    )
    return 0


@update.command(hidden=True)
@click.argument("what", type=click.Choice(["clear", "check"]))
@click.argument("node")
@_with_cluster
def look(cluster: UpdateClient, what: str, node: str) -> int:
    """Check whether the cluster can do without NODE (clear), or whether NODE could start the services (check).

    The updater calls this command, because it cannot run the scheduler itself.
    """
    from quorate.analysis.update.plan import readiness_problems
    from quorate.diagnosis.doctor.departure import objection_to_leaving, objection_to_stopping_primary
    from quorate.tools.setup.check import faulty_arbiters

    reply, cib = cluster.status_and_cib()
    run = reply.updates.run if reply.updates is not None else None
    options = run.options if run is not None else _DEFAULT_OPTIONS
    is_member = any(member.name == node for member in reply.nodes)
    # A remote node has no quorate.toml, and cannot query the other nodes.
    settings = cluster.settings() if is_member else None
    if what == "clear":  # whether the cluster can do without the node
        unavailable_arbiters = tuple(faulty_arbiters(settings)) if settings is not None else ()
        # A replica on the previously updated node may still be catching up.
        may_be_catching_up = run is not None and any(turn.ended_at for turn in run.node_turns)
        deadline = clock.now() + (options.timeout_s // 2 * SECOND if may_be_catching_up else 0)
        while problem := in_words(
            objection_to_leaving(
                cib,
                reply,
                settings,
                node,
                local_now(cluster.environ),
                options.stoppable_primitives,
                unavailable_arbiters,
            )
        ):
            if clock.now() >= deadline:
                break
            time.sleep(CATCH_UP_POLL_SECONDS)
            reply, cib = cluster.status_and_cib()
            # stop waiting if the run has moved on or ended
            if (
                run is None
                or reply.updates is None
                or reply.updates.run is None
                or reply.updates.run.order_key != run.order_key
            ):
                break
        # The DC waits for a switchover, unless it has an older release.
        problem = problem or in_words(objection_to_stopping_primary(reply, node))
    else:
        unchecked_lines: list[str] = []
        checks_readiness = settings is not None and options.checks_readiness
        problem = (
            next(readiness_problems(cluster.environ, reply, cib, node, report=unchecked_lines.append), "")
            if checks_readiness
            else ""
        )
        if unchecked_lines and not problem:  # after a failure these lines would hide the real reason
            click.echo("\n".join(unchecked_lines))
    if problem:
        raise CommandFailed(Exit.UNSAFE, problem)
    return 0
