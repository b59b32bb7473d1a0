"""Daily-campaign scenarios for a remote node. Only days whose cluster has one draw them.

Each scenario returns a description of what it did, or "" if it could not run.
"""

from __future__ import annotations

from quorate.core import events as ev
from quorate.model.cib import status
from quorate.model.cib.holdings import host_of
from quorate.model.cib.private import known_attribute
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.simulation.expected import returns_soon
from quorate.simulation.faults.nodes import KillRemoteDaemon, ServiceDies
from quorate.simulation.faults.surroundings import RemoteCut
from quorate.simulation.remotes import SimulatedRemote

from . import scenarios
from .run import Day
from .scenarios import Act, act, harmless, returns

REMOTE: set[str] = set()  # The names of these scenarios.
NOTICED_S = 40  # Time for the loss of the connection, the next monitor, a stop and a start.
LEAVES_S = 30  # Time to stop its services.
RACE_S = 30  # By then one of two partitioned nodes has been fenced.
BACK_S = 40  # Time for its daemon to start, and for the cluster to call it and start the connection.


def remote(run: Act) -> Act:
    """Mark a scenario as one that needs a remote node."""
    REMOTE.add(run.__name__.replace("_", "-"))
    return run


def _one(day: Day) -> SimulatedRemote | None:
    return next((far for far in day.cluster.remotes.values() if far.machine.is_on and far.is_plugged), None)


@remote
@harmless
def remote_restart(day: Day) -> str:
    far = _one(day)
    if far is None:
        return ""
    KillRemoteDaemon(node=far.name).inject(day.cluster)
    return f"the daemon of {far.name} is killed, and started again"


@remote
@harmless
def remote_moves(day: Day) -> str:
    """Move the connection of a remote node to another cluster node while its services run."""
    far, target = _one(day), day.pick(joined=True)
    if far is None or target is None or day.crm(f"resource move {far.name} {target}"):
        return ""
    day.rests()
    day.crm(f"resource clear {far.name}")
    return f"{far.name} is served by {target}"


@remote
@act
def remote_cut(day: Day) -> str:
    """Make a remote node unreachable, either briefly or for so long that it is fenced."""
    far = _one(day)
    if far is None:
        return ""
    day.health.excuse(far.name)
    seconds = day.luck.choice((2, 6, 14, 30))
    RemoteCut(node=far.name, ns=seconds * SECOND).inject(day.cluster)
    if seconds > 20:
        day.wait(22_000, 29_000)  # Otherwise the end of the day would heal it before the cluster has reacted.
    return f"{far.name} is out of reach for {seconds} s"


@remote
@act
def remote_power(day: Day) -> str:
    far = _one(day)
    if far is None:
        return ""
    scenarios.lose_power(day, far.name, 3, 30)
    return f"{far.name} loses power"


@remote
@act
def remote_restart_and_death(day: Day) -> str:
    """Restart the remote daemon, then crash a service. Monitoring must have resumed, so the crash must be noticed."""
    far = _one(day)
    if far is None or not day.is_well():
        return ""
    configuration = scenarios.configuration_of(day)
    running = [
        each for each in sorted(far.machine.services) if configuration is not None and returns_soon(configuration, each)
    ]
    if not running:
        return ""
    KillRemoteDaemon(node=far.name).inject(day.cluster)
    day.wait(3_000, 5_000)
    day.rests()
    running = [each for each in running if each in far.machine.services]
    if not running:
        return "the daemon is restarted"
    resource = day.luck.choice(running)
    ServiceDies(node=far.name, resource=resource).inject(day.cluster)
    returns(day, resource, NOTICED_S, f"died on {far.name} after its daemon was restarted")
    return f"{resource} dies on {far.name}, whose daemon was restarted"


@remote
@act
def remote_reboot(day: Day) -> str:
    """Reboot a remote node, possibly for longer than any cluster node keeps trying to connect. It must be reconnected
    once it is back.
    """
    far = _one(day)
    if far is None or not day.is_well():
        return ""
    day.health.excuse(far.name)
    off_s = day.luck.choice((20, 100, 500))
    far.reboot(off_s * SECOND)
    day.wait(1_000 * (off_s + LEAVES_S), 1_000 * (off_s + LEAVES_S))
    _must_be_connected(day, far, f"{far.name} was rebooted")
    return f"{far.name} is rebooted, and is off for {off_s} s"


