"""The commands `quorate drill --check [SERVICE...]` and `quorate drill SERVICE [--hard]`.

A drill is a test failover: it moves a service to another node and back, and measures the outage. The service's *home*
is the node on which it ran before the drill. A *hard* drill powers that node off with its fence device. With `--check`,
the command only asks the nodes whether they could start the services.
"""

from __future__ import annotations

import json
import os
import secrets
import shlex
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, nullcontext, redirect_stdout, suppress
from pathlib import Path

import click
import msgspec

from quorate.analysis.drill import check_verdict, text
from quorate.analysis.drill.check import (
    ReadinessCheckResult,
    check_readiness,
    compare_nodes,
    complete_check,
    store_result,
)
from quorate.analysis.drill.plan_text import format_plan, format_plan_json
from quorate.analysis.drill.services import (
    DrilledService,
    current_node,
    drill_objections,
    drill_targets,
    find_services,
    lasting_losses,
    move_objections,
    power_cut_objections,
    primary_successor,
)
from quorate.analysis.drill.trial import DrillPlan, DrillRunner, ProbingClient
from quorate.base import atomic_file
from quorate.base.checks.programs import NotChecked, require_trusted
from quorate.base.checks.trusted_paths import command_paths
from quorate.base.local_time import local_now
from quorate.base.locations import config_path
from quorate.core.scheduler import unpack
from quorate.diagnosis.prediction import LiveState
from quorate.model.cib import Cib, CibError
from quorate.model.cib.resolved import resolved
from quorate.model.messages import protocol
from quorate.model.settings import Settings, SettingsError
from quorate.model.state import fencings as fencing_record
from quorate.model.state.drills import Drill, DrillRecord
from quorate.model.text.escaping import escape_one_line
from quorate.tools.backends import Backend, open_backend
from quorate.tools.cluster import drills
from quorate.tools.command_line.progress import set_step
from quorate.tools.command_line.staging import ask_confirmation
from quorate.tools.commands.constraints import clear_move_constraints
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.invocation import invocation_from_process
from quorate.tools.node.node_files import read_settings

DEFAULT_LIMIT_SECONDS, POWER_CUT_LIMIT_SECONDS = 300, 900
EXIT_REFUSED, EXIT_NOT_DONE = 1, 2


class ClusterSnapshot(msgspec.Struct, frozen=True):
    """The connection to the cluster, and a snapshot of its status and CIB."""

    backend: Backend
    environ: dict[str, str]
    settings: Settings
    status: protocol.StatusReply
    cib: Cib

    def live_state(self, now: int) -> LiveState:
        return LiveState(cib=self.cib, now=now, status=self.status, settings=self.settings)


class _Outcome(msgspec.Struct, frozen=True):
    """How far the command got with a drill."""

    exit_code: int
    plan: DrillPlan | None = None
    result: Drill | None = None
    refusals: tuple[str, ...] = ()


@click.command(
    context_settings={"help_option_names": ["-h", "--help"]},
    epilog="Exit codes of --check: 0 nothing was found;"
    " 1 the nodes differ or have the same weakness;"
    " 2 a service is down or could not fail over; 3 not everything could be checked. "
    "Of a drill: 0 the service failed over and is back; 1 nothing was done; 2 it was stopped or has failed.",
)
@click.argument("names", nargs=-1, metavar="[SERVICE]...")
@click.option(
    "--check",
    "is_check",
    is_flag=True,
    help="Only ask each node whether it could start the services. Nothing is started or stopped.",
)
@click.option("--hard", "is_hard", is_flag=True, help="Cut the power of the active node with its fence device.")
@click.option(
    "--to", "target", metavar="NODE", help="Move the service to this node. Default: the next one that may run it."
)
@click.option(
    "--limit",
    "limit_s",
    type=click.IntRange(10, 86_400),
    metavar="SECONDS",
    help="After this time the service goes back, whatever happens. Default: 300; with --hard 900.",
)
@click.option(
    "--ask",
    "program",
    metavar="PROGRAM",
    help="Measure with this command. It must exit with 0 when the service answers.",
)
@click.option(
    "--report",
    "file",
    type=click.Path(dir_okay=False),
    help="Write a report to this file: HTML if its name ends with .html, else text.",
)
@click.option("--json", "is_json", is_flag=True, help="Print JSON. Without --check and --yes, print only the plan.")
@click.option("-y", "--yes", is_flag=True, help="Do not ask.")
def drill(
    names: tuple[str, ...],
    is_check: bool,
    is_hard: bool,
    target: str | None,
    limit_s: int | None,
    program: str | None,
    file: str | None,
    is_json: bool,
    yes: bool,
) -> int:
    """Check whether SERVICE could fail over to another node, or really try it.

    With --check, each node compares what the services need with the node where they run. Without it, the service moves
    to another node and back. The command first shows how long the service will be down, and asks for confirmation.
    """
    if is_check and (is_hard or target or limit_s or program or file):
        raise click.UsageError("--check can only be combined with --json")
    if not is_check and len(names) != 1:
        raise click.UsageError("give one SERVICE, or --check")
    try:
        with _connect() as cluster:
            if is_check:
                return _run_check(cluster, names, is_json)
            limit = limit_s or (POWER_CUT_LIMIT_SECONDS if is_hard else DEFAULT_LIMIT_SECONDS)
            with redirect_stdout(sys.stderr) if is_json else nullcontext():
                outcome = _run_drill(
                    cluster,
                    names[0],
                    is_hard=is_hard,
                    target=target,
                    limit_s=limit,
                    probe_command=program or "",
                    report_path=file,
                    confirm=lambda: yes or (not is_json and ask_confirmation("Begin", "Nothing was moved")),
                )
            if is_json and outcome.plan is not None:
                click.echo(format_plan_json(outcome.plan, outcome.result, outcome.exit_code))
            elif is_json:
                click.echo(json.dumps({"exit_code": outcome.exit_code, "refused": outcome.refusals}, indent=2))
            return outcome.exit_code
    except CommandFailed as failure:
        click.echo(f"quorate: {failure.message}", err=True)
        return int(failure.code)


