"""`quorate drill --check [SERVICE...]` and `quorate drill SERVICE [--hard]`.

A drill is a test failover: it moves a service to another node and back, and measures the outage. The service's *home*
is the node on which it ran before. With `--check`, the command only asks the nodes whether they could start the
services.
"""

from __future__ import annotations

import os
import secrets
import shlex
import signal
import sys
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path

import click
import msgspec

from quorate.analysis.drill import text
from quorate.analysis.drill.check import Checked, check, remember
from quorate.analysis.drill.services import (
    DrilledService,
    able,
    against_power_cut,
    hindrances,
    objections,
    place_of,
    services,
)
from quorate.analysis.drill.trial import DOWN, DrillPlan, ProbingClient, Trial
from quorate.base import atomic_file
from quorate.base.locations import config_path
from quorate.checks.programs import NotChecked, require_trusted
from quorate.checks.trusted_paths import command_paths
from quorate.core.scheduler import unpack
from quorate.model.cib import Cib, CibError
from quorate.model.harmless import one_line
from quorate.model.messages import protocol
from quorate.model.settings import Settings, SettingsError
from quorate.model.state import fencings as fencing_record
from quorate.model.state.drills import Drill, DrillRecord
from quorate.tools import drills
from quorate.tools.backends import Backend, open_backend
from quorate.tools.commands.constraints import clear
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.invocation import from_process
from quorate.tools.node_files import read_settings
from quorate.tools.staging import is_agreed

LIMIT_SECONDS, HARD_LIMIT_SECONDS = 300, 900
REFUSED, NOT_DONE = 1, 2  # exit codes


class DrilledCluster(msgspec.Struct, frozen=True):
    """The connection to the cluster, and a snapshot of its status and CIB."""

    backend: Backend
    environ: dict[str, str]
    settings: Settings
    status: protocol.StatusReply
    cib: Cib


@click.command(
    context_settings={"help_option_names": ["-h", "--help"]},
    epilog="Exit codes of --check, as of `quorate doctor`: 0 nothing was found; 1 the nodes differ; 2 a node could not start a service; "
    "3 not everything could be checked. Of a drill: 0 the service was taken over and is back; 1 nothing was done; 2 it was stopped or has "
    "failed.",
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
    help="Measure with this command. It must end with 0 when the service answers.",
)
@click.option(
    "--report",
    "file",
    type=click.Path(dir_okay=False),
    help="Write a report to this file: HTML if its name ends with .html, else text.",
)
@click.option("--json", "is_json", is_flag=True, help="With --check: print JSON.")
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
        raise click.UsageError("--check only compares: of the other options only --json goes with it")
    if not is_check and (len(names) != 1 or is_json):
        raise click.UsageError("give one SERVICE, or --check")
    try:
        with _cluster() as cluster:
            if is_check:
                return _checked(cluster, names, is_json)
            limit = limit_s or (HARD_LIMIT_SECONDS if is_hard else LIMIT_SECONDS)
            return _tried(
                cluster,
                names[0],
                is_hard=is_hard,
                target=target,
                limit_s=limit,
                program=program or "",
                file=file,
                yes=yes,
            )
    except CommandFailed as failure:
        click.echo(f"quorate: {failure.message}", err=True)
        return int(failure.code)


@contextmanager
def _cluster() -> Iterator[DrilledCluster]:
    call = from_process("quorate", sys.argv[1:])
    try:
        settings = read_settings(config_path(None))
    except SettingsError as error:
        raise CommandFailed(Exit.CONFIG, str(error.mistakes[0])) from None
    call.environ = {**call.environ, "QUORATE_RUN": call.environ.get("QUORATE_RUN") or settings.run_dir}
    with closing(open_backend(call)) as backend:
        if not backend.live:
            raise CommandFailed(
                Exit.UNIMPLEMENT_FEATURE, "A drill needs the running cluster: unset CIB_file and CIB_shadow"
            )
        status = backend.status()
        try:
            yield DrilledCluster(backend, dict(call.environ), settings, status, Cib.parse(status.cib or b""))
        except CibError as error:
            raise CommandFailed(Exit.DATAERR, f"The configuration cannot be read: {error}") from None


def _checked(cluster: DrilledCluster, names: tuple[str, ...], is_json: bool) -> int:
    checked = check(cluster.environ, cluster.status, cluster.cib, names)
    forgetful = remember(cluster.environ, checked) if checked.services else ()
    if is_json:
        click.echo(text.as_json(checked))
    else:
        for line in text.of_check(checked):
            click.echo(one_line(line))
    if forgetful:
        click.echo(f"The doctor on {', '.join(forgetful)} will not know this result", err=True)
    return text.exit_code(checked)


