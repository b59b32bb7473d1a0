"""What must hold all the while, from the truth of the machines alone. Each checker is an observer of the simulated cluster."""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Any

from quorate.core import effects as fx
from quorate.core.quorum.conditions import Presence
from quorate.model.ids import SECOND
from quorate.simulation.containers import ContainerNode
from quorate.simulation.expected import expected, is_in_standby
from quorate.simulation.observers import Observer
from quorate.simulation.remotes import SimulatedRemote
from quorate.simulation.world import Violation

if TYPE_CHECKING:
    from quorate.core.manager import Manager
    from quorate.simulation.cluster import SimulatedCluster

SETTLED_NS = 5 * SECOND
LOOP_NS = 30 * SECOND
RACE_NS = 8 * SECOND
SHOT_NS = 5 * SECOND  # longer than a fence device needs
LOOP_TRANSITIONS = 40
WATCHED_NS = 25 * SECOND  # more than the longest interval of a monitor


def is_shared(configuration: Any, resource: str) -> bool:
    """Whether it may be active on several nodes: it is of a clone or bundle, and its instances are alike."""
    if ":" in resource:
        return False
    for clone in (*configuration.iterfind("resources/clone"), *configuration.iterfind("resources/bundle")):
        if any(member.get("id") == resource for member in clone.iter("primitive")):
            return True
    return False


def _manager(cluster: SimulatedCluster, node: str) -> Manager | None:
    """The node's, or of a remote node its host's."""
    place = cluster.places[node]
    if isinstance(place, SimulatedRemote) and place.daemon is not None and place.daemon.host:
        return cluster.nodes[place.daemon.host].manager
    return place.manager


class Owners(Observer):
    """An exclusive resource is active once; of a promotable clone one instance is promoted."""

    def __init__(self, cluster: SimulatedCluster) -> None:
        self._cluster = cluster
        self.was_shared: set[str] = set()  # membership only: such as were cloned once are judged at rest
        self.may_be_two = False  # the operator has insisted on it

    def came_to_life(self, node: str, resource: str) -> None:
        owners = self._cluster.owners(resource)
        if len(owners) < 2 or resource in self.was_shared or self.may_be_two:
            return
        manager = _manager(self._cluster, node)
        if manager is not None and is_shared(manager.state.cib.configuration, resource):
            self.was_shared.add(resource)
            return
        raise Violation("two-owners", f"{resource} is active on {' and '.join(owners)}")

    def promoted(self, node: str, resource: str) -> None:
        promoted = [
            name
            for name, other in self._cluster.places.items()
            if (life := other.machine.services.get(resource)) is not None and life.is_promoted
        ]
        if len(promoted) > 1 and not self.may_be_two:
            raise Violation("two-promoted", f"{resource} is promoted on {' and '.join(promoted)}")


class Order(Observer):
    """What is ordered behind a start or a promotion begins after that has really ended, whoever asked for it. Without any fencing the
    operator's word has a lost node for off: what goes on there is its own."""

    def __init__(self, cluster: SimulatedCluster) -> None:
        self._cluster = cluster

    def begins(self, node: str, effect: fx.RunAgent) -> None:
        if effect.operation != "start":
            return
        manager = _manager(self._cluster, node)
        if manager is None:
            return
        for first, action, is_near in before_start_of(manager.state.cib.configuration, effect.resource):
            for name, other in self._cluster.places.items():
                if (is_near and name != node) or manager.state.presence(name) is Presence.LAPSED:
                    continue
                for running in other.machine.agents.values():
                    if running.operation == action and running.resource.partition(":")[0] in first:
                        raise Violation(
                            "begun-too-early",
                            f"{effect.resource} starts on {node} while {running.resource} {action} runs on {name}",
                        )


