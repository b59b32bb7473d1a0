"""The events of both tables. Each action returns when the cluster has noticed it. `DiskSite.repair` undoes them all."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping

from tests.machines.storage.stack import until
from tests.machines.vms.site import WAIT_SECONDS

from .cells import MONITOR_SECONDS, Event
from .site import DiskSite

WAIT = Event(name="wait")
RELOAD = Event(name="reload")
MAINTENANCE = Event(name="maintenance")
MOVE = Event(name="move", effect="move")
STANDBY = Event(name="standby", effect="evacuate")
STANDBY_IN_DRILL = Event(name="standby-in-drill", effect="evacuate")
STOP_CLUSTER = Event(name="stop-cluster", effect="evacuate")
SHUTDOWN = Event(name="shutdown", effect="evacuate")
POWER_CUT = Event(name="power-cut", effect="evacuate", fences=True)
PEER_POWER_CUT = Event(name="peer-power-cut", fences=True)
SPLIT = Event(name="split", effect="split", fences=True)

# The drill's sandbox has a copy of every mount.
_HAS_SANDBOX = "pgrep -f 'sandbox_ini[t]' >/dev/null"


def _wait_for_monitors(_: DiskSite) -> None:
    time.sleep(MONITOR_SECONDS + 5)


def _reload(site: DiskSite) -> None:
    """Replace the cluster's processes. Pacemaker cannot, so it only probes again."""
    site.run(site.here, "systemctl reload quorate" if site.stack == "quorate" else "crm_resource --refresh")


def _restart_in_maintenance(site: DiskSite) -> None:
    site.run(site.here, "crm_attribute -n maintenance-mode -v true")
    site.settle()
    site.run(site.here, f"systemctl restart {site.stack}")
    site.wait_until_online(site.here)
    site.run(site.here, "crm_attribute -n maintenance-mode -v false")


def _move(site: DiskSite) -> None:
    site.move([service.name for service in site.table.services], site.there)


def _stand_by(site: DiskSite) -> None:
    site.run(site.here, f"crm node standby {site.here}")


def _stand_by_in_drill(site: DiskSite) -> None:
    if site.stack == "quorate":
        site.run(site.here, "systemd-run -q --collect quorate drill --check")
        site.wait(site.here, "the drill has a sandbox", _HAS_SANDBOX, 90)
    site.run(site.there, f"crm_attribute -N {site.here} -n standby -v on")


def _stop_cluster(site: DiskSite) -> None:
    site.machines.ask(site.here, f"systemctl stop {site.stack}")  # If the node is fenced meanwhile, the judge sees it.


def _shut_down(site: DiskSite) -> None:
    site.machines.ask(site.here, "systemctl poweroff")  # The connection may end before the command.
    until(f"{site.here} is off", lambda: not site.is_on(site.here), WAIT_SECONDS)
    site.machines.order("off", site.here)  # This forgets the ssh connection.


def _cut_power(site: DiskSite, node: str) -> None:
    site.machines.order("off", node)
    _wait_for_fencing(site)


def _split(site: DiskSite) -> None:
    site.set_cables(site.here, site.cables, are_joined=False)
    _wait_for_fencing(site)


def _wait_for_fencing(site: DiskSite) -> None:
    until("a node is fenced", site.has_fenced, WAIT_SECONDS)


ACTIONS: Mapping[Event, Callable[[DiskSite], None]] = {
    WAIT: _wait_for_monitors,
    RELOAD: _reload,
    MAINTENANCE: _restart_in_maintenance,
    MOVE: _move,
    STANDBY: _stand_by,
    STANDBY_IN_DRILL: _stand_by_in_drill,
    STOP_CLUSTER: _stop_cluster,
    SHUTDOWN: _shut_down,
    POWER_CUT: lambda site: _cut_power(site, site.here),
    PEER_POWER_CUT: lambda site: _cut_power(site, site.there),
    SPLIT: _split,
}
