"""Draws configurations in the shape of real ones: layers of clones, replicated databases, groups and guests.

Resources and constraints are defined in a random order, because the result must not depend on it.
"""

from __future__ import annotations

import random

from lxml import etree

from tests.property.cluster_shapes import format_pairs, shaped
from tests.property.scheduler_helpers import cluster

LAYERS_MAX = 5
# The first four are realistic. "plain" and "rich" combine features at random, such as bundles, tickets, rules and sets.
FAMILY_WEIGHTS = {"layers": 5, "database": 4, "guests": 4, "mixed": 2, "plain": 2, "rich": 2}


class _Site:
    """Collects the XML of one configuration."""

    def __init__(self, rng: random.Random) -> None:
        self.rng = rng
        self.nodes = [f"n{number}" for number in range(1, rng.choice((2, 3, 3, 3, 4)) + 1)]
        self.resources: list[str] = []
        self.constraints: list[str] = []
        self.options: dict[str, object] = {}
        self.capacity: dict[str, object] = {}

    def chance(self, share: float) -> bool:
        return self.rng.random() < share

    def format_primitive(self, name: str, agent: str = "Dummy", memory: int = 0) -> str:
        """Return a primitive. One with `memory` is a guest, which can usually migrate."""
        meta: dict[str, object] = {}
        if memory and self.chance(0.9):
            meta["allow-migrate"] = "true"
        if self.chance(0.2):
            meta["migration-threshold"] = self.rng.choice((1, 3))
        operations = f'<op id="{name}-monitor" name="monitor" interval="10s"/>'
        if agent == "Stateful":
            operations += f'<op id="{name}-promoted" name="monitor" interval="9s" role="Promoted"/>'
        return (
            f'<primitive id="{name}" class="ocf" provider="pacemaker" type="{agent}">'
            f"{format_pairs('meta_attributes', f'{name}-meta', meta)}<operations>{operations}</operations>"
            f"{format_pairs('utilization', f'{name}-size', {'memory': memory} if memory else {})}</primitive>"
        )

    def format_service(self, name: str, group_share: float) -> str:
        if not self.chance(group_share):
            return self.format_primitive(name)
        members = "".join(self.format_primitive(f"{name}{letter}") for letter in "abc"[: self.rng.choice((2, 2, 3))])
        return f'<group id="{name}">{members}</group>'

    def add_constraint(self, tag: str, **values: object) -> None:
        attributes = " ".join(f'{name.replace("_", "-")}="{value}"' for name, value in values.items())
        self.constraints.append(f'<rsc_{tag} id="c{len(self.constraints)}" {attributes}/>')

    def add_dependency(self, first: str | None, then: str) -> None:
        """Put `then` on top of `first`, usually with both a mandatory order and a mandatory colocation."""
        if first is None:
            return
        self.add_constraint("order", first=first, then=then, kind="Mandatory" if self.chance(0.95) else "Optional")
        if self.chance(0.9):
            self.add_constraint("colocation", rsc=then, with_rsc=first, score="INFINITY")

    def add_preference(self, name: str) -> None:
        if self.chance(0.3):
            self.add_constraint(
                "location", rsc=name, node=self.rng.choice(self.nodes), score=self.rng.choice((50, 400))
            )

    def add_clone(self, name: str, content: str, meta: dict[str, object]) -> str:
        self.resources.append(
            f'<clone id="{name}-clone">{format_pairs("meta_attributes", f"{name}-options", meta)}{content}</clone>'
        )
        return f"{name}-clone"

    def add_layers(self, count: int, base: str | None = None) -> str | None:
        """Stack clones on each other, like DLM, a volume manager and GFS2. Return the topmost."""
        interleaved_share, group_share = self.rng.choice((1, 1, 0.6)), self.rng.choice((0, 0, 0.4))
        for _ in range(count):
            name = f"layer{len(self.resources)}"
            meta: dict[str, object] = {"interleave": str(self.chance(interleaved_share)).lower()}
            meta |= {option: "true" for option in ("ordered", "notify") if self.chance(0.1)}
            clone = self.add_clone(name, self.format_service(name, group_share), meta)
            self.add_dependency(base, clone)
            base = clone
        return base

    def add_service(self, base: str | None = None) -> str:
        name = f"service{len(self.resources)}"
        self.resources.append(self.format_service(name, 0.4))
        self.add_dependency(base, name)
        self.add_preference(name)
        return name

    def add_database(self, base: str | None) -> None:
        """Add a promotable clone, and services that need its promoted instance or prefer a replica."""
        meta: dict[str, object] = {"promotable": "true"}
        meta |= {option: "true" for option in ("interleave", "notify") if self.chance(0.6)}
        if self.chance(0.15):
            meta["clone-max"] = 2
        has_two_primaries = self.chance(0.15)
        if has_two_primaries:
            meta["promoted-max"] = 2
        database = self.add_clone("db", self.format_primitive("db", "Stateful"), meta)
        self.add_dependency(base, database)
        clients = [self.add_layers(1) if has_two_primaries else self.add_service()]
        if self.chance(0.3):
            clients.append(self.add_service())
        for client in clients:
            self.add_constraint("order", first=database, first_action="promote", then=client, then_action="start")
            if has_two_primaries or self.chance(0.85):
                self.add_constraint(
                    "colocation", rsc=client, with_rsc=database, with_rsc_role="Promoted", score="INFINITY"
                )
        if self.chance(0.3):
            self.add_service(clients[0])
        if self.chance(0.2):
            role = self.rng.choice(("Promoted", "Unpromoted"))
            self.add_constraint("colocation", rsc=self.add_service(), with_rsc=database, with_rsc_role=role, score=2000)

    def add_guests(self, base: str | None, count: int) -> None:
        sizes = [self.rng.choice((2, 2, 4, 8)) for _ in range(count)]
        for number, size in enumerate(sizes):
            self.resources.append(self.format_primitive(f"vm{number}", memory=size))
            self.add_dependency(base, f"vm{number}")
            self.add_preference(f"vm{number}")
        if self.chance(0.15):
            self.add_constraint("colocation", rsc="vm1", with_rsc="vm0", score=self.rng.choice((-5000, "-INFINITY")))
        self.options["placement-strategy"] = self.rng.choice(("default", "utilization", "balanced", "balanced"))
        self.capacity["memory"] = max(*sizes, int(sum(sizes) * self.rng.choice((0.65, 1, 1))))

    def build(self) -> etree._Element:
        has_fencing = self.chance(0.85)
        self.options["stonith-enabled"] = str(has_fencing).lower()
        if has_fencing:
            hosts = format_pairs("instance_attributes", "power-hosts", {"pcmk_host_list": " ".join(self.nodes)})
            self.resources.append(f'<primitive id="power" class="stonith" type="fence_dummy">{hosts}</primitive>')
        if self.chance(0.3):
            self.options["no-quorum-policy"] = self.rng.choice(("freeze", "demote", "ignore"))
        if self.chance(0.5):
            self.rng.shuffle(self.resources)
            self.rng.shuffle(self.constraints)
        nodes = "".join(
            f'<node id="{name[1:]}" uname="{name}">{format_pairs("utilization", f"{name}-size", self.capacity)}</node>'
            for name in self.nodes
        )
        defaults = format_pairs("meta_attributes", "defaults", {"resource-stickiness": self.rng.choice((0, 1, 100))})
        return etree.fromstring(
            f"<cib><configuration><crm_config>{format_pairs('cluster_property_set', 'options', self.options)}"
            f"</crm_config><nodes>{nodes}</nodes><resources>{''.join(self.resources)}</resources>"
            f"<constraints>{''.join(self.constraints)}</constraints>"
            f"<rsc_defaults>{defaults if self.chance(0.7) else ''}</rsc_defaults></configuration><status/></cib>"
        )


def draw_configuration(family: str, rng: random.Random) -> etree._Element:
    """Return a CIB of one of the families in `FAMILY_WEIGHTS`, without any operation history."""
    if family in ("plain", "rich"):
        return (cluster if family == "plain" else shaped)(rng.getrandbits(32), rng.randint(1, 4))
    site = _Site(rng)
    if family == "layers":
        top = site.add_layers(rng.choice((1, 2, 3, 3, 3, 4, 4, LAYERS_MAX)))
        for _ in range(rng.randint(1, 2)):
            site.add_service(top)
    elif family == "database":
        site.add_database(site.add_layers(rng.choice((0, 0, 1, 2))))
    elif family == "guests":
        site.add_guests(site.add_layers(rng.choice((0, 1, 1, 1, 2))), rng.randint(2, 6))
    else:
        base = site.add_layers(rng.randint(1, 2))
        site.add_database(rng.choice((None, base)))
        site.add_guests(site.add_layers(rng.randint(0, 1), base), 2)
        site.add_service(site.add_service(base))
    return site.build()
