"""The plan of one run with random faults, the configuration that its cluster gets, and its outcome.

A plan can name a *recipe*: a combination of quorate.toml settings and fencing that protects against split brain. Random
seeds draw from the recipes, and `pairs` runs every single fault and every ordered pair of faults with each recipe on
two nodes. An arbiter is a third party that decides a split. A recipe whose name ends in "-lapse" has no fence device
and relies on self-fencing.
"""

from __future__ import annotations

import random
from collections import Counter

import msgspec

from quorate.model.arbiters import POWER_BY_KIND, Arbiter, Nature

WATCHDOG_MS = 15_000


class DefenceRecipe(msgspec.Struct, frozen=True, kw_only=True):
    """A named defence against split brain."""

    name: str
    description: str  # the description for the documentation
    arbiters: tuple[Arbiter, ...] = ()
    two_node: bool = False
    wait_for_all: bool = False
    stonith: bool = True  # fencing is enabled: by a fence device, or by the watchdogs alone
    has_watchdog: bool = False  # every node has a watchdog
    watchdog_wait_s: int = 0  # stonith-watchdog-timeout; if it is set, the watchdogs alone fence
    is_device_dead: bool = False  # the fence device fails until the fault phase is over
    has_tie_breaker: bool = False
    last_man_standing_ms: int = -1  # negative: last_man_standing is off
    sizes: tuple[int, ...] = (2,)  # the cluster sizes to which it applies

    @property
    def has_voting_arbiter(self) -> bool:
        """Whether one of the arbiters has a vote."""
        return any(arbiter.nature is Nature.VOTE for arbiter in self.arbiters)

    @property
    def prevents_double_start(self) -> bool:
        """Whether a service can never run on two nodes at once.

        That is ensured by fencing or by self-fencing.
        """
        return self.stonith or self.self_fences

    @property
    def self_fences(self) -> bool:
        """Whether a node that loses quorum resets itself.

        That needs a watchdog or a voting arbiter. It does not work with `two_node`, where both partitions keep quorum.
        """
        return (self.has_watchdog or self.has_voting_arbiter) and not self.two_node


def arbiter_location_options(kind: str, number: int = 1) -> dict[str, str]:
    """Return the options that say where a voting arbiter of this kind is."""
    if kind == "disk":
        return {"device": f"/dev/quorum{number}"}
    return {"url": f"https://{kind}{number}.example.net:5480", "token_file": "/token"}


def _arbiter(kind: str, *, hold: bool = False, **options: str) -> Arbiter:
    return Arbiter(
        name=kind,
        kind=kind,
        always_holds_grant=hold,
        options=arbiter_location_options(kind) if POWER_BY_KIND[kind] is Nature.VOTE else options,
    )


# an arbiter that objects if a node cannot reach a reference address
_REFERENCE_ARBITER = _arbiter("reference", addresses="192.0.2.1")
_DELAY_ARBITER = _arbiter("delay", alarm_ms="5000", takeover_ms="20000")