@contextmanager
def _connect() -> Iterator[ClusterSnapshot]:
    invocation = invocation_from_process("quorate", sys.argv[1:])
    try:
        settings = read_settings(config_path(None))
    except SettingsError as error:
        raise CommandFailed(Exit.CONFIG, str(error.problems[0])) from None
    invocation.environ = {
        **invocation.environ,
        "QUORATE_RUN": invocation.environ.get("QUORATE_RUN") or settings.run_dir,
    }
    with closing(open_backend(invocation)) as backend:
        if not backend.live:
            raise CommandFailed(
                Exit.UNIMPLEMENT_FEATURE, "A drill needs the running cluster: unset CIB_file and CIB_shadow"
            )
        status = backend.status()
        try:
            yield ClusterSnapshot(backend, dict(invocation.environ), settings, status, Cib.parse(status.cib or b""))
        except CibError as error:
            raise CommandFailed(Exit.DATAERR, f"The configuration cannot be read: {error}") from None


def _run_check(cluster: ClusterSnapshot, names: tuple[str, ...], is_json: bool) -> int:
    set_step("Asking the nodes whether they could start the services")
    comparison = compare_nodes(cluster.environ, cluster.status, cluster.cib, names)
    check_result = complete_check(cluster.environ, cluster.status, cluster.cib, comparison)
    nodes_without_result = store_result(cluster.environ, check_result) if check_result.services else ()
    set_step("Checking whether the cluster would move them")
    try:
        failover = check_verdict.judge_checked_services(
            config_path(None), cluster.environ, comparison, is_partial=bool(names)
        )
    except SettingsError as error:
        raise CommandFailed(Exit.CONFIG, str(error.problems[0])) from None
    if is_json:
        click.echo(check_verdict.format_json(check_result, failover))
    else:
        for line in check_verdict.format_check(check_result, failover):
            click.echo(escape_one_line(line))
    if nodes_without_result:
        click.echo(f"`quorate doctor --brief` on {', '.join(nodes_without_result)} will not know this result", err=True)
    return check_verdict.exit_code(check_result, failover)


