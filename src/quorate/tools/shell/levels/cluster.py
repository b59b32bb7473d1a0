"""The shell level `cluster`: status, health checks, and starting, stopping, adding and removing nodes.

Commands reach other nodes over the cluster's own channel, never over ssh. A stopped node cannot be reached that way, so
the user is told to start it locally.

The settings are the contents of quorate.toml.
"""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
import time
from pathlib import Path

from quorate.base.locations import config_file
from quorate.base.manual import with_installed_pages
from quorate.diagnosis.doctor import Finding, Severity, examine_cluster, impact_of_leaving
from quorate.diagnosis.prediction.text import format_services
from quorate.model import python
from quorate.model.messages import protocol
from quorate.model.node_names import canonical_name
from quorate.model.settings import SettingsError
from quorate.model.values import parse_digits
from quorate.model.words import in_words
from quorate.tools.installation import stand_ins
from quorate.tools.installation.layout import UNIT_NAME, has_systemd

from ...doctor.gathering import gather_facts
from ...doctor.text import format_verdict
from ...failure import CommandFailed, Exit
from ...monitor import overview
from ...node.node_files import (
    LEAVE_TIMEOUT_S,
    has_stack_exited,
    is_manager_running,
    read_settings,
    wait_for_nodes_to_leave,
)
from ...setup.check import faulty_arbiters
from .. import completions
from ..session import Session
from ..structure import did_you_mean
from . import Command, CommandHandler, Level
from .node import format_absence

STARTUP_TIMEOUT_SECONDS = 120
POLL_SECONDS = 0.5
_READY_STATES = ("S_IDLE", "S_NOT_DC", "S_POLICY_ENGINE", "S_TRANSITION_ENGINE")


def _query_status(session: Session, *, cib: bool = False) -> protocol.StatusReply:
    if not session.is_live:
        raise CommandFailed(Exit.DISCONNECT, "this needs a running cluster; CIB_file or CIB_shadow is set")
    return session.backend.status(cib=cib)


def _status(session: Session, args: list[str]) -> int:
    status = _query_status(session, cib=True)
    session.print_text(overview.format_status(status).rstrip())
    return 0 if status.quorate else 1


def _health(session: Session, args: list[str]) -> int:
    """Print one line for each health check, and return 1 if any check fails."""
    status = _query_status(session)
    # A node is online if it is up (`in_view`) and its manager is a cluster member.
    absent_nodes = [node.name for node in status.nodes if not (node.in_view and node.has_manager)]
    down_links = [f"{link.peer} over {link.link}" for link in status.links if not link.up]
    checks = [
        ("quorum", status.quorate, f"{status.votes} of {status.expected_votes} votes"),
        ("DC", status.dc is not None, status.dc or "there is no DC; check quorum and links"),
        (
            "nodes",
            not absent_nodes,
            f"not members: {', '.join(absent_nodes)}" if absent_nodes else f"all {len(status.nodes)} are members",
        ),
        (
            "links",
            not down_links,
            f"down: {', '.join(down_links)}" if down_links else f"all {len(status.links)} are up",
        ),
        _check_configuration(session),
        _check_failed_actions(session),
        *_check_safety(session),
    ]
    for name, is_ok, text in checks:
        session.print_line(f"{'ok  ' if is_ok else 'BAD '} {name:<13} {text}")
    for banner in status.banners:  # the manager's warnings, as shown at the top of the status
        session.print_line(f"BAD  {'safety':<13} {with_installed_pages(banner)}")
    return 0 if all(is_ok for _, is_ok, _ in checks) and not status.banners else 1


def _format_remedy(finding: Finding) -> str:
    return f"this results from the finding {finding.caused_by}" if finding.caused_by else in_words(finding.remedy)


def _check_safety(session: Session) -> list[tuple[str, bool, str]]:
    """Return a failed check for each finding that `quorate doctor` rates as unsafe.

    If there are none, return one passed check with the doctor's summary. A check is (name, passed, text).
    """
    try:
        node_data = gather_facts(_config_path(session), None, session.call.environ)
    except SettingsError as error:
        return [("safety", False, f"{error.problems[0]}")]
    diagnosis = examine_cluster(node_data.facts)
    unsafe_findings = [finding for finding in diagnosis.findings if finding.severity >= Severity.UNSAFE]
    if unsafe_findings:
        return [
            ("safety", False, f"{in_words(finding.problem)}; {_format_remedy(finding)} (quorate doctor)")
            for finding in unsafe_findings
        ]
    return [
        (
            "safety",
            True,
            f"{format_verdict(diagnosis, node_data)}" + ("; see quorate doctor" if diagnosis.findings else ""),
        )
    ]