RECIPES: dict[str, DefenceRecipe] = {
    recipe.name: recipe
    for recipe in (
        DefenceRecipe(name="fencing", description="two_node, fence device", two_node=True, wait_for_all=True),
        DefenceRecipe(
            name="lock",
            description="fence device, lock service",
            arbiters=(_arbiter("lock"),),
        ),
        DefenceRecipe(
            name="lock-held",
            description="fence device, lock service (hold = true)",
            arbiters=(_arbiter("lock", hold=True),),
        ),
        DefenceRecipe(
            name="lock-lapse",
            description="lock service, watchdog, no fence device",
            arbiters=(_arbiter("lock"),),
            stonith=False,
            has_watchdog=True,
        ),
        DefenceRecipe(
            name="lock-eager",
            description="lock service polled three times a second, watchdog, no fence device",
            arbiters=(
                Arbiter(
                    name="lock",
                    kind="lock",
                    interval_ms=300,
                    timeout_ms=3_000,
                    options=arbiter_location_options("lock"),
                ),
            ),
            stonith=False,
            has_watchdog=True,
        ),
        DefenceRecipe(name="disk", description="fence device, quorum disk", arbiters=(_arbiter("disk"),)),
        DefenceRecipe(
            name="disk-lapse",
            description="quorum disk (hold = true), watchdog, no fence device",
            arbiters=(_arbiter("disk", hold=True),),
            stonith=False,
            has_watchdog=True,
        ),
        DefenceRecipe(name="witness", description="witness with the fence device", arbiters=(_arbiter("witness"),)),
        DefenceRecipe(
            name="reference",
            description="two_node, fence device, reference address",
            arbiters=(_REFERENCE_ARBITER,),
            two_node=True,
            wait_for_all=True,
        ),
        DefenceRecipe(
            name="lock-reference",
            description="fence device, lock service, reference address",
            arbiters=(_arbiter("lock"), _REFERENCE_ARBITER),
        ),
        DefenceRecipe(
            name="reference-reboot",
            description="two_node, fence device, reference address (reboot = true)",
            arbiters=(_arbiter("reference", addresses="192.0.2.1", reboot="true"),),
            two_node=True,
            wait_for_all=True,
        ),
        DefenceRecipe(
            name="delay",
            description="two_node, fence device, failover after 20 s",
            arbiters=(_DELAY_ARBITER,),
            two_node=True,
            wait_for_all=True,
        ),
        DefenceRecipe(
            name="manual",
            description="two_node, fence device, an operator decides",
            arbiters=(_arbiter("manual"),),
            two_node=True,
            wait_for_all=True,
        ),
        DefenceRecipe(
            name="lock-delay",
            description="fence device, lock service, failover after 20 s",
            arbiters=(_arbiter("lock"), _DELAY_ARBITER),
        ),
        DefenceRecipe(
            name="last-man",
            description="fence device, last_man_standing",
            last_man_standing_ms=3_000,
            wait_for_all=True,
            sizes=(3, 5),
        ),
        DefenceRecipe(
            name="watchdog",
            description="watchdogs, no fence device",
            has_watchdog=True,
            watchdog_wait_s=30,
            sizes=(3, 4, 5),
        ),
        DefenceRecipe(
            name="tie-breaker",
            description="fence device, auto_tie_breaker (lowest)",
            has_tie_breaker=True,
            wait_for_all=True,
        ),
    )
}

_LOCK_ARBITERS = (_arbiter("lock"),)
SELF_FENCING_RECIPES: dict[str, DefenceRecipe] = {  # those of `--self-fencing`
    recipe.name: recipe
    for recipe in (
        *(RECIPES[name] for name in ("lock-lapse", "disk-lapse", "watchdog", "lock", "fencing")),
        DefenceRecipe(
            name="lock-feeder",
            description="lock service, no watchdog, no fence device",
            arbiters=_LOCK_ARBITERS,
            stonith=False,
        ),
        DefenceRecipe(
            name="lock-dead-device",
            description="lock service, watchdog, dead device",
            arbiters=_LOCK_ARBITERS,
            has_watchdog=True,
            is_device_dead=True,
        ),
        DefenceRecipe(
            name="majority-lapse",
            description="watchdogs, no fence device",
            stonith=False,
            has_watchdog=True,
            sizes=(3, 4, 5),
        ),
        DefenceRecipe(
            name="majority-dead-device",
            description="watchdogs, dead device",
            has_watchdog=True,
            is_device_dead=True,
            sizes=(3, 4, 5),
        ),
        DefenceRecipe(
            name="four-lock",
            description="lock service, watchdogs, no fence device",
            arbiters=_LOCK_ARBITERS,
            stonith=False,
            has_watchdog=True,
            sizes=(4,),
        ),
    )
}

# The rows of the manual's table of faults. A recipe that is added only here changes no seed's run.
TABLE_RECIPES: dict[str, DefenceRecipe] = {
    **{name: recipe for name, recipe in RECIPES.items() if 2 in recipe.sizes},
    "lock-watchdog": DefenceRecipe(
        name="lock-watchdog",
        description="fence device, lock service, watchdog",
        arbiters=_LOCK_ARBITERS,
        has_watchdog=True,
    ),
}


