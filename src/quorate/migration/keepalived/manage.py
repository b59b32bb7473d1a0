"""The step `quorate import --from keepalived manage`, which lets quorate manage the imported addresses.

The checks start first, while the groups are still in maintenance. The scheduler is then asked what it would do, and the
groups are released only if every address would stay where it is.
"""

from __future__ import annotations

import io
import time
from collections.abc import Iterator
from contextlib import closing

import msgspec

from quorate.core.scheduler import schedule
from quorate.migration.core.configuration import active_nodes_by_resource
from quorate.migration.core.keepalived.notifications import NOTIFY_AGENT
from quorate.migration.steps import WAIT_SECONDS, local_invocation, set_cluster_option
from quorate.model.addresses.reports import ADDRESS_AGENT
from quorate.model.cib import Cib, options_at
from quorate.model.cib.document import Element
from quorate.model.cib.imported import IMPORTED_META, IMPORTED_VALUE
from quorate.model.cib.resolved import resolve_resource, resolved
from quorate.model.cib.status import get_attribute
from quorate.model.settings import Settings
from quorate.model.values import is_true
from quorate.tools.backends import open_backend
from quorate.tools.doctor.imported_scripts import imported_primitives, may_run_on
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.node.import_progress import command_of
from quorate.tools.node.node_files import is_manager_running
from quorate.tools.pacemaker_commands import execute

SWITCH_ATTRIBUTE = "keepalived"  # A transient attribute in which each node reports how far its switch has come.
ENDED = "ended"
_IS_IMPORTED = f"meta_attributes/nvpair[@name='{IMPORTED_META}'][@value='{IMPORTED_VALUE}']"
_MAINTENANCE_PAIR = "meta_attributes/nvpair[@name='maintenance']"


class ImportedGroup(msgspec.Struct, frozen=True, kw_only=True):
    """A group that the import has made."""

    id: str
    ips: dict[str, str]  # By resource.
    notify_ids: tuple[str, ...]
    is_in_maintenance: bool

    @property
    def labels(self) -> dict[str, str]:
        """The members that show where the group is, each with its name in messages."""
        return self.ips or dict.fromkeys(self.notify_ids, self.id)


def imported_groups(cib: Cib) -> list[ImportedGroup]:
    """Return the imported groups. Raises CommandFailed if there is none."""
    groups = [
        ImportedGroup(
            id=group.get("id", ""),
            ips={
                member.get("id", ""): resolve_resource(member).parameters().get("ip", "")
                for member in _members(group, ADDRESS_AGENT)
            },
            notify_ids=tuple(member.get("id", "") for member in _members(group, NOTIFY_AGENT)),
            is_in_maintenance=any(is_true(pair.get("value"), False) for pair in group.iterfind(_MAINTENANCE_PAIR)),
        )
        for group in _imported(cib, "group")
    ]
    if not groups:
        raise CommandFailed(
            Exit.NOSUCH, f"this cluster has nothing that was imported from keepalived; begin with `{command_of('')}`"
        )
    return groups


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
    failures, obstacles = list(failed_checks(cib)), list(expected_moves(cib, int(time.time())))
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
    return options_at(cib, int(time.time())).maintenance_mode


def expected_moves(cib: Cib, now: int) -> Iterator[str]:
    """Describe each address that would not simply stay where it is if the imported groups left maintenance."""
    future_cib = cib.copy()
    for element in _imported(future_cib, "group"):
        for pair in element.iterfind(_MAINTENANCE_PAIR):
            pair.set("value", "false")
    working_set = schedule(future_cib.root, now).working_set
    assert working_set is not None
    targets = {resource.id: node.name for node in working_set.nodes for resource in node.assigned_resources}
    active_nodes = active_nodes_by_resource(cib)
    for group in imported_groups(cib):
        for resource, label in group.labels.items() if group.is_in_maintenance else ():
            holders, target = sorted(active_nodes.get(resource, ())), targets.get(resource)
            if holders != [target]:
                yield f"{label} is on {' and '.join(holders) or 'no node'}, and would be on {target or 'no node'}"


def stopped_clones(cib: Cib) -> Iterator[str]:
    """Describe each imported check, notifier or director that does not run where it should."""
    active_nodes, nodes = active_nodes_by_resource(cib), resolved(cib).cluster_nodes()
    for resource in imported_primitives(cib):
        for node in nodes if resource.lineage[-1].xml.tag == "clone" else ():
            if may_run_on(cib, resource, node) and node not in active_nodes.get(resource.id, ()):
                yield f"{resource.id} does not run on {node} (see `quorate explain {resource.id}`)"


def failed_checks(cib: Cib) -> Iterator[str]:
    """Describe each imported check that fails on a node."""
    for clone in _imported(cib, "clone"):
        for primitive in clone.iterchildren("primitive"):
            for node in cib.configuration.iterfind("nodes/node"):
                if (
                    get_attribute(cib, node.get("uname", ""), resolve_resource(primitive).parameters().get("name", ""))
                    == "0"
                ):
                    yield f"{primitive.get('id')} fails on {node.get('uname')}"


def _imported(cib: Cib, tag: str) -> list[Element]:
    return [element for element in cib.configuration.iterfind(f"resources/{tag}") if element.findall(_IS_IMPORTED)]


def _members(group: Element, agent: str) -> list[Element]:
    return [
        member
        for member in group.iterchildren("primitive")
        if ":".join(member.get(name, "") for name in ("class", "provider", "type")) == agent
    ]