def _check_configuration(session: Session) -> tuple[str, bool, str]:
    code, _, err = session.run_captured("crm_verify", "-L", "-V")
    messages = [line for line in err.splitlines() if line.startswith(("error:", "warning:"))]
    return (
        "configuration",
        code == 0,
        "valid" if code == 0 else "; ".join(messages) or "not valid; see crm_verify -L -V",
    )


def _check_failed_actions(session: Session) -> tuple[str, bool, str]:
    code, out, err = session.run_captured("crm_mon", "-1", "--include=none,failures", "--output-as=text")
    failed_actions = [line.strip(" *") for line in out.splitlines() if line.startswith("  * ")]
    if code:
        return "resources", False, err.strip()
    return "resources", not failed_actions, "; ".join(failed_actions) if failed_actions else "no failed actions"


def _start(session: Session, args: list[str]) -> int:
    """Start the cluster on this node through systemd. For another node, tell the user to start it there."""
    if "--all" in args:
        return session.error(
            "nothing was started: quorate does not use ssh, so --all cannot reach a stopped node; "
            "run `crm cluster start` on each node"
        )
    if args:
        return session.error(
            f"{', '.join(args)} cannot be reached until quorate runs there; "
            "run `crm cluster start` (or `quorate run`) on it"
        )
    try:
        status = _query_status(session)
    except CommandFailed:
        return _start_local_node(session)
    session.info(f"{status.node} is already running")
    return 0


def _start_local_node(session: Session) -> int:
    if not has_systemd():
        return session.error("systemd does not run here: start this node with `quorate run` under its service manager")
    process = subprocess.run(
        ["systemctl", "start", UNIT_NAME], capture_output=True, text=True, errors="replace", check=False
    )
    if process.returncode:
        return session.error(f"systemctl start {UNIT_NAME}: {process.stderr.strip()}")
    session.info("started")
    return 0


def _stop(session: Session, args: list[str]) -> int:
    """Stop the cluster on the given nodes, and wait until they have left.

    Each node hands over its resources, leaves the cluster and exits. If that would lose quorum or stop a service, the
    user is warned first and must confirm.
    """
    force = session.options.force or "--force" in args
    args = [arg for arg in args if arg != "--force"]
    status = _query_status(session)
    node_names = [node.name for node in status.nodes]
    requested_nodes = (
        node_names if args == ["--all"] else [canonical_name(arg, node_names) for arg in args] or [status.node]
    )
    for name in requested_nodes:
        if name not in node_names:
            return session.error(f"{name} is not a node of the cluster{did_you_mean(name, node_names)}")
    running_nodes = [node.name for node in status.nodes if node.has_manager]
    if not _confirm_stop(session, status, [name for name in requested_nodes if name in running_nodes], force):
        return session.error(f"nothing was done; to stop anyway: crm cluster stop {shlex.join([*args, '--force'])}")
    exit_code = 0
    for node in (node for node in status.nodes if node.name in requested_nodes and not node.has_manager):
        if node.presence in ("down", "left", "lapsed"):
            session.info(f"{node.name} does not run")
        else:
            absence = format_absence(session, node.name) or f"the manager of {node.name} is down"
            exit_code = session.error(f"{absence}; it cannot be asked to stop, see `crm status`")
    # Stop this node last, because the requests to the other nodes go through it.
    for name in sorted(
        (node_name for node_name in requested_nodes if node_name in running_nodes),
        key=lambda node_name: node_name == status.node,
    ):
        session.backend.request("shutdown", node=name)
        session.info(f"{name} is asked to hand over its resources and leave")
    leaving_nodes = {name for name in requested_nodes if name in running_nodes}
    return _wait_until_stopped(session, status.node, leaving_nodes) or exit_code


def _wait_until_stopped(session: Session, local_node: str, leaving_nodes: set[str]) -> int:
    """Wait until the nodes have left, so that the next command finds them stopped."""
    if remaining_nodes := wait_for_nodes_to_leave(
        leaving_nodes, lambda: _member_names(session, local_node, leaving_nodes)
    ):
        return session.error(
            f"{' '.join(remaining_nodes)}: did not leave within {LEAVE_TIMEOUT_S:g} s; `crm status` shows what is blocking the shutdown"
        )
    if local_node in leaving_nodes:
        stand_ins.wait_until_stopped(Path("/"))
    return 0


def _member_names(session: Session, local_node: str, leaving_nodes: set[str]) -> set[str]:
    """Return the cluster members as this node sees them.

    If this node leaves, only it is returned, until all its cluster processes have exited. Its manager is not asked,
    because a query that meets its exit would wait for a successor.
    """
    try:
        settings = read_settings(_config_path(session))
    except SettingsError:  # this user may not have permission to read the file
        settings = None
    if settings is not None and local_node in leaving_nodes:
        return set() if has_stack_exited(settings) else {local_node}
    if settings is None or is_manager_running(settings):
        try:
            return {node.name for node in session.backend.status(cib=False).nodes if node.in_view}
        except CommandFailed:
            session.reopen()
    return leaving_nodes if settings is not None and not has_stack_exited(settings) else set()


