"""The readiness rule for the system's programs and libraries that a running service has loaded."""

from __future__ import annotations

from typing import Final

from quorate.model.sentences import say

from .compared_service import ComparedService, Problems

# The values of a "loaded" fact that are no digest.
ABSENT: Final = "absent"
EMPTY: Final = "empty"


def check_running_code(comparison: ComparedService) -> Problems:
    """Report the files that differ although their package does not. The service may load some only on demand."""
    for fact in comparison.reference_facts("loaded"):
        value = comparison.node_value("loaded", fact.name)
        package, _, version = fact.referenced_by.partition(" ")
        is_same_package = bool(package) and comparison.packages.get(package) == version
        if value in ("", fact.value) or fact.value in (ABSENT, EMPTY):
            continue
        if value == EMPTY or (value == ABSENT and is_same_package):
            state = "missing" if value == ABSENT else "changed"
            yield "error" if value == EMPTY else "warning", say("drill.damaged", name=fact.name, value=state)
        elif is_same_package or (not package and value != ABSENT):
            yield "warning", say("drill.content", path=fact.name, where="", reference=comparison.reference)