class SeedPlan(msgspec.Struct, frozen=True, kw_only=True):
    """The plan of one seed's run."""

    node_count: int = msgspec.field(name="size")
    fault_phase_ns: int = msgspec.field(name="trouble_ns")  # the length of the fault phase
    fault_kinds: tuple[str, ...] = msgspec.field(
        name="kinds"
    )  # the fault kinds that it draws from: a random subset of all (swarm testing)
    two_node: bool
    no_quorum_policy: str = msgspec.field(name="policy")  # no-quorum-policy
    token_ms: int = 1000
    token_min_ms: int = 0  # 0: the token does not adapt
    engine: str = "heartbeat"  # "views": the fast model of the heartbeat engine
    stonith: bool = True
    recipe: str = ""  # the name of a recipe; empty: the other fields describe the defence
    injects_in_order: bool = msgspec.field(
        default=False, name="in_order"
    )  # inject each of `fault_kinds` once, in order, while the previous one is still active
    self_fencing_rounds: int = msgspec.field(
        default=0, name="rounds"
    )  # for `--self-fencing`: how many of `fault_kinds` happen; 0 in other runs
    failover_time: str = ""  # the option failover-time; "": not set, as in an upgraded cluster

    @property
    def defence(self) -> DefenceRecipe:
        if not self.recipe:
            return DefenceRecipe(name="", description="", two_node=self.two_node)
        return RECIPES.get(self.recipe) or SELF_FENCING_RECIPES.get(self.recipe) or TABLE_RECIPES[self.recipe]

    @property
    def changes_options(self) -> bool:
        """Whether the run may change `stonith` and `no_quorum_policy`. If so, the plan holds only their initial values."""
        return self.self_fencing_rounds > 0 and self.defence.self_fences

    @property
    def prevents_double_start(self) -> bool:
        """Whether a service can never run on two nodes at once.

        Without fencing, the nodes of the losing partition must self-fence.
        """
        has_expiring_permission = (
            bool(self.recipe) and self.defence.prevents_double_start and self.no_quorum_policy != "ignore"
        )
        return self.stonith or has_expiring_permission

    @property
    def needs_majority(self) -> bool:
        """Whether only a majority may fence. With two nodes a single node may, and with the policy "ignore" every
        partition may.
        """
        defence = self.defence
        allows_fewer = defence.has_voting_arbiter or defence.has_tie_breaker or defence.last_man_standing_ms >= 0
        return not self.two_node and self.no_quorum_policy != "ignore" and not allows_fewer

    @property
    def must_keep_writes(self) -> bool:
        """Whether every acknowledged change must survive.

        With the policy "ignore", or on two nodes without fencing, both partitions of a split write, and one history is
        discarded.
        """
        return self.no_quorum_policy != "ignore" and (self.stonith or not (self.two_node or self.recipe))


class SeedOutcome(msgspec.Struct):
    """The result of one run."""

    seed: int
    plan: SeedPlan
    virtual_s: float
    steps: int
    fault_counts: Counter[str] = msgspec.field(name="faults", default_factory=Counter)
    fencing_count: int = msgspec.field(default=0, name="fencings")
    start_count: int = msgspec.field(default=0, name="starts")
    acknowledged_change_count: int = msgspec.field(
        default=0, name="acknowledged"
    )  # the number of configuration changes that were acknowledged to clients
    digest: int = 0  # a hash of the trace, to check that the run is deterministic
    violation: str = ""
    trace: tuple[str, ...] = ()


class SimulatedConfiguration(msgspec.Struct, frozen=True, kw_only=True):
    """A configuration, and the state that it should lead to."""

    xml: bytes  # the configuration section of the CIB
    exclusive_resources: frozenset[str]  # instances that may be active on one node only
    expected_counts: dict[str, int]  # the number of nodes on which each instance is active in a healthy cluster


def _primitive(name: str, interval_s: int) -> str:
    return (
        f'<primitive id="{name}" class="ocf" provider="simulated" type="Service"><operations>'
        f'<op id="{name}-monitor" name="monitor" interval="{interval_s}s" timeout="20s"/>'
        f'<op id="{name}-start" name="start" interval="0" timeout="20s"/><op id="{name}-stop" name="stop" interval="0" timeout="20s"/>'
        f"</operations></primitive>"
    )


def _fence_device(node_names: list[str]) -> str:
    return (
        '<primitive id="power" class="stonith" type="fence_sim"><instance_attributes id="power-params">'
        f'<nvpair id="power-hosts" name="pcmk_host_list" value="{" ".join(node_names)}"/></instance_attributes>'
        '<operations><op id="power-monitor" name="monitor" interval="60s" timeout="20s"/></operations></primitive>'
    )


