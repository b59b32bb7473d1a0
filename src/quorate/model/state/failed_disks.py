"""The node attributes in which the built-in disk check reports failed disks."""

from __future__ import annotations

from collections.abc import Iterable

from quorate.model.text.escaping import escape_one_line

COLOUR_ATTRIBUTE = "#health-disk"
# The mount points of the failed disks. Without it, the colour comes from a health agent or from an earlier release.
# Earlier releases read its value as a health score of 0.
MOUNTS_ATTRIBUTE = "#health-disk-mounts"
MOUNTS_MAX = 32
_PROGRAM_MOUNTS = ("/", "/usr")  # Every agent runs from these.


def format_mounts(mount_points: Iterable[str]) -> str | None:
    """Return the value of `MOUNTS_ATTRIBUTE`, or None if no disk has failed. The shortest paths are kept."""
    words = sorted({_format_path(path) for path in mount_points}, key=lambda word: (len(word), word))
    return " ".join(words[:MOUNTS_MAX]) or None


def uses_failed_disk(attribute_value: str, parameter_values: Iterable[str]) -> bool:
    """Return whether a resource with these parameters is certain to use one of the failed disks."""
    paths = {_format_path(value) for value in parameter_values if value.startswith("/")}
    return not paths.union(_PROGRAM_MOUNTS).isdisjoint(attribute_value.split(" "))


def _format_path(path: str) -> str:
    """Return a path as one word. A plus sign is escaped too, because "++" increments an attribute."""
    return escape_one_line(path.rstrip("/") or "/").replace(" ", r"\040").replace("+", r"\053")