def _tried(
    cluster: DrilledCluster,
    name: str,
    *,
    is_hard: bool,
    target: str | None,
    limit_s: int,
    program: str,
    file: str | None,
    yes: bool,
) -> int:
    """Check the preconditions, plan the drill, ask for confirmation and execute it. Return the exit code."""
    now = int(time.time())
    (service,) = services(cluster.cib, now, (name,))
    # left over from an earlier drill
    clear(cluster.backend, unpack(cluster.cib.root, now), service.id, expired=True)
    cib = cluster.backend.cib()
    wrong = _wrong(cluster, cluster.status, cib, service, is_hard)
    home = service.active[0] if service.active else ""
    if target is not None and not wrong and target not in service.nodes:
        wrong.append(f"{target} may not run {service.id}; {' or '.join(service.nodes)} may")
    if target is not None and not wrong and target == home:
        wrong.append(f"{service.id} runs on {target} already")
    if wrong:
        return _refused(wrong)
    click.echo("Asking the nodes whether they could start it ...")
    checked = check(cluster.environ, cluster.status, cib, (service.id,))
    remember(cluster.environ, checked)
    chosen = _target(able(service, home, cib, now), service, target, checked)
    if chosen is None:
        for line in text.of_check(checked):
            click.echo(one_line(line))
        return _refused(
            [f"{service.id} would perhaps not start on {target or 'any other node'}; mend what is named above"]
        )
    plan = _planned(cluster, DrillPlan(service=service, home=home, target=chosen, is_hard=is_hard, limit_s=limit_s))
    if DOWN in (plan.there_ms, plan.back_ms):
        return _refused([f"in the simulation {service.id} stays down; `quorate prove` says why"])
    for line in _announcement(plan):
        click.echo(one_line(line))
    if not yes and not is_agreed("Begin", "Nothing was moved"):
        return REFUSED
    status = cluster.backend.status()  # the check and the prompt took time, so the status may be stale
    cluster = msgspec.structs.replace(cluster, status=status, cib=Cib.parse(status.cib or b""))
    if changed := _changed(cluster, plan):
        return _refused(changed)
    return _carried_out(cluster, plan, checked, program, file)


def _wrong(
    cluster: DrilledCluster, status: protocol.StatusReply, cib: Cib, service: DrilledService, is_hard: bool
) -> list[str]:
    """Return the reasons why the service must not be drilled now."""
    now = int(time.time())
    wrong = list(objections(service, status, cib, now))
    home = service.active[0] if service.active else ""
    if is_hard and not wrong:
        wrong += against_power_cut(home, status.node, _fencings(cluster), now)
    if not wrong and place_of(cib, now, service) is None:
        wrong.append(
            f"{service.id} is being started or stopped, or a part of it has failed; `quorate explain {service.id}` says why"
        )
    return wrong or list(hindrances(service, home, status, cib, now, cluster.settings if is_hard else None))


def _changed(cluster: DrilledCluster, plan: DrillPlan) -> list[str]:
    """Return the reasons why the plan is no longer valid."""
    now = int(time.time())
    (service,) = services(cluster.cib, now, (plan.service.id,))
    if wrong := _wrong(cluster, cluster.status, cluster.cib, service, plan.is_hard):
        return wrong
    if place_of(cluster.cib, now, service) != plan.home:
        return [f"{service.id} has left {plan.home} meanwhile; begin again"]
    if plan.target not in able(service, plan.home, cluster.cib, now):
        return [f"{plan.target} cannot run {service.id} any more; `quorate explain {service.id}` says why"]
    return []


def _refused(reasons: list[str]) -> int:
    for reason in reasons:
        click.echo(f"quorate: {one_line(reason)}", err=True)
    click.echo("Nothing was moved", err=True)
    return REFUSED


def _target(nodes: tuple[str, ...], service: DrilledService, wanted: str | None, checked: Checked) -> str | None:
    """Return the node to move the service to: the requested one of `nodes`, or else the first.

    Nodes that could not start the service are excluded.
    """
    fit = [node for node in nodes if not any(each.severity == "error" for each in checked.of(service, node))]
    return next((node for node in fit if wanted in (None, node) and node in checked.nodes), None)


def _fencings(cluster: DrilledCluster) -> dict[str, fencing_record.Tried]:
    try:
        return fencing_record.parse(Path(cluster.settings.state_dir, fencing_record.NAME).read_bytes()) or {}
    except FileNotFoundError:
        return {}
    except OSError as error:
        raise CommandFailed(
            Exit.INSUFFICIENT_PRIV, f"The record of fencings cannot be read: {error.strerror}; run as root"
        ) from None


