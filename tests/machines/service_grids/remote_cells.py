"""The table of the remote grid: the place of the service against what happens to its daemon, link, host or container."""

from __future__ import annotations

import time
from collections.abc import Callable
from functools import partial

from .cell import FAR, NODES, Cell, Place
from .places import CONTAINERS, DAEMON_PID, HOLD_DAEMON
from .site import Site

BRIEF_S, LONG_S = 5, 50  # The long time exceeds the interval and the timeout of every monitor.
_PID = f"$(cat {DAEMON_PID})"
_STOP_DAEMON = f"touch {HOLD_DAEMON}; kill {_PID}; timeout 60 sh -c 'while [ -e {DAEMON_PID} ]; do sleep 0.5; done'"
_MAINTENANCE = "crm_attribute --name maintenance-mode --update"


def _outlast(site: Site, seconds: float) -> bool:
    """Wait for this time, unless the cluster replaces the service earlier. Return whether it did not."""
    write = site.latest_write
    return not site.wait(lambda: (new := site.latest_write) and write and new.started != write.started, seconds)


def kill_daemon(site: Site) -> None:
    site.type_inside(f"kill -KILL {_PID}")


def lose_daemon(site: Site) -> None:
    site.type_inside(f"touch {HOLD_DAEMON}; kill -KILL {_PID}")
    if _outlast(site, LONG_S):
        site.type_inside(f"rm -f {HOLD_DAEMON}")


def hang_daemon(site: Site) -> None:
    site.type_inside(f"kill -STOP {_PID}")
    if _outlast(site, LONG_S + 30):
        site.type_inside(f"kill -CONT {_PID}")


def restart_daemon(site: Site) -> None:
    site.type_inside(f"kill {_PID}")


def stop_daemon(site: Site) -> None:
    site.type_inside(_STOP_DAEMON)
    time.sleep(30)
    site.type_inside(f"rm -f {HOLD_DAEMON}")


def cut_link(seconds: float, site: Site) -> None:
    site.cut(FAR, *NODES)
    time.sleep(seconds)
    site.cut(FAR)


def cut_host(site: Site) -> None:
    """Only the connection's host loses the remote node, and that is never repaired."""
    site.cut(FAR, site.home)
    _outlast(site, LONG_S)


def clean_up_during_cut(site: Site) -> None:
    site.cut(FAR, *NODES)
    time.sleep(LONG_S - 10)
    site.type(site.spare, f"timeout 20 crm_resource --refresh --resource {FAR} || true")
    time.sleep(20)
    site.cut(FAR)


def lose_machines(site: Site) -> None:
    site.cut_power(FAR)
    site.cut_power(site.home)


def put_host_in_standby(site: Site) -> None:
    standby = f"crm_attribute --node {site.home} --name standby --update"
    site.type(site.spare, f"{standby} on")
    time.sleep(20)
    site.type(site.spare, f"{standby} off")


def restart_host(site: Site) -> None:
    site.stop_stack(site.home)
    time.sleep(BRIEF_S)
    site.start_stack(site.home)


def restart_cluster(site: Site) -> None:
    for node in (site.spare, site.home):
        site.stop_stack(node)
    for node in NODES:
        site.start_stack(node)
    site.expect_complete()


def remove_container(command: str, site: Site) -> None:
    site.type(site.home, f"podman {command} {CONTAINERS[site.cell.place]}")


def freeze_container(site: Site) -> None:
    """Stop each process of the container. A lab node has no freezer cgroup, which `podman pause` needs."""
    first = f"$(podman inspect --format '{{{{.State.Pid}}}}' {CONTAINERS[site.cell.place]})"
    site.type(site.home, f"first={first}; [ $first -gt 1 ]; kill -STOP $(pgrep --ns $first --nslist pid)")


def in_maintenance(act: Callable[[Site], None], site: Site) -> None:
    site.type(site.spare, f"{_MAINTENANCE} true")
    time.sleep(BRIEF_S)
    act(site)
    time.sleep(20)
    site.type(site.spare, f"{_MAINTENANCE} false")


EVENTS: dict[str, Callable[[Site], object]] = {
    "crash": Site.expect_recovery,
    "daemon-killed": kill_daemon,
    "daemon-lost": lose_daemon,
    "daemon-hung": hang_daemon,
    "daemon-restarted": restart_daemon,
    "daemon-stopped": stop_daemon,
    "brief-cut": partial(cut_link, BRIEF_S),
    "long-cut": partial(cut_link, LONG_S),
    "host-cut": cut_host,
    "power-cut": lambda site: site.cut_power(FAR),
    "host-lost": lambda site: site.cut_power(site.home),
    "both-lost": lose_machines,
    "host-standby": put_host_in_standby,
    "host-restarted": restart_host,
    "cluster-restarted": restart_cluster,
    "killed": partial(remove_container, "kill"),
    "removed": partial(remove_container, "rm --force --time=0"),
    "frozen": freeze_container,
    "refresh": lambda site: site.type(site.spare, "crm_resource --refresh"),
    "refresh-in-cut": clean_up_during_cut,
    "maintenance-daemon": partial(in_maintenance, restart_daemon),
    "maintenance-cluster": partial(in_maintenance, restart_cluster),
    "maintenance-killed": partial(in_maintenance, partial(remove_container, "kill")),
}
# With `reconnect`, the connection has a reconnect_interval. With `unfenced`, no fence device covers the remote node.
_TABLE: dict[tuple[Place, str], str] = {
    ("remote", "plain"): "crash daemon-killed daemon-hung daemon-restarted brief-cut long-cut host-cut host-lost "
    "both-lost host-standby cluster-restarted refresh maintenance-daemon maintenance-cluster",
    ("remote", "reconnect"): "daemon-lost daemon-stopped long-cut power-cut host-restarted",
    ("remote", "unfenced"): "daemon-lost long-cut host-lost refresh-in-cut",
    ("guest", "plain"): "daemon-killed daemon-hung daemon-restarted killed host-lost host-standby refresh "
    "maintenance-cluster",
    ("container", "plain"): "removed host-lost maintenance-killed",
    ("bundle", "plain"): "crash removed frozen host-lost host-restarted refresh maintenance-killed maintenance-cluster",
}
_QUICK = ("remote.plain.crash", "remote.plain.daemon-killed", "remote.plain.brief-cut")


def _act(event: str, site: Site) -> None:
    """Cause the event. From now on, the service does not fail back."""
    site.type(site.spare, "crm_attribute --type rsc_defaults --name resource-stickiness --update 1000")
    EVENTS[event](site)


def _list_cells() -> list[Cell]:
    """Return the cells, in which the engines and the DC's roles take turns."""
    rows = [(place, option, event) for (place, option), events in _TABLE.items() for event in events.split()]
    return [
        Cell(
            name=".".join((place, option, event)),
            act=partial(_act, event),
            place=place,
            home="not-dc" if index % 2 else "dc",
            engine="corosync" if index % 3 == 2 else "heartbeat",
            connection_options="reconnect_interval=20s" if option == "reconnect" else "",
            can_fence_far=option != "unfenced",
            is_quick=".".join((place, option, event)) in _QUICK,
        )
        for index, (place, option, event) in enumerate(rows)
    ]


CELLS = {cell.name: cell for cell in _list_cells()}