def simulated_configuration(
    node_names: list[str],
    rng: random.Random,
    policy: str,
    stonith: bool = True,
    accepts_no_defence: bool = False,
    watchdog_wait_s: int = 0,
) -> SimulatedConfiguration:
    """Return a small random configuration.

    It has one fence device that can fence every node, or none if `watchdog_wait_s` is set. `accepts_no_defence` allows
    two nodes to run without any defence.
    """
    exclusive: set[str] = set()
    expected_counts: dict[str, int] = {}
    resources = [] if watchdog_wait_s else [_fence_device(node_names)]
    for i in range(rng.randint(1, 3)):
        name = f"service{i + 1}"
        resources.append(_primitive(name, rng.choice((5, 10, 20))))
        exclusive.add(name)
        expected_counts[name] = 1
    if rng.random() < 0.7:
        members = [f"member{i + 1}" for i in range(rng.randint(2, 3))]
        resources.append(f'<group id="group1">{"".join(_primitive(member, 10) for member in members)}</group>')
        exclusive.update(members)
        expected_counts.update(dict.fromkeys(members, 1))
    if rng.random() < 0.5:
        resources.append(f'<clone id="everywhere">{_primitive("copy", 10)}</clone>')
        expected_counts["copy"] = len(node_names)
    constraints = []
    if rng.random() < 0.5:
        constraints.append(f'<rsc_location id="prefer" rsc="service1" node="{rng.choice(node_names)}" score="100"/>')
    if "service2" in expected_counts and rng.random() < 0.5:
        constraints.append('<rsc_colocation id="together" rsc="service2" with-rsc="service1" score="INFINITY"/>')
        constraints.append('<rsc_order id="first" first="service1" then="service2"/>')
    stickiness = rng.choice((0, 100, 1000))
    xml = _configuration_xml(
        node_names, resources, constraints, policy, stonith, accepts_no_defence, stickiness, watchdog_wait_s
    )
    return SimulatedConfiguration(xml=xml, exclusive_resources=frozenset(exclusive), expected_counts=expected_counts)


def single_service_configuration(
    node_names: list[str], *, stonith: bool, policy: str = "stop", watchdog_wait_s: int = 0, failover_time: str = ""
) -> SimulatedConfiguration:
    """Return a configuration with a single service. It has a fence device, unless the watchdogs do the fencing."""
    resources = [*([] if watchdog_wait_s else [_fence_device(node_names)]), _primitive("service1", 10)]
    xml = _configuration_xml(node_names, resources, [], policy, stonith, False, 100, watchdog_wait_s, failover_time)
    return SimulatedConfiguration(xml=xml, exclusive_resources=frozenset({"service1"}), expected_counts={"service1": 1})


def _configuration_xml(
    node_names: list[str],
    resources: list[str],
    constraints: list[str],
    policy: str,
    stonith: bool,
    accepts_no_defence: bool,
    stickiness: int,
    watchdog_wait_s: int = 0,
    failover_time: str = "",
) -> bytes:
    nodes = "".join(f'<node id="{i + 1}" uname="{name}"/>' for i, name in enumerate(node_names))
    return (
        '<configuration><crm_config><cluster_property_set id="cib-bootstrap-options">'
        '<nvpair id="stack" name="cluster-infrastructure" value="corosync"/>'
        f'<nvpair id="o-stonith" name="stonith-enabled" value="{str(stonith).lower()}"/>'
        f'<nvpair id="o-policy" name="no-quorum-policy" value="{policy}"/>'
        + ('<nvpair id="o-word" name="two-nodes-without-defence" value="accepted"/>' if accepts_no_defence else "")
        + (
            '<nvpair id="o-dog" name="have-watchdog" value="true"/>'
            f'<nvpair id="o-wait" name="stonith-watchdog-timeout" value="{watchdog_wait_s}s"/>'
            if watchdog_wait_s
            else ""
        )
        + (f'<nvpair id="o-failover-time" name="failover-time" value="{failover_time}"/>' if failover_time else "")
        + '<nvpair id="o-fatal" name="start-failure-is-fatal" value="false"/>'
        '<nvpair id="o-deadtime" name="dc-deadtime" value="10s"/>'
        + f"</cluster_property_set></crm_config><nodes>{nodes}</nodes><resources>{''.join(resources)}</resources>"
        f"<constraints>{''.join(constraints)}</constraints>"
        f'<rsc_defaults><meta_attributes id="rsc-options"><nvpair id="rsc-stickiness" name="resource-stickiness" value="{stickiness}"/>'
        '</meta_attributes></rsc_defaults><alerts><alert id="told" path="/told"><recipient id="told-1" value="1"/></alert></alerts>'
        "</configuration>"
    ).encode()