def _planned(cluster: DrilledCluster, plan: DrillPlan) -> DrillPlan:
    """Return the plan with the outage times that the simulator predicts."""
    from quorate.analysis.drill.predicted import by_move, by_power, predicted_ms
    from quorate.analysis.proof.inputs import NothingToProve, read

    click.echo("Simulating it ...")
    try:
        inputs = read(None, None)
    except (NothingToProve, SettingsError):
        return plan
    moved = predicted_ms(inputs, plan.service, by_move(plan.service, plan.home, plan.target))
    cut = predicted_ms(inputs, plan.service, by_power(plan.home, plan.target), (plan.home,)) if plan.is_hard else moved
    return msgspec.structs.replace(plan, there_ms=cut, back_ms=moved)


def _announcement(plan: DrillPlan) -> Iterator[str]:
    name, home, target = plan.service.id, plan.home, plan.target
    if plan.is_hard:
        yield f"The power of {home} will be cut, and all that runs there is taken over. {name} goes back when {home} has booted."
        yield f"Until then {name} has one node less to run on."
    else:
        yield f"{name} will move from {home} to {target}, and back."
    yield f"Predicted: no answer for {text.seconds(plan.there_ms)} on the way there, {text.seconds(plan.back_ms)} on the way back."
    yield f"After {plan.limit_s} s it goes back to {home} by itself. Ctrl-C and `crm resource clear {name}` end the drill."


@contextmanager
def _stoppable() -> Iterator[None]:
    """Treat termination signals like Ctrl-C, so that the service moves back before the command exits."""

    def stop(number: int, frame: object) -> None:
        raise KeyboardInterrupt

    before = {each: signal.signal(each, stop) for each in (signal.SIGTERM, signal.SIGHUP)}
    try:
        yield
    finally:
        for each, handler in before.items():
            signal.signal(each, handler)


def _say(line: str) -> None:
    """Print a line, ignoring errors. The service must move back even if the terminal has been closed."""
    with suppress(OSError):
        click.echo(one_line(line))


def _carried_out(cluster: DrilledCluster, plan: DrillPlan, checked: Checked, program: str, file: str | None) -> int:
    root = cluster.cib.root
    begun = Drill(
        id=secrets.token_hex(6),
        service=plan.service.id,
        at=int(time.time()),
        is_hard=plan.is_hard,
        by=os.environ.get("SUDO_USER") or os.environ.get("USER") or "root",
        version=".".join(root.get(each) or "0" for each in ("admin_epoch", "epoch", "num_updates")),
    )
    try:
        if words := shlex.split(program):
            require_trusted(words[0], command_paths(words))
    except NotChecked as refusal:
        return _refused([str(refusal)])
    client = ProbingClient(_addresses(cluster.cib, plan.service), checked.ports, program)
    is_measured = client.begin()
    if not is_measured and program:
        return _refused(
            [f"`{program}` fails while {plan.service.id} runs; it must end with 0 when the service answers"]
        )
    begun = msgspec.structs.replace(begun, client=client.name if is_measured else "")
    nodes = tuple(node.name for node in cluster.status.nodes if node.manager)
    drills.tell(cluster.environ, DrillRecord(drills=(begun,)), nodes)
    try:
        with _stoppable():
            done = Trial(plan, cluster.backend, client if is_measured else None, _say).run(begun)
    except CommandFailed as failure:  # nothing was started
        drills.tell(
            cluster.environ, DrillRecord(drills=(msgspec.structs.replace(begun, outcome=failure.message),)), nodes
        )
        raise
    finally:
        client.close()
    drills.tell(cluster.environ, DrillRecord(drills=(done,)), nodes)
    for step in done.steps:
        what, origin, target, predicted, measured, took = text.row(step)
        _say(
            f"{what + ':':<10} {origin} to {target}: no answer for {measured} (predicted {predicted}), complete after {took}"
        )
    _say(f"Done: {plan.service.id} is back on {plan.home}" if done.is_done else f"NOT DONE: {done.outcome}")
    if file is not None:
        write = text.as_html if file.endswith((".html", ".htm")) else text.as_text
        try:
            atomic_file.write(Path(file), write(done, cluster.status.cluster, checked).encode(), 0o644, durable=False)
        except OSError as error:
            click.echo(f"quorate: the report cannot be written to {file}: {error.strerror}", err=True)
    return 0 if done.is_done else NOT_DONE


def _addresses(cib: Cib, service: DrilledService) -> list[str]:
    """Return the virtual (floating) IP addresses of the service."""
    found = []
    for primitive in cib.root.iter("primitive"):
        if primitive.get("id") in service.parts and (primitive.get("type") or "").startswith(
            ("IPaddr", "SharedAddress")
        ):
            pairs = {pair.get("name"): pair.get("value") for pair in primitive.iterfind("instance_attributes/nvpair")}
            if pairs.get("ip"):
                found.append(str(pairs["ip"]))
    return found