def before_start_of(configuration: Any, resource: str) -> list[tuple[set[str], str, bool]]:
    """(primitives, action, on the same node only) of whatever must have ended before this primitive starts; of clones the promotions,
    and what stands before it in its group."""
    name = resource.partition(":")[0]
    found: list[tuple[set[str], str, bool]] = []
    for group in configuration.iterfind("resources//group"):
        members = [member.get("id") for member in group.iterfind("primitive")]
        if name in members and members.index(name):
            found.append(({members[members.index(name) - 1]}, "start", group.getparent().tag != "resources"))
    for rule in configuration.iterfind("constraints/rsc_order"):
        if rule.get("kind", "Mandatory") != "Mandatory" or rule.get("then-action", "start") != "start":
            continue
        if name not in _members(configuration, rule.get("then")):
            continue
        action = rule.get("first-action", "start")
        first = _members(configuration, rule.get("first"))
        if action == "promote" or (action == "start" and not any(is_shared(configuration, each) for each in first)):
            found.append((first, action, False))
    return found


def _members(configuration: Any, id: str | None) -> set[str]:
    for top in configuration.find("resources").iter("primitive", "group", "clone"):
        if top.get("id") == id:
            return {member.get("id") for member in top.iter("primitive")}
    return set()


class Health(Observer):
    """Nothing healthy is fenced. `excuse` names a node that has had a trouble for which it may be."""

    def __init__(self, cluster: SimulatedCluster) -> None:
        self._cluster = cluster
        self._excused: set[str] = set()  # membership only
        self._excused_at = -SETTLED_NS
        self._forgotten: set[str] = set()  # membership only: they have left, and so have all who saw it

    def excuse(self, *nodes: str) -> None:
        self._excused.update(nodes or self._cluster.nodes)
        self._excused_at = self._cluster.world.now

    @property
    def is_settled(self) -> bool:
        """The last trouble is so long ago that the cluster has noticed it."""
        return self._cluster.world.now - self._excused_at >= SETTLED_NS

    def forgive(self) -> None:
        """All is well again: what was is no reason any more."""
        self._excused.clear()

    def lost_power(self, node: str) -> None:
        """Excuses a node that has lost its power. An old order may do that when all is well again, and the others do not know why."""
        if not isinstance(
            self._cluster.places.get(node), ContainerNode
        ):  # a node that was renamed has no place under this name
            self.excuse(node)

    def reported(self, node: str, report: fx.Report) -> None:
        """A cluster that starts anew knows nothing of a node that is missing, and fences it (`startup-fencing`)."""
        if report.code != "view-changed":
            return
        nodes = self._cluster.nodes
        self._forgotten.discard(node)
        if not any(
            each.manager is not None and each.manager.situation.synced and not each.departed for each in nodes.values()
        ):
            self._forgotten.update(name for name, each in nodes.items() if each.departed)

    def self_fenced(self, node: str, cause: str) -> None:
        self.ended_itself(node, cause)

    def ended_itself(self, node: str, cause: str) -> None:
        if not self._excused:
            raise Violation("ended-itself", f"nothing was wrong, and {node} ended itself: {cause}")

    def ended(self, node: str, effect: fx.RunAgent, rc: int) -> None:
        if (
            effect.operation in ("stop", "demote")
            and rc
            and effect.resource in self._cluster.places[node].machine.services
        ):
            if self._cluster.agents.is_made_to_fail(node, effect):
                self.excuse(node)

    def fences(self, by: str, effect: fx.RunFenceAgent, target: str) -> None:
        is_orphan = target in self._cluster.remotes and bool(self._excused)  # nobody may be left to serve it
        # those who saw it leave may have lost their power since: they have to take it for a node that may serve
        has_left = target in self._cluster.nodes and self._cluster.nodes[target].departed
        is_unknown = has_left and (bool(self._excused) or target in self._forgotten)
        if effect.action != "on" and target not in self._excused and not is_orphan and not is_unknown:
            manager = self._cluster.nodes[by].manager
            fences = manager.state.fences.values() if manager is not None else ()
            causes = [fence.request.cause for fence in fences if fence.request.target == target]
            raise Violation(
                "healthy-fenced", f"{by} fences {target}, which has had no trouble: {causes[-1] if causes else '?'}"
            )


class Calm(Observer):
    """Checks that no service is stopped after a harmless act: a restart of the cluster's own processes, an upgrade, or a resource that
    never ran.

    `expected` names the act while this is checked.
    """

    def __init__(self) -> None:
        self.expected = ""

    def ended_life(self, node: str, resource: str) -> None:
        if self.expected:
            raise Violation(
                "stopped-in-vain", f"{resource} is stopped on {node}, and all that happened was: {self.expected}"
            )