def _confirm_stop(session: Session, status: protocol.StatusReply, leaving_nodes: list[str], force: bool) -> bool:
    """Return whether to stop the nodes.

    If that would lose quorum or stop a service, the user must confirm or force it.
    """
    if not leaving_nodes:
        return True
    try:
        settings = read_settings(_config_path(session))
    except SettingsError:  # no permission, or the file is being edited: assume simple majority quorum
        settings = None
    cib, now = session.cib(), session.call.now()
    impact = impact_of_leaving(cib, status, settings, leaving_nodes, now)
    # Quorum would then depend on these arbiters (third-party voters, like Corosync's qdevice). Test them, and compute
    # the impact again without those that do not work.
    if impact.needed_arbiters and settings is not None:
        impact = impact_of_leaving(cib, status, settings, leaving_nodes, now, silent_arbiters=faulty_arbiters(settings))
    for message in format_services(impact.prediction):
        session.call.print_error(f"note: {in_words(message)}")
    if impact.is_harmless:
        if impact.needed_arbiters:
            session.note(in_words(impact.message))
        return True
    if force or session.ask is None:
        session.warn_stderr(in_words(impact.message))
    return force or session.confirm(f"{in_words(impact.message)}; go on")


def _config_path(session: Session) -> Path:
    return Path(config_file(session.call.environ))


def _wait_for_startup(session: Session, args: list[str]) -> int:
    if len(args) > 1 or (args and not args[0].isdecimal()):
        raise session.usage_error("cluster wait_for_startup [SECONDS]")
    seconds = parse_digits(args[0]) if args else STARTUP_TIMEOUT_SECONDS
    deadline = time.clock_gettime_ns(time.CLOCK_BOOTTIME) + seconds * 10**9
    while True:
        try:
            if session.backend.status(cib=False).controller_state in _READY_STATES:
                return 0
            reason = "the controller is not ready"
        except CommandFailed as failure:
            reason = failure.message
            session.reopen()
        if time.clock_gettime_ns(time.CLOCK_BOOTTIME) > deadline:
            return session.error(f"the cluster has not started within {seconds} s: {reason}")
        time.sleep(POLL_SECONDS)


# the options that crmsh accepts
_REMOVAL_OPTIONS = ("-c", "--cluster-node", "-y", "--yes", "-F", "--force", "-q", "--quiet")


def _remove(session: Session, args: list[str]) -> int:
    """Remove nodes as crmsh does: drain each one, stop it, and delete it from the settings of all nodes.

    Stop at the first node that cannot be removed.
    """
    if "--qdevice" in args:
        return session.error("`quorate arbiters` lists the arbiters, and `quorate arbiter remove NAME` removes one")
    names = [arg for arg in args if not arg.startswith("-")]  # includes the name after -c
    if not names or any(arg.startswith("-") and arg not in _REMOVAL_OPTIONS for arg in args):
        raise session.usage_error("cluster remove [--yes] [--force] NODE ...")
    force = session.options.force or "-F" in args or "--force" in args
    is_confirmed = force or "-y" in args or "--yes" in args
    is_up_by_node = {node.name: node.in_view for node in _query_status(session).nodes}
    for name in names:
        if name not in is_up_by_node:  # a remote node, or one that is left only in the CIB
            code = session.run_command("crm_node", "--remove", name, *(["--force"] if force else []))
        elif is_confirmed or _confirm_removal(session, name, is_up_by_node[name]):
            code = _remove_member(session, name, force)
        else:
            return 1
        session.drop_staged()
        if code:
            return 1
    return 0


def _confirm_removal(session: Session, name: str, is_up: bool) -> bool:
    """Return whether a node may be removed.

    An interactive user is asked. A script needs no confirmation to remove a node that is down, and is refused for a
    node that is up.
    """
    if session.ask is None:
        if is_up:
            session.error(f"{name} is up; to stop and remove it: crm cluster remove {name} --yes")
        return not is_up
    if session.confirm(f"Remove {name} from the cluster permanently"):
        return True
    session.error("nothing was done")
    return False