def _run_drill(
    cluster: ClusterSnapshot,
    service_name: str,
    *,
    is_hard: bool,
    target: str | None,
    limit_s: int,
    probe_command: str,
    report_path: str | None,
    confirm: Callable[[], bool],
) -> _Outcome:
    """Check the preconditions, plan the drill, ask for confirmation and execute it."""
    now = local_now()
    if report_path is not None and (problem := _report_path_problem(report_path)):
        return _refuse([problem])
    (service,) = find_services(cluster.cib, now, (service_name,))
    node_names = [node.name for node in cluster.status.nodes]
    if target is not None and target not in node_names:
        return _refuse([f"there is no cluster node {target}; there are: {', '.join(node_names)}"])
    # remove the expired constraints that an earlier drill has left
    clear_move_constraints(cluster.backend, unpack(cluster.cib.root, now), service.id, only_expired=True)
    cib = cluster.backend.cib()
    state = msgspec.structs.replace(cluster, cib=cib).live_state(now)
    obstacles = _obstacles(cluster, cluster.status, cib, service, is_hard)
    home = service.active_nodes[0] if service.active_nodes else ""
    if target is not None and not obstacles and target not in service.allowed_nodes:
        obstacles.append(f"{target} may not run {service.id}; {' or '.join(service.allowed_nodes)} may")
    if target is not None and not obstacles and target == home:
        obstacles.append(f"{service.id} runs on {target} already")
    if obstacles:
        return _refuse(obstacles)
    _announce_step("Asking the nodes whether they could start it ...")
    check_result = check_readiness(cluster.environ, cluster.status, cib, (service.id,))
    store_result(cluster.environ, check_result)
    destination = _choose_target(drill_targets(service, home, state, is_hard=is_hard), service, target, check_result)
    if destination is None:
        for line in text.format_check(check_result):
            click.echo(escape_one_line(line))
        return _refuse([f"{service.id} might not start on {target or 'any other node'}; fix the problems above"])
    _announce_step("Simulating it ...")
    plan = _with_predictions(
        state,
        DrillPlan(
            service=service,
            home=home,
            target=destination,
            is_hard=is_hard,
            time_limit_s=limit_s,
            is_one_way=is_hard and primary_successor(service, home, state) is not None,
        ),
    )
    for way, prediction in (("there", plan.there), ("back", plan.back)):
        if prediction is not None and (losses := lasting_losses(prediction)):
            return _refuse([f"on the way {way}, {losses}; `quorate explain` says why"])
    if plan.is_ruinous:
        return _refuse([f"in the simulation {service.id} stays down or loses writes; `quorate prove` says why"])
    for line in format_plan(plan):
        click.echo(escape_one_line(line))
    if not confirm():
        return _Outcome(EXIT_REFUSED, plan)
    status = cluster.backend.status()  # the check and the prompt took time, so the status may be stale
    cluster = msgspec.structs.replace(cluster, status=status, cib=Cib.parse(status.cib or b""))
    if stale_reasons := _stale_plan_reasons(cluster, plan):
        return _refuse(stale_reasons)
    return _execute_drill(cluster, plan, check_result, probe_command, report_path)


def _obstacles(
    cluster: ClusterSnapshot, status: protocol.StatusReply, cib: Cib, service: DrilledService, is_hard: bool
) -> list[str]:
    """Return the reasons why the service must not be drilled now."""
    now = local_now()
    obstacles = list(drill_objections(service, status, cib, now))
    home = service.active_nodes[0] if service.active_nodes else ""
    if is_hard and not obstacles:
        obstacles += power_cut_objections(home, status.node, _read_fencing_record(cluster), now)
    if not obstacles and current_node(cib, now, service) is None:
        obstacles.append(
            f"{service.id} is being started or stopped, or a part of it has failed; `quorate explain {service.id}` says why"
        )
    return obstacles or list(move_objections(service, home, status, cib, now, cluster.settings if is_hard else None))


def _stale_plan_reasons(cluster: ClusterSnapshot, plan: DrillPlan) -> list[str]:
    """Return the reasons why the plan is no longer valid."""
    now = local_now()
    (service,) = find_services(cluster.cib, now, (plan.service.id,))
    if obstacles := _obstacles(cluster, cluster.status, cluster.cib, service, plan.is_hard):
        return obstacles
    if current_node(cluster.cib, now, service) != plan.home:
        return [f"{service.id} has left {plan.home} meanwhile; begin again"]
    if plan.target not in drill_targets(service, plan.home, cluster.live_state(now), is_hard=plan.is_hard):
        return [f"{plan.target} cannot run {service.id} any more; `quorate explain {service.id}` says why"]
    return []


def _refuse(reasons: list[str]) -> _Outcome:
    for reason in reasons:
        click.echo(f"quorate: {escape_one_line(reason)}", err=True)
    click.echo("Nothing was moved", err=True)
    return _Outcome(EXIT_REFUSED, refusals=tuple(reasons))


def _choose_target(
    nodes: tuple[str, ...], service: DrilledService, requested: str | None, check_result: ReadinessCheckResult
) -> str | None:
    """Return the node to move the service to: `requested` if it is in `nodes`, or the first node if none is requested.

    Nodes that could not start the service are excluded. Return None if no node is left.
    """
    ready_nodes = [
        node
        for node in nodes
        if not any(problem.severity == "error" for problem in check_result.problems_of(service, node))
    ]
    return next((node for node in ready_nodes if requested in (None, node) and node in check_result.nodes), None)


def _read_fencing_record(cluster: ClusterSnapshot) -> dict[str, fencing_record.FencingAttempts]:
    try:
        return (
            fencing_record.parse_record(Path(cluster.settings.state_dir, fencing_record.FILE_NAME).read_bytes()) or {}
        )
    except FileNotFoundError:
        return {}
    except OSError as error:
        raise CommandFailed(
            Exit.INSUFFICIENT_PRIV, f"The record of fencings cannot be read: {error.strerror}; run as root"
        ) from None