@remote
@act
def remote_gone(day: Day) -> str:
    """Make a remote node unreachable for so long that every cluster node has failed to connect to it."""
    far = _one(day)
    if far is None or not day.is_well():
        return ""
    day.health.excuse(far.name)
    cut = RemoteCut(node=far.name)
    cut.inject(day.cluster)
    day.wait(400_000, 700_000)
    day.health.excuse(far.name)
    cut.mend(day.cluster)
    far.boot()
    _must_be_connected(day, far, f"{far.name} can be reached again")
    return f"{far.name} was out of reach for long"


@remote
@act
def remote_decides(day: Day) -> str:
    """Partition two nodes. The services on a remote node count toward the priority of its host, so that host must
    survive.
    """
    far = _one(day)
    if (
        far is None
        or len(day.names) != 2
        or not day.is_well()
        or "site" not in far.machine.services
        or far.daemon is None
    ):
        return ""
    host = far.daemon.host
    other = next(name for name in day.names if name != host)
    day.crm("resource meta site set priority 100")
    day.rests()
    rivals = [each for each in sorted(day.cluster.nodes[other].machine.services) if len(day.cluster.owners(each)) == 1]
    rival = day.luck.choice(rivals or [""])
    if rival:
        day.crm(f"resource meta {rival} set priority 50")
    ends = {name: day.cluster.nodes[name].machine for name in day.names}
    boots = {name: machine.boot for name, machine in ends.items()}
    if day.is_well() and far.daemon is not None and far.daemon.host == host and "site" in far.machine.services:
        scenarios.cut_off(day, host)
        end = day.world.now + RACE_S * SECOND
        while day.world.now < end and all(
            machine.is_on and machine.boot == boots[name] for name, machine in ends.items()
        ):
            day.wait(100, 100)
        if not ends[host].is_on or ends[host].boot != boots[host]:
            what = f"site on {far.name} has the highest priority, and {host} is connected to it"
            day.must(what, f"{other} fences {host}", "wrong-one-fenced")
        scenarios.heal(day)
    for resource in ("site", rival) if rival else ("site",):
        day.crm(f"resource meta {resource} delete priority")
    return f"{host} and {other} lose each other, and {far.name} decides"


@remote
@act
def remote_private(day: Day) -> str:
    """Let root on a remote node set a private attribute. When a member sets one of the same name, the scheduler must
    still see that one.
    """
    far, member = _one(day), day.pick(joined=True)
    if far is None or far.daemon is None or member is None or not day.is_well():
        return ""
    serial, request = day.cluster.new_request("private")
    name = f"pingd-{serial}"
    private = protocol.AttributeSet(serial=serial, request=request, node=far.name, name=name, value="1", private=True)
    day.cluster.nodes[far.daemon.host].learns(
        ev.Asked(client=serial, uid=0, user="root", request=private, remote=far.name)
    )
    day.wait(500, 2_000)
    serial, request = day.cluster.new_request("public")
    day.cluster.ask(member, protocol.AttributeSet(serial=serial, request=request, name=name, value="1000"))
    day.wait(500, 2_000)
    manager = day.cluster.nodes[member].manager
    if manager is not None and known_attribute(manager.state.cib, member, name) != status.get_attribute(
        manager.state.cib, member, name
    ):
        day.must(
            f"{far.name} has set {name} as private",
            f"the scheduler does not see {name} of {member}",
            "remote-hides-attribute",
        )
    return f"{far.name} sets {name} as private, and {member} sets it, too"


def _must_be_connected(day: Day, far: SimulatedRemote, what: str) -> None:
    """Check that the remote node is reconnected soon, without any action by the administrator."""
    end = day.world.now + BACK_S * SECOND
    while not any(
        node.manager is not None and host_of(node.manager.state.cib, far.name) for node in day.cluster.nodes.values()
    ):
        if day.world.now >= end:
            day.must(what, f"it is not connected after {BACK_S} s", "remote-stays-away")
        day.wait(500, 500)


def put_right(day: Day) -> None:
    """Plug in and boot the remote nodes, then call `scenarios.restore`."""
    for far in day.cluster.remotes.values():
        far.is_plugged = True
        far.boot()
    scenarios.put_right(day)