def _remove_member(session: Session, name: str, force: bool) -> int:
    """Remove a node with `quorate node remove`, and relay that command's output in the shell's message format."""
    session.info(f"removing {name}")
    args = ["remove", name, "--stop", "--yes", *(["--force"] if force else [])]
    process = subprocess.run(
        _quorate_argv("node", args),
        cwd=session.call.cwd,
        text=True,
        errors="replace",
        capture_output=True,
        check=False,
        env={**os.environ, **session.call.environ},
    )
    for line in process.stdout.splitlines():
        session.print_text(line)
    for line in process.stderr.splitlines():
        kind, _, text = line.partition(": ")
        if kind == "warning":
            session.warn_stderr(text)
        else:
            session.error(text if kind == "error" else line)
    return process.returncode


def _init(session: Session, args: list[str]) -> int:
    if not args:
        return session.error(
            "`quorate init` writes the initial configuration files; name the cluster and its nodes, as in `crm cluster init --cluster web "
            "--node a=10.0.0.1 --node b=10.0.0.2`"
        )
    return _run_quorate(session, "init", args)


def _invite(session: Session, args: list[str]) -> int:
    return _run_quorate(session, "invite", args)


def _join(session: Session, args: list[str]) -> int:
    if not args or args[0] in ("-c", "--cluster-node"):  # crmsh's syntax
        return session.error("`crm cluster invite`, on a configured node, prints the command to run here")
    return _run_quorate(session, "join", args)


def _run_quorate(session: Session, subcommand: str, args: list[str]) -> int:
    """Run a subcommand of `quorate` in a child process, because it writes files or waits.

    In an interactive session the child writes directly to the terminal.
    """
    has_terminal = session.call.interactive
    if has_terminal:
        sys.stdout.flush()
    process = subprocess.run(
        _quorate_argv(subcommand, args),
        cwd=session.call.cwd,
        text=True,
        errors="replace",
        capture_output=not has_terminal,
        check=False,
        env={**os.environ, **session.call.environ},
    )
    if not has_terminal:
        session.call.out.write(process.stdout)
        session.call.err.write(process.stderr)
    return min(process.returncode, 1)


def _quorate_argv(subcommand: str, args: list[str]) -> list[str]:
    return python.command_argv(subcommand, *args)


def _unsupported_command(remedy: str) -> CommandHandler:
    """Return a stub for a command that crmsh runs over ssh.

    The stub only prints `remedy`, the alternative, and fails.
    """

    def run(session: Session, args: list[str]) -> int:
        return session.error(remedy)

    return run


_complete_nodes = completions.nodes

LEVEL = Level(
    name="cluster",
    summary="The cluster as a whole: membership, health, start and stop",
    commands=(
        Command(name="status", summary="Services, membership, quorum and links", example="cluster status", run=_status),
        Command(
            name="health",
            summary="Check quorum, nodes, links, configuration, resources and safety",
            example="cluster health",
            run=_health,
            details="Exits with 1 if a check fails; that line begins with BAD.",
        ),
        Command(name="start", summary="Start this node", example="cluster start", run=_start),
        Command(
            name="stop",
            usage="[NODE ...|--all] [--force]",
            summary="Move resources off nodes and stop the cluster on them",
            example="cluster stop node3",
            run=_stop,
            complete=_complete_nodes,
            details="Where that costs quorum or a service, it says so and asks; a script needs --force then.",
        ),
        Command(
            name="wait_for_startup",
            usage="[SECONDS]",
            summary="Wait until the cluster has started",
            example="cluster wait_for_startup 60",
            run=_wait_for_startup,
        ),
        Command(
            name="remove",
            usage="[--yes] [--force] NODE ...",
            summary="Remove nodes from the cluster permanently",
            example="cluster remove node3",
            run=_remove,
            complete=completions.nodes,
            aliases=("delete",),
            details="The same as `quorate node remove --stop NODE`. A script needs --yes for a node that is up.",
        ),
        Command(
            name="init",
            usage="--cluster NAME --node NAME=ADDRESS ...",
            summary="Write the first files of this node",
            example="cluster init --cluster web --node a=10.0.0.1 --node b=10.0.0.2",
            run=_init,
            details="The same as `quorate init`, which also prints the next steps. Nothing is started without --start.",
        ),
        Command(
            name="invite",
            usage="[--minutes 10] [NODE ...]",
            summary="Give quorate.toml and the key to new nodes",
            example="cluster invite node3",
            run=_invite,
            details="Prints what to type on the new node. Without NODE, all nodes that are not up are invited.",
        ),
        Command(
            name="join",
            usage="ADDRESS",
            summary="Fetch quorate.toml and the key from an inviting node",
            example="cluster join 10.0.0.1",
            run=_join,
            details="Asks for the code that `crm cluster invite` shows on the other node. Nothing is started without --start.",
        ),
        Command(
            name="restart",
            summary="Not available; explains what to do instead",
            example="cluster stop",
            run=_unsupported_command(
                "stop the node with `crm cluster stop`, then start it again: a node that has left accepts no requests"
            ),
        ),
    ),
)
