"""The axes of the grid, and which of their combinations are cells.

The full cross has millions of cells. So each block crosses some axes fully, and covers every pair of values with the others.
"""

from __future__ import annotations

import math
import random
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from itertools import combinations, product
from typing import NamedTuple

# Each kind, with the elements that it consists of, from the outside in.
KINDS = {
    "primitive": ("primitive",),
    "migratable": ("primitive",),
    "group": ("group", "primitive"),
    "clone": ("clone", "primitive"),
    "unique": ("clone", "primitive"),
    "interleaved": ("clone", "primitive"),
    "notifying": ("clone", "primitive"),
    "cloned-group": ("clone", "group", "primitive"),
    "promotable": ("clone", "primitive"),
    "bundle": ("bundle", "primitive"),
    "promotable-bundle": ("bundle", "primitive"),
    "remote": ("primitive",),
    "guest": ("primitive",),
}
PROMOTABLE = ("promotable", "promotable-bundle")


def _order(first: str, then: str, options: str = "") -> str:
    """Both ends are written as `X:action` or `Y:action`."""
    (first, first_action), (then, then_action) = first.split(":"), then.split(":")
    ends = f'first="{{{first}}}" first-action="{first_action}" then="{{{then}}}" then-action="{then_action}"'
    return f"<rsc_order {ends} {options}/>"


def _colocation(score: str, options: str = "") -> str:
    return f'<rsc_colocation rsc="{{Y}}" with-rsc="{{X}}" score="{score}" {options}/>'


def _set(names: str, options: str = "") -> str:
    members = "".join(f'<resource_ref id="{{{name}}}"/>' for name in names)
    return f"<resource_set {options}>{members}</resource_set>"


def _ticket(policy: str, options: str = "") -> str:
    return f'<rsc_ticket rsc="{{X}}" ticket="site" loss-policy="{policy}" {options}/>'


_ONE_WAY, _OPTIONAL = 'symmetrical="false"', 'kind="Optional"'
_ORDER, _PROMOTE_ORDER = _order("X:start", "Y:start"), _order("X:promote", "Y:start")
_WITH_PROMOTED = _colocation("INFINITY", 'with-rsc-role="Promoted"')
_UNORDERED_SET = _set("XZ", 'sequential="false" require-all="false"')
# The constraints by which Y depends on X. Z is a further primitive, which only sets have.
LINKS = {
    "order": _ORDER,
    "optional": _order("X:start", "Y:start", _OPTIONAL),
    "serialize": _order("X:start", "Y:start", 'kind="Serialize"'),
    "start-start": _order("X:start", "Y:start", _ONE_WAY),
    "stop-stop": _order("X:stop", "Y:stop", _ONE_WAY),
    "stop-start": _order("X:stop", "Y:start", _ONE_WAY),
    "start-stop": _order("X:start", "Y:stop", _ONE_WAY),
    "optional-pair": _order("X:start", "Y:start", _OPTIONAL) + _order("X:start", "Y:stop", f"{_OPTIONAL} {_ONE_WAY}"),
    "promote-order": _PROMOTE_ORDER,
    "start-promote": _order("X:start", "Y:promote"),
    "promote-demote": _order("X:promote", "Y:start", _ONE_WAY) + _order("X:demote", "Y:stop", _ONE_WAY),
    "with": _colocation("INFINITY"),
    "near": _colocation("500"),
    "apart": _colocation("-INFINITY"),
    "away": _colocation("-500"),
    "with-promoted": _WITH_PROMOTED,
    "near-unpromoted": _colocation("500", 'with-rsc-role="Unpromoted"'),
    "apart-promoted": _colocation("-INFINITY", 'with-rsc-role="Promoted"'),
    "promoted-with": _colocation("INFINITY", 'rsc-role="Promoted"'),
    "on-top": _ORDER + _colocation("INFINITY"),
    "on-promoted": _PROMOTE_ORDER + _WITH_PROMOTED,
    "order-set": f"<rsc_order>{_set('XZY')}</rsc_order>",
    "any-of-set": f"<rsc_order>{_UNORDERED_SET}{_set('Y')}</rsc_order>",
    "with-set": f'<rsc_colocation score="INFINITY">{_set("XZY")}</rsc_colocation>',
    "apart-set": f'<rsc_colocation score="-INFINITY">{_set("XZY")}</rsc_colocation>',
    "ticket-stop": _ticket("stop") + _ORDER,
    "ticket-freeze": _ticket("freeze") + _ORDER,
    "ticket-fence": _ticket("fence") + _ORDER,
    "ticket-demote": _ticket("demote", 'rsc-role="Promoted"') + _PROMOTE_ORDER,
}
_NEEDS_PROMOTABLE_X = (
    *("promote-order", "promote-demote", "with-promoted", "near-unpromoted", "apart-promoted", "on-promoted"),
    "ticket-demote",
)
_NEEDS_PROMOTABLE_Y = ("start-promote", "promoted-with")
WAYS = {"forward": "ab", "backward": "ba"}  # Which resources are X and Y.
THIRD_WAYS = {"after-b": "bc", "after-a": "ac", "before-b": "cb"}