def _with_predictions(state: LiveState, plan: DrillPlan) -> DrillPlan:
    from quorate.analysis.drill.predicted import with_predictions
    from quorate.analysis.prediction import EventSimulation

    return with_predictions(plan, state, EventSimulation())


def _report_path_problem(path: str) -> str | None:
    """Return why a report could not be written to this path, or None if it could."""
    try:
        with tempfile.TemporaryFile(dir=Path(path).parent):
            return None
    except OSError as error:
        return f"the report cannot be written to {path}: {error.strerror}; give --report a file in a writable directory"


@contextmanager
def _signals_as_interrupt() -> Iterator[None]:
    """Treat termination signals like Ctrl-C, so that the service moves back before the command exits."""

    def on_signal(signal_number: int, frame: object) -> None:
        raise KeyboardInterrupt

    old_handlers = {
        signal_number: signal.signal(signal_number, on_signal) for signal_number in (signal.SIGTERM, signal.SIGHUP)
    }
    try:
        yield
    finally:
        for signal_number, handler in old_handlers.items():
            signal.signal(signal_number, handler)


def _print_line(line: str) -> None:
    """Print a line, ignoring errors. The service must move back even if the terminal has been closed."""
    with suppress(OSError):
        click.echo(escape_one_line(line))


def _announce_step(line: str) -> None:
    """Print the step that begins, and name it in the progress line."""
    set_step(line)
    _print_line(line)


def _execute_drill(
    cluster: ClusterSnapshot,
    plan: DrillPlan,
    check_result: ReadinessCheckResult,
    probe_command: str,
    report_path: str | None,
) -> _Outcome:
    root = cluster.cib.root
    record = Drill(
        id=secrets.token_hex(6),
        service=plan.service.id,
        at=int(time.time()),
        cuts_power=plan.is_hard,
        user=os.environ.get("SUDO_USER") or os.environ.get("USER") or "root",
        cib_version=".".join(root.get(attribute) or "0" for attribute in ("admin_epoch", "epoch", "num_updates")),
    )
    try:
        if argv := shlex.split(probe_command):
            require_trusted(argv[0], command_paths(argv))
    except NotChecked as refusal:
        return _refuse([str(refusal)])
    client = ProbingClient(_virtual_ips(cluster.cib, plan.service), check_result.ports, probe_command)
    is_measured = client.start()
    if not is_measured and probe_command:
        return _refuse(
            [f"`{probe_command}` fails while {plan.service.id} runs; it must exit with 0 when the service answers"]
        )
    record = msgspec.structs.replace(record, probe_target=client.name if is_measured else "")
    # Record the drill on every node whose manager (quorate's main daemon) is running.
    nodes = tuple(node.name for node in cluster.status.nodes if node.has_manager)
    drills.broadcast_drill_update(cluster.environ, DrillRecord(drills=(record,)), nodes)
    try:
        with _signals_as_interrupt():
            result = DrillRunner(plan, cluster.backend, client if is_measured else None, _announce_step).run(record)
    except CommandFailed as failure:  # nothing was started
        drills.broadcast_drill_update(
            cluster.environ, DrillRecord(drills=(msgspec.structs.replace(record, outcome=failure.message),)), nodes
        )
        raise
    finally:
        client.close()
    drills.broadcast_drill_update(cluster.environ, DrillRecord(drills=(result,)), nodes)
    for step in result.steps:
        _print_line(text.format_step(step, result))
    place = f"runs on {plan.target}" if plan.is_one_way else f"is back on {plan.home}"
    _print_line(f"Done: {plan.service.id} {place}" if result.is_done else f"NOT DONE: {result.outcome}")
    if report_path is not None:
        format_report = text.format_html_report if report_path.endswith((".html", ".htm")) else text.format_text_report
        try:
            atomic_file.write(
                Path(report_path),
                format_report(result, cluster.status.cluster, check_result).encode(),
                0o644,
                durable=False,
            )
        except OSError as error:
            click.echo(f"quorate: the report cannot be written to {report_path}: {error.strerror}", err=True)
    return _Outcome(0 if result.is_done else EXIT_NOT_DONE, plan, result)


def _virtual_ips(cib: Cib, service: DrilledService) -> list[str]:
    """Return the virtual (floating) IP addresses of the service."""
    return [
        ip
        for primitive in resolved(cib).primitives()
        if primitive.id in service.primitive_ids
        and (primitive.agent_type == "address" or primitive.agent_type.startswith(("IPaddr", "SharedAddress")))
        and (ip := primitive.parameters().get("ip"))
    ]
