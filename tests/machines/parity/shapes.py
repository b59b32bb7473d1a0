"""The resources that surround the database in the bigger workloads. Their agent is `inside/stand_in.sh`."""

from __future__ import annotations

import itertools

import msgspec

APPLICATION_COUNT = 20
START_CPU_MS = 150  # With `busy-cpus`, four such starts at a time meet their timeout, and twenty do not.
# Each guest's memory. Its live migration takes as many seconds.
GUEST_SIZES = {"guest1": 12, "guest2": 2, "guest3": 8, "guest4": 4}


class Shape(msgspec.Struct, frozen=True):
    lines: list[str]  # The configuration for the crm shell.
    observed_names: tuple[str, ...] = ()  # These resources begin on n1, and must run exactly once.


def _format_primitive(name: str, options: str) -> str:
    return f"primitive {name} ocf:parity:StandIn {options} op monitor interval=10s timeout=60s"


def _format_layer(name: str, *users: str) -> str:
    """Return a clone whose stop fails, like an unmount, while one of these processes uses it on that node."""
    primitive = _format_primitive(name, f'params users="{" ".join(users)}"')
    return f"{primitive}\nclone {name}-clone {name} meta interleave=true"


def _format_dependency(lower: str, upper: str) -> str:
    return f"order {upper}-after Mandatory: {lower} {upper}\ncolocation {upper}-with inf: {upper} {lower}"


def _layers() -> Shape:
    lines = [_format_layer(*pair) for pair in itertools.pairwise(("locks", "volumes", "files", "writer"))]
    pairs = itertools.pairwise(("locks-clone", "volumes-clone", "files-clone", "service"))
    return Shape([*lines, *itertools.starmap(_format_dependency, pairs)])


def _applications() -> Shape:
    names = tuple(f"app{number}" for number in range(1, APPLICATION_COUNT + 1))
    return Shape([_format_primitive(name, f"params start_cpu_ms={START_CPU_MS}") for name in names], names)


def _guests() -> Shape:
    lines = [_format_layer("images", *GUEST_SIZES)]
    for name, size in GUEST_SIZES.items():
        options = f"params migration_s={size} meta allow-migrate=true utilization memory={size}"
        lines += [_format_primitive(name, options), _format_dependency("images-clone", name)]
    return Shape(lines, tuple(GUEST_SIZES))


SHAPES = {"layers": _layers(), "applications": _applications(), "guests": _guests()}