# A state is that of the resource a. It begins after the cluster has started. Most are options.
STATES = ("managed", "unmanaged", "maintenance", "failed", "blocked", "disabled")
OPTIONS = {
    "unmanaged": ("is-managed", "false"),
    "maintenance": ("maintenance", "true"),
    "disabled": ("target-role", "Stopped"),
    "unpromoted": ("target-role", "Unpromoted"),
    "notify": ("notify", "true"),
    "interleave": ("interleave", "true"),
    "clone-max": ("clone-max", "2"),
    "clone-min": ("clone-min", "3"),
    "promoted-max": ("promoted-max", "2"),
    "threshold": ("migration-threshold", "1"),
    "unsticky": ("resource-stickiness", "-50"),
    "migrate": ("allow-migrate", "true"),
    "requires": ("requires", "quorum"),
}
PLACES = ("outermost", "primitive", "group", "clone", "bundle", "defaults")  # Where the option is written.

_EVENTS_OF_B = ("crash-b", "ban-b", "disable-b", "change-b")
_OTHER_EVENTS = (
    *("crash-a", "ban-a", "disable-a", "change-a", "standby", "node-loss", "node-maintenance", "undo", "revoke"),
)
EVENTS = (*_EVENTS_OF_B, *_OTHER_EVENTS)
# The resource a is banned, and something else happens while this step of its migration is in flight.
MIGRATION_EVENTS = tuple(
    f"{step}:{event}"
    for step in ("migrate_to", "migrate_from")
    for event in (
        "unban",
        "disable-a",
        "crash-b",
        "source-loss",
        "target-loss",
        "source-maintenance",
        "target-maintenance",
    )
)


class Cell(NamedTuple):
    a: str = "primitive"
    b: str = "primitive"
    link: str = "order"
    way: str = "forward"
    state: str = "managed"
    place: str = "outermost"
    notify: str = "no"  # With "yes", every clone and bundle has notifications.
    c: str = ""
    third_link: str = ""
    third_way: str = ""
    event: str = "standby"

    def __str__(self) -> str:
        """The name leaves out the later axes that have their default."""
        always = ("a", "b", "link", "state", "event")
        pairs = self._asdict().items()
        return ",".join(
            f"{axis}={value}" for axis, value in pairs if axis in always or value != self._field_defaults[axis]
        )

    def matches(self, pattern: str) -> bool:
        return {f"{axis}={value}" for axis, value in self._asdict().items()}.issuperset(pattern.split(","))

    @property
    def kinds(self) -> dict[str, str]:
        return {name: kind for name, kind in zip("abc", (self.a, self.b, self.c), strict=True) if kind}

    @property
    def links(self) -> list[tuple[str, str, str]]:
        """Each link, with its X and its Y."""
        links = [(self.link, WAYS[self.way]), *([(self.third_link, THIRD_WAYS[self.third_way])] if self.c else [])]
        return [(link, ends[0], ends[1]) for link, ends in links]

    @property
    def is_possible(self) -> bool:
        kinds = self.kinds
        return (
            all(kinds[x] in PROMOTABLE for link, x, _ in self.links if link in _NEEDS_PROMOTABLE_X)
            and all(kinds[y] in PROMOTABLE for link, _, y in self.links if link in _NEEDS_PROMOTABLE_Y)
            and (self.place == "outermost" or self.state in OPTIONS and self.place in (*KINDS[self.a], "defaults"))
            and (self.state not in ("unpromoted", "promoted-max") or self.a in PROMOTABLE)
            and (self.state not in ("notify", "interleave", "clone-max", "clone-min") or is_replicated(self.a))
            and (self.notify == "no" or any(map(is_replicated, kinds.values())))
            and (self.event != "revoke" or self.link.startswith("ticket"))
            and (self.event != "undo" or self.state != "managed")
            and (self.event not in MIGRATION_EVENTS or self.a == "migratable")
        )