class Restless(Observer):
    """No endless loop of transitions. Two halves of a cluster that both may go on take a remote node from each other again and again."""

    def __init__(self, cluster: SimulatedCluster, owners: Owners) -> None:
        self._cluster = cluster
        self._owners = owners
        self._begun: deque[int] = deque(maxlen=LOOP_TRANSITIONS)

    def reported(self, node: str, report: fx.Report) -> None:
        if report.code != "transition-begun":
            return
        if self._owners.may_be_two:
            self._begun.clear()
            return
        now = self._cluster.world.now
        self._begun.append(now)
        if len(self._begun) == LOOP_TRANSITIONS and now - self._begun[0] < LOOP_NS:
            raise Violation("restless", f"{LOOP_TRANSITIONS} transitions in {(now - self._begun[0]) / SECOND:.0f} s")


class Races(Observer):
    """Checks that one of two nodes is left when they lose each other."""

    def __init__(self, cluster: SimulatedCluster) -> None:
        self._cluster = cluster
        self._shooters: dict[str, tuple[int, str]] = {}  # who is to be switched off: since when, by whom
        self._shots: dict[str, tuple[int, str]] = {}  # who has lost its power so: when, by whom

    def fences(self, by: str, effect: fx.RunFenceAgent, target: str) -> None:
        if effect.action != "on":
            self._shooters[target] = (self._cluster.world.now, by)

    def lost_power(self, node: str) -> None:
        """An order that a device has not carried out soon has failed. One that was given after the next boot has another reason."""
        now = self._cluster.world.now
        ordered, by = self._shooters.pop(node, (0, ""))
        if len(self._cluster.nodes) != 2 or not by or now - ordered > SHOT_NS:
            return
        self._shots[node] = (now, by)
        at, shooter = self._shots.get(by, (-(10**18), ""))
        if shooter == node and ordered <= at and now - at < RACE_NS:
            raise Violation("shot-each-other", f"{by} and {node} switch each other off")


class Frozen(Observer):
    """Checks the policy freeze, however it is spelled: a node without quorum stops nothing that should run as it does.

    A node in standby is still emptied: a person has asked for that.
    """

    def __init__(self, cluster: SimulatedCluster) -> None:
        self._cluster = cluster

    def begins(self, node: str, effect: fx.RunAgent) -> None:
        manager = self._cluster.places[node].manager
        if effect.operation != "stop" or manager is None or manager.leaving:
            return
        if not manager.situation.synced or manager.situation.rights.quorate:
            return
        configuration = manager.state.cib.configuration
        found = configuration.find("crm_config//nvpair[@name='no-quorum-policy']")
        policy = "" if found is None else str(found.get("value"))
        life = self._cluster.nodes[node].machine.services.get(effect.resource)
        wanted = expected(configuration, len(self._cluster.nodes)).get(effect.resource.partition(":")[0])
        if (
            life is None
            or wanted is None
            or not wanted.active
            or not wanted.parameters.items() <= life.parameters.items()
        ):
            return
        if policy.lower() == "freeze" and not is_in_standby(configuration, node):
            raise Violation("not-frozen", f"{node} has no quorum, and stops {effect.resource} in spite of {policy}")


class Watched(Observer):
    """What runs is looked at, as often as it is configured."""

    def __init__(self, cluster: SimulatedCluster) -> None:
        self._cluster = cluster
        self._looked: dict[tuple[str, str], int] = {}

    def begins(self, node: str, effect: fx.RunAgent) -> None:
        if effect.operation == "monitor":
            self._looked[node, effect.resource] = self._cluster.world.now

    def check(self, configuration: Any) -> None:
        """All has been at rest for longer than `WATCHED_NS`."""
        monitored = {
            op.getparent().getparent().get("id")
            for op in configuration.iterfind("resources//operations/op[@name='monitor']")
        }
        for name, place in self._cluster.places.items():
            for resource in sorted(place.machine.services):
                is_old = self._looked.get((name, resource), 0) < self._cluster.world.now - WATCHED_NS
                if is_old and resource.partition(":")[0] in monitored:
                    raise Violation(
                        "not-watched", f"{resource} runs on {name}, and no monitor has run for {WATCHED_NS // SECOND} s"
                    )
