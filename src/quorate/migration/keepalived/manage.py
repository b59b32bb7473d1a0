"""The step `quorate import --from keepalived manage`, which lets quorate manage the imported addresses.

The checks start first, while the groups are still in maintenance. The scheduler is then asked what it would do, and the
groups are released only if every address would stay where it is.
"""

from __future__ import annotations

import io
from contextlib import closing

import msgspec

from quorate.base.local_time import local_now
from quorate.migration.steps import WAIT_SECONDS, local_invocation, set_cluster_option
from quorate.model.cib import Cib, options_at
from quorate.model.cib.status import get_attribute
from quorate.model.settings import Settings
from quorate.tools.backends import open_backend
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.node.import_progress import command_of
from quorate.tools.node.node_files import is_manager_running
from quorate.tools.pacemaker_commands import execute

from .groups import imported_groups
from .placement import expected_moves, failed_checks, stopped_clones

SWITCH_ATTRIBUTE = "keepalived"  # A transient attribute in which each node reports how far its switch has come.
ENDED = "ended"


def cluster_cib(settings: Settings) -> Cib:
    """Return the CIB of the running cluster. Raises CommandFailed."""
    if not is_manager_running(settings):
        raise CommandFailed(Exit.DISCONNECT, f"quorate does not run here; run `{command_of('switch')}` first")
    with closing(open_backend(local_invocation(settings))) as backend:
        return backend.cib()


def run_cluster_command(settings: Settings, name: str, *arguments: str) -> None:
    """Run one of Pacemaker's commands against the cluster, without its output. Raises CommandFailed."""
    output = io.StringIO()
    call = msgspec.structs.replace(local_invocation(settings), name=name, args=list(arguments), out=output, err=output)
    if code := execute(call):
        raise CommandFailed(code, f"`{name} {' '.join(arguments)}` failed: {' '.join(output.getvalue().split())}")


def check_all_switched(settings: Settings, cib: Cib, force: bool) -> None:
    """Check that keepalived has ended on all nodes, unless quorate manages the addresses. Raises CommandFailed."""
    unswitched = [node.name for node in settings.nodes if get_attribute(cib, node.name, SWITCH_ATTRIBUTE) != ENDED]
    if any(group.is_in_maintenance for group in imported_groups(cib)) and unswitched and not force:
        raise CommandFailed(
            Exit.UNSAFE,
            f"keepalived may still run on {' and '.join(unswitched)}; run `{command_of('switch')}` there, or use --force",
        )


def manage_services(settings: Settings, force: bool) -> list[str]:
    """Let quorate manage the addresses. Run this once, on any node. Raises CommandFailed."""
    cib = cluster_cib(settings)
    check_all_switched(settings, cib, force)
    groups = [group for group in imported_groups(cib) if group.is_in_maintenance]
    set_cluster_option(local_invocation(settings), "startup-fencing", "true")
    set_cluster_option(local_invocation(settings), "maintenance-mode", "false")
    for group in groups:  # keepalived may have moved an address since the first probes.
        run_cluster_command(settings, "crm_resource", "--refresh", "--resource", group.id)
    run_cluster_command(settings, "crm_resource", "--wait", f"--timeout={WAIT_SECONDS}")
    cib = cluster_cib(settings)
    failures, obstacles = list(failed_checks(cib)), list(expected_moves(cib, local_now()))
    obstacles += stopped_clones(cib) if groups else ()
    if obstacles and not force:
        raise CommandFailed(
            Exit.UNSAFE,
            f"{'; '.join((*obstacles, *failures))}. Nothing has moved, and nothing fails over yet: correct that and run "
            "this again, or accept it with --force",
        )
    for group in groups:
        run_cluster_command(
            settings, "crm_resource", "--resource", group.id, "--meta", "--delete-parameter", "maintenance"
        )
    return [*(f"warning: {text}" for text in (*obstacles, *failures)), "quorate manages the addresses."]


def release_services(settings: Settings) -> list[str]:
    """Undo `manage_services`. Raises CommandFailed."""
    groups = imported_groups(cluster_cib(settings))
    set_cluster_option(local_invocation(settings), "maintenance-mode", "true")
    for group in groups:
        arguments = ("--resource", group.id, "--meta", "--set-parameter", "maintenance", "--parameter-value", "true")
        run_cluster_command(settings, "crm_resource", *arguments)
    run_cluster_command(settings, "crm_resource", "--wait", f"--timeout={WAIT_SECONDS}")
    return ["quorate leaves the services alone (maintenance-mode=true). They keep running, and do not fail over."]


def is_released(cib: Cib) -> bool:
    """Return whether quorate would leave all services running when it stops."""
    return options_at(cib, local_now()).maintenance_mode
