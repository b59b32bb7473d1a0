"""The readiness rules for what a service keeps beside its compared files: compiled tables, journals and data."""

from __future__ import annotations

from typing import Final

from quorate.model.sentences import say

from .compared_service import ComparedService, Problems

# The values of a "writable" fact.
GRANTED: Final = "yes"
NEEDED: Final = "needed"  # It is granted, and the user could not create the directory if it were missing.
DENIED: Final = "no"
ABSENT: Final = "absent"
READ_ONLY: Final = "read-only"

_WRITTEN_DIRECTORIES = ("/var/lib/", "/var/log/", "/var/spool/", "/var/cache/")


def _check_writable_paths(comparison: ComparedService) -> Problems:
    """Warn of lost rights. That the service can write a path on the reference does not prove that it has to."""
    for fact in comparison.reference_facts("writable"):
        user, _, path = fact.name.partition(" ")
        value = comparison.node_value("writable", fact.name)
        if value == DENIED:
            yield "warning", say("readiness.lost-write", user=user, path=path, reference=comparison.reference)
        elif value == READ_ONLY:
            yield "warning", say("readiness.read-only", path=path, reference=comparison.reference)
        elif (value, fact.value) == (ABSENT, NEEDED):
            yield "warning", say("drill.no-path", path=path, by="", reference=comparison.reference)


def _check_read_only_directories(comparison: ComparedService) -> Problems:
    """Report the named directories that are meant for writing. Programs and pages may well be mounted read-only."""
    for fact in comparison.node_facts("read-only"):
        if not comparison.reference_value("has-files", fact.name) or comparison.reference_value("read-only", fact.name):
            continue
        owner = comparison.reference_value("owner", fact.name).partition(":")[0]
        is_opened = comparison.reference_value("mode", fact.name)[-2:].strip("0145") != ""  # to its group or to all
        is_given = is_opened or (owner != "root" and comparison.reference_value("user", owner))
        if fact.name.startswith(_WRITTEN_DIRECTORIES) or is_given:
            yield "warning", say("readiness.read-only", path=fact.name, reference=comparison.reference)


def _check_maps(comparison: ComparedService) -> Problems:
    """Report a table that is older than its source on this node only, unless it has the same entries all the same."""
    for fact in comparison.node_facts("older-map"):
        entries = comparison.reference_value("map-entries", fact.name)
        is_outdated_there = any(comparison.reference_value(kind, fact.name) for kind in ("older-map", "stale-map"))
        if not is_outdated_there and entries not in ("", comparison.node_value("map-entries", fact.name)):
            yield "warning", say("readiness.older-map", name=fact.name, by=fact.referenced_by)


def _check_journals(comparison: ComparedService) -> Problems:
    for fact in comparison.node_facts("journal"):
        path = fact.referenced_by
        if comparison.reference_value("digest", path) and not comparison.reference_value("journal", fact.name):
            yield (
                "warning",
                say("readiness.left-journal", name=fact.name, path=path, reference=comparison.reference),
            )


SIDE_FILE_COMPARISONS = (_check_writable_paths, _check_read_only_directories, _check_maps, _check_journals)