def is_replicated(kind: str) -> bool:
    return KINDS[kind][0] in ("clone", "bundle")


Axes = Mapping[str, Sequence[str]]
AXES: Axes = {
    **dict.fromkeys("abc", tuple(KINDS)),
    **dict.fromkeys(("link", "third_link"), tuple(LINKS)),
    "way": tuple(WAYS),
    "third_way": tuple(THIRD_WAYS),
    "state": tuple(dict.fromkeys((*STATES, *OPTIONS))),
    "place": PLACES,
    "notify": ("no", "yes"),
    "event": (*EVENTS, *MIGRATION_EVENTS),
}


class Block(NamedTuple):
    crossed: Axes  # Every possible combination of these is a cell.
    paired: Axes  # Each value of these meets each value of every other axis.


def _whole(*names: str) -> Axes:
    return {name: AXES[name] for name in names}


_PLAIN_LINKS = ("order", "optional", "start-start", "stop-stop", "with", "near", "apart", "on-top", "on-promoted")
BLOCKS = {
    "states-and-b": Block({**_whole("a", "link", "way"), "state": STATES}, {"event": _EVENTS_OF_B}),
    "states-and-a": Block({**_whole("a", "link", "way"), "state": STATES}, {"event": _OTHER_EVENTS}),
    "kinds": Block(_whole("a", "b", "link"), {**_whole("way", "notify"), "state": STATES, "event": EVENTS}),
    "options": Block(
        {"a": AXES["a"], "state": tuple(OPTIONS), "place": PLACES[1:]},
        {"b": ("primitive", "interleaved"), "link": ("order", "on-top"), "way": AXES["way"], "event": EVENTS},
    ),
    "migrations": Block(
        {"a": ("migratable",), **_whole("link", "way"), "event": MIGRATION_EVENTS},
        {"b": ("primitive", "migratable", "group", "interleaved", "promotable")},
    ),
    "three": Block(
        {"link": _PLAIN_LINKS, "third_link": _PLAIN_LINKS},
        {**_whole("a", "b", "c", "way", "third_way", "notify"), "state": STATES, "event": EVENTS},
    ),
}
_DRAWS_MAX = 100  # A combination counts as impossible if so many draws for the other axes are.


def _complete(fixed: dict[str, str], axes: Axes) -> Cell | None:
    """Draw the other axes. The draw depends only on the fixed values."""
    free = {axis: values for axis, values in axes.items() if axis not in fixed}
    size = math.prod(map(len, free.values()))
    for number in random.Random(str(fixed)).sample(range(size), min(size, _DRAWS_MAX)):
        drawn, rest = {}, number
        for axis, values in free.items():
            rest, position = divmod(rest, len(values))
            drawn[axis] = values[position]
        if (cell := Cell(**fixed, **drawn)).is_possible:
            return cell
    return None


def _list_block(block: Block) -> Iterator[Cell]:
    axes = {**block.crossed, **block.paired}
    covered: set[tuple[tuple[str, str], ...]] = set()
    crossings = product(*([(axis, value) for value in values] for axis, values in block.crossed.items()))
    pairs = (
        ((first, one), (second, other))
        for first, second in combinations(axes, 2)
        for one, other in product(axes[first], axes[second])
    )
    for fixed in (*crossings, *pairs):
        if fixed not in covered and (cell := _complete(dict(fixed), axes)):
            covered.update(combinations([(axis, getattr(cell, axis)) for axis in axes], 2))
            yield cell


@cache
def list_cells() -> list[Cell]:
    return sorted({cell for block in BLOCKS.values() for cell in _list_block(block)})


def name_cell(name: str) -> Cell:
    """Return any cell of the full cross. Raise ValueError if there is none with this name."""
    values = {axis: value for axis, _, value in (word.partition("=") for word in name.split(","))}
    for axis, value in values.items():
        if value not in AXES.get(axis, ()):
            raise ValueError(f"{axis}={value} is unknown: choose from {', '.join(AXES.get(axis, AXES))}")
    cell = Cell(**values)
    if len({bool(cell.c), bool(cell.third_link), bool(cell.third_way)}) > 1 or not cell.is_possible:
        raise ValueError(f"the values of {name} do not go together: see tests/property/grid/table.py")
    return cell
