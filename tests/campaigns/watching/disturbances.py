"""The disturbances that administrators, package upgrades and crashes cause to a service on its node, for
`python -m tests.campaigns --services`.

Most of them open a "gap": a period of `Plan.gap_ns` in which the service is down and some agent actions fail.
`GapExitCodes` maps (resource, operation) to the exit code of such an action. `ServiceStopHint` is a kernel event about
a service, an address or a mount.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from quorate.core.events import ServiceStopHint
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.return_codes import OCF_ERROR, OCF_NOT_CONFIGURED, OCF_NOT_INSTALLED

from .cluster import ServiceEventCluster
from .plan import ADDRESS, MOUNT, MOUNT_POINT, SERVER, VIRTUAL_IP
from .processes import CHILD_PID, MAIN_PID

GapExitCodes = Mapping[tuple[str, str], int]


def restart_server(cluster: ServiceEventCluster, node: str, exit_codes: GapExitCodes | None = None) -> None:
    """Stop the server by hand, and start it by hand after the gap."""
    machine = cluster.nodes[node].machine
    previous_service = machine.services[SERVER]
    cluster.servers.pop(node)
    cluster.crash_service(node, SERVER)
    cluster.deliver_event(node, ServiceStopHint(subject_kind="service", name=SERVER, was_stopped=True))
    _open_gap(cluster, node, exit_codes or {}, lambda: cluster.start_by_hand(node, SERVER, previous_service))


def upgrade_server(cluster: ServiceEventCluster, node: str) -> None:
    """Restart the server as a package upgrade does. Its program is missing during the gap."""
    restart_server(cluster, node, {(SERVER, "start"): OCF_NOT_INSTALLED, (SERVER, "monitor"): OCF_NOT_INSTALLED})


def restart_interface(cluster: ServiceEventCluster, node: str) -> None:
    """Remove the network interface during the gap. It comes back without the address."""
    cluster.crash_service(node, ADDRESS)
    cluster.deliver_event(node, ServiceStopHint(subject_kind="address", name=VIRTUAL_IP))
    _open_gap(cluster, node, {(ADDRESS, "start"): OCF_NOT_CONFIGURED}, lambda: None)


def remount(cluster: ServiceEventCluster, node: str) -> None:
    """Unmount the server's files during the gap. Without them its agent can neither stop nor start it."""
    previous_service = cluster.nodes[node].machine.services[MOUNT]
    cluster.crash_service(node, MOUNT)
    cluster.deliver_event(node, ServiceStopHint(subject_kind="mount", name=MOUNT_POINT))
    exit_codes = {
        (MOUNT, "start"): OCF_ERROR,
        (SERVER, "stop"): OCF_NOT_INSTALLED,
        (SERVER, "start"): OCF_NOT_INSTALLED,
    }
    _open_gap(cluster, node, exit_codes, lambda: cluster.start_by_hand(node, MOUNT, previous_service))


def crash_server(cluster: ServiceEventCluster, node: str) -> None:
    """Kill the main process. Its child survives."""
    cluster.world.note(node, "the server's main process is killed")
    cluster.servers[node].kill(MAIN_PID)
    cluster.deliver_event(node, ServiceStopHint(subject_kind="service", name=SERVER, has_crashed=True))


