"""Look up one meta attribute by the ID of a resource or clone instance, which may no longer be configured."""

from __future__ import annotations

from .document import Cib
from .resolved import resolved


def find_meta(cib: Cib, resource: str, name: str) -> str | None:
    """Return the value that is in effect."""
    definition = resolved(cib).find(resource)
    return None if definition is None else definition.meta.get(name)


def find_possible_meta(cib: Cib, resource: str, name: str) -> list[str]:
    """Return every value that may be in effect at some time."""
    definition = resolved(cib).find(resource)
    return [] if definition is None else definition.possible_meta(name)
