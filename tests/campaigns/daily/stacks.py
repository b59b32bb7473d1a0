"""Configurations for `python -m tests.campaigns --daily` in which many resources depend on each other.

The resources and the constraints are defined from the bottom up, as people do, or in random order.
`stack_scenarios` has the events that happen to these clusters.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence

from .configuration import ConfigurationPiece, format_cib, format_nvset, format_operation, format_primitive

LAYERS_MAX = 5
GUEST_SIZES = (2, 4, 4, 8)
PARAMETERS = {"setting": "a"}


class _Stack:
    """A configuration that is being drawn."""

    def __init__(self, node_names: Sequence[str], rng: random.Random) -> None:
        self.node_names, self.rng = node_names, rng
        self.resources: list[str] = []
        self.constraints: list[str] = []
        self.options = {"dc-deadtime": "10s"}
        self.node_capacity = 0

    def add_constraint(self, tag: str, attributes: str) -> None:
        self.constraints.append(f'<{tag} id="constraint-{len(self.constraints)}" {attributes}/>')

    def place_on(self, base: str, dependent: str) -> None:
        """Order and colocate a resource with `base`, unless that is empty."""
        if base:
            self.add_constraint("rsc_order", f'first="{base}" then="{dependent}"')
            self.add_constraint("rsc_colocation", f'rsc="{dependent}" with-rsc="{base}" score="INFINITY"')

    def draw_service(self, id: str) -> str:
        """Return the XML of a primitive or of a group."""
        agent = self.rng.choice(("Service", "Service", "Service", "Heavy"))
        if self.rng.random() < 0.8:
            return format_primitive(id, agent, PARAMETERS)
        members = format_primitive(f"{id}-a", "Service", PARAMETERS) + format_primitive(f"{id}-b", agent, PARAMETERS)
        return f'<group id="{id}">{members}</group>'

    def add_clone(self, id: str, child: str, meta: dict[str, str]) -> None:
        self.resources.append(f'<clone id="{id}">{format_nvset(id, "meta_attributes", meta)}{child}</clone>')

    def add_layers(self, count: int) -> str:
        """Add clones, each on top of the one before. Return the id of the highest, or "" if there is none."""
        base = ""
        for level in range(1, count + 1):
            clone = f"layer{level}-clone"
            meta = {"interleave": "true" if self.rng.random() < 0.9 else "false"}
            self.add_clone(clone, self.draw_service(f"layer{level}"), meta)
            self.place_on(base, clone)
            base = clone
        return base


def _draw_layers(stack: _Stack) -> None:
    """Add services on several layers of clones, as on DLM, LVM and GFS2."""
    top = stack.add_layers(stack.rng.randint(2, LAYERS_MAX))
    for service in ("front", "batch")[: stack.rng.randint(1, 2)]:
        stack.resources.append(stack.draw_service(service))
        stack.place_on(top, service)


def _draw_replicas(stack: _Stack) -> None:
    """Add a replicated database, and services that need its promoted instance."""
    rng = stack.rng
    operations = format_operation("db", "monitor", 11, 20, role="Promoted")
    meta = {"promotable": "true", "notify": rng.choice(("true", "false")), "interleave": "true"}
    base = stack.add_layers(rng.choice((0, 0, 1, 2)))
    stack.add_clone("ms", format_primitive("db", "Database", PARAMETERS, operations=operations), meta)
    stack.place_on(base, "ms")
    for service in ("front", "batch")[: rng.randint(1, 2)]:
        stack.resources.append(stack.draw_service(service))
        stack.add_constraint("rsc_order", f'first="ms" first-action="promote" then="{service}" then-action="start"')
        if rng.random() < 0.7:
            colocation = f'rsc="{service}" with-rsc="ms" with-rsc-role="Promoted" score="INFINITY"'
            stack.add_constraint("rsc_colocation", colocation)


def _draw_guests(stack: _Stack) -> None:
    """Add guests that migrate live, on cloned storage. They always fit while all nodes are in service."""
    rng = stack.rng
    storage = stack.add_layers(rng.choice((1, 1, 2, 3)))
    sizes = rng.choices(GUEST_SIZES, k=rng.randint(2, 5))
    for number, size in enumerate(sizes, 1):
        guest = f"vm{number}"
        xml = format_primitive(guest, "Guest", PARAMETERS, {"allow-migrate": "true"})
        utilization = format_nvset(guest, "utilization", {"memory": str(size)})
        stack.resources.append(xml.replace("<operations>", f"{utilization}<operations>"))
        stack.place_on(storage, guest)
        if rng.random() < 0.4:
            stack.add_constraint("rsc_location", f'rsc="{guest}" node="{rng.choice(stack.node_names)}" score="500"')
    stack.node_capacity = sum(sizes) // rng.randint(1, len(stack.node_names)) + max(sizes)
    stack.options["placement-strategy"] = rng.choice(("default", "balanced", "balanced", "utilization", "minimal"))
    stack.options["migration-limit"] = rng.choice(("-1", "1", "2"))


# The key is the name of the scenario that asks for the configuration.
STACKS: dict[str, Callable[[_Stack], None]] = {
    "busy-layers": _draw_layers,
    "busy-replicas": _draw_replicas,
    "busy-guests": _draw_guests,
}


def draw_stack(name: str, node_names: Sequence[str], rng: random.Random) -> bytes:
    """Draw a CIB of one of the kinds in `STACKS`."""
    stack = _Stack(node_names, rng)
    STACKS[name](stack)
    for definitions in (stack.resources, stack.constraints):
        if rng.random() < 0.5:
            rng.shuffle(definitions)
    piece = ConfigurationPiece(id=name, xml="".join(stack.resources), constraints="".join(stack.constraints))
    cib = format_cib(node_names, [piece], stack.options, rng.choice((0, 100, 100, 100))).decode()
    for node in node_names if stack.node_capacity else ():
        capacity = format_nvset(node, "utilization", {"memory": str(stack.node_capacity)})
        cib = cib.replace(f'uname="{node}"/>', f'uname="{node}">{capacity}</node>')
    return cib.encode()
