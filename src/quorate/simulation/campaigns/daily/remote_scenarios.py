"""What happens to a remote node in a day. Only days that have one draw these."""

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

REMOTE: set[str] = set()
NOTICED_S = 40  # the loss of the connection, the next monitor, a stop and a start
LEAVES_S = 30  # the stops of its services
RACE_S = 30  # by then one of two nodes that have lost each other is off
BACK_S = 40  # its daemon starts, the cluster calls it, and starts the connection


def remote(run: Act) -> Act:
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
    """The connection of a remote node moves to another cluster node, while its services run."""
    far, target = _one(day), day.pick(joined=True)
    if far is None or target is None or day.crm(f"resource move {far.name} {target}"):
        return ""
    day.rests()
    day.crm(f"resource clear {far.name}")
    return f"{far.name} is served by {target}"


@remote
@act
def remote_cut(day: Day) -> str:
    """A remote node is out of reach, for a moment or for so long that it is fenced."""
    far = _one(day)
    if far is None:
        return ""
    day.health.excuse(far.name)
    seconds = day.luck.choice((2, 6, 14, 30))
    RemoteCut(node=far.name, ns=seconds * SECOND).inject(day.cluster)
    if seconds > 20:
        day.wait(22_000, 29_000)  # else the end of the day mends it before anybody is sure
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
    """What dies after a restart of the daemon is noticed: somebody looks again."""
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
    """A remote node reboots, perhaps for longer than any cluster node tries to connect. It must be connected as soon as it is back."""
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
    """A remote node is out of reach for so long that every cluster node has tried in vain to connect."""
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
    """Two nodes lose each other. What runs on a remote node counts for the one that is connected to it, so that one goes on."""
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
    """Root of a remote node sets a private attribute. When a member sets one of that name, the scheduler must still see it."""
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
    """Soon, and without a word of the administrator."""
    end = day.world.now + BACK_S * SECOND
    while not any(
        node.manager is not None and host_of(node.manager.state.cib, far.name) for node in day.cluster.nodes.values()
    ):
        if day.world.now >= end:
            day.must(what, f"it is not connected after {BACK_S} s", "remote-stays-away")
        day.wait(500, 500)


def put_right(day: Day) -> None:
    """Plugs in and boots the remote nodes, and then does `scenarios.put_right`."""
    for far in day.cluster.remotes.values():
        far.is_plugged = True
        far.boot()
    scenarios.put_right(day)