def crash_repeatedly(cluster: ServiceEventCluster, node: str) -> None:
    """Kill the server. For `Plan.gap_ns`, kill it again some seconds after each start, wherever it runs."""
    world = cluster.world
    ends_at, lifetime_ns = (
        world.now + cluster.plan.gap_ns,
        2 * SECOND + cluster.plan.disturbance_delay_ns % (5 * SECOND),
    )

    def kill_grown_servers() -> None:
        if world.now >= ends_at:
            return
        for name, server in list(cluster.servers.items()):
            service = cluster.nodes[name].machine.services.get(SERVER)
            if server.is_visible and service is not None and world.now >= service.started_at + lifetime_ns:
                crash_server(cluster, name)
        world.after(SECOND // 2, kill_grown_servers)

    crash_server(cluster, node)
    kill_grown_servers()


def crash_and_fail_start(cluster: ServiceEventCluster, node: str) -> None:
    """Kill the server. It cannot start during the gap, as when its port is still in use."""
    crash_server(cluster, node)
    _open_gap(cluster, node, {(SERVER, "start"): OCF_ERROR}, lambda: None)


def recover_slowly(cluster: ServiceEventCluster, node: str) -> None:
    """Crash a server that has its own supervisor, such as mysqld_safe.

    The supervisor starts a new process, which has no pid file until its crash recovery is over.
    """
    server = cluster.servers[node]
    server.lose_pid_file(has_crashed_child=True)
    server.is_recovering = True
    cluster.deliver_event(
        node, ServiceStopHint(subject_kind="service", name=SERVER, is_supervised=True, has_crashed=True)
    )
    _open_gap(cluster, node, {}, lambda: server.write_pid_file() if CHILD_PID in server.processes else None)


def lose_pid_file(cluster: ServiceEventCluster, node: str) -> None:
    """Remove the pid file. No event reports that."""
    cluster.servers[node].lose_pid_file()
    if cluster.plan.gap_ns % 2:  # an odd gap length selects the variant in which the service also moves
        move_service(cluster, node)


def move_service(cluster: ServiceEventCluster, node: str, constraint_id: str = "away") -> None:
    """Move the service by banning it from this node."""
    ban = f'<constraints><rsc_location id="{constraint_id}" rsc="site" node="{node}" score="-INFINITY"/></constraints>'
    change_cib(cluster, node, "constraints", ban)


def move_unkillable(cluster: ServiceEventCluster, node: str) -> None:
    """Move a server whose child hangs in the kernel."""
    cluster.servers[node].is_unkillable = True
    move_service(cluster, node)


def fail_writes(cluster: ServiceEventCluster, node: str) -> None:
    """Fill the node's state directory and run directory for a while.

    If `plan.has_reserve` is set, the node can still write its state into disk space that it has set aside.
    """
    machine = cluster.nodes[node].machine

    def set_full(is_full: bool) -> None:
        cluster.world.note(node, f"its directories {'are full' if is_full else 'have room'}")
        machine.disk.needs_reserve = machine.is_run_dir_full = is_full
        machine.disk.is_full = is_full and not cluster.plan.has_reserve

    set_full(True)
    cluster.world.after(cluster.plan.disk_full_ns, lambda: set_full(False))


def change_description(cluster: ServiceEventCluster, node: str) -> None:
    """Change the configuration in a way that touches no service, so that the node has something to write."""
    change_cib(cluster, node, "resources", '<resources><group id="site" description="changed"/></resources>')


def change_cib(cluster: ServiceEventCluster, node: str, section: str, xml: str) -> None:
    serial, request = cluster.new_request("change")
    cluster.world.note("admin", xml)
    change = protocol.CibChange(
        serial=serial, request=request, kind="modify", section=section, xml=xml.encode(), allow_create=True
    )
    cluster.ask(node, change)


def _open_gap(
    cluster: ServiceEventCluster, node: str, exit_codes: GapExitCodes, on_gap_end: Callable[[], None]
) -> None:
    """Make agent actions fail until the gap ends. Then call `on_gap_end`, unless the machine was fenced meanwhile."""
    machine = cluster.nodes[node].machine
    boot = machine.boot_count
    cluster.gap_exit_codes = {(node, *action): rc for action, rc in exit_codes.items()}

    def end_gap() -> None:
        cluster.world.note(node, "the gap ends")
        cluster.gap_exit_codes = {}
        if machine.is_on and machine.boot_count == boot:
            on_gap_end()

    cluster.world.after(cluster.plan.gap_ns, end_gap)


DISTURBANCES: Mapping[str, Callable[[ServiceEventCluster, str], None]] = {
    "restart": restart_server,
    "upgrade": upgrade_server,
    "interface-restart": restart_interface,
    "remount": remount,
    "primary-restart": restart_server,
    "crash": crash_server,
    "crash-burst": crash_repeatedly,
    "crash-and-failed-start": crash_and_fail_start,
    "slow-recovery": recover_slowly,
    "lost-pid-file": lose_pid_file,
    "move": move_service,
    "unkillable": move_unkillable,
    "failing-writes": change_description,
}
