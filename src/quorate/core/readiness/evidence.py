"""Accounts for every fact of a comparison: it was compared, or it is still missing on one of the two nodes.

The rules look only at facts that both nodes have. So that none passes for equal by its absence, each kind needs a
counterpart unless `_ONE_SIDED_KINDS` exempts it. What is missing is asked for, and what then stays missing is not checked.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from quorate.model.comparison import DATA
from quorate.model.readiness import ReadinessFact

from .compared_service import ComparedService
from .runtime_paths import has_runtime_name, is_temporary_directory

# A node reports these only if they apply to it: defects, what a running service does, and details of other facts.
_ONE_SIDED_KINDS = frozenset(
    """
    damaged unfinished library made secret mounted unreadable-disk in-fstab nfs-init-script account-ended at-boot room
    unloadable needed-unit forbidden-path stale-map unwritable unread cannot-bind names-address serves taken activates
    guarded-socket from package alternative on-disk local-group leads-to-disk link optional lines tree-files
    read-only journal older-map map-entries unsalted
    content key certificate certificate-from certificate-for certificate-key confined disk-kind mount-point
    resolver needs-shell unlisted-shell partly-searched stale-copy
    """.split()
)
# These describe the thing that a fact of another kind says to exist.
_OWNER_KINDS: Mapping[str, str] = {
    **dict.fromkeys(("mode", "owner", "digest", "has-files", "tree"), "path"),
    **dict.fromkeys(("user-number", "shell", "groups-of", "limits"), "user"),
    **dict.fromkeys(("unit-files", "unit-parts"), "unit"),
    **dict.fromkeys(("link-of", "mtu-of"), "network-of"),
    **dict.fromkeys(("password", "login-home"), "login"),
    "group-number": "group",
}
_ALWAYS_REPORTED_KINDS = ("digest", "unit-files")  # A node of release 0.5.0 has neither, even as the reference.
# A node answers a question that it does not know with an empty fact of that kind. So a question that is newer than
# release 0.5.0 has a kind of its own, or else that answer would say that the thing is absent.
TREE_QUESTION, PATTERN_QUESTION, UNIT_QUESTION = "about-tree", "about-pattern", "about-unit"
LISTENER_QUESTION, MOUNT_QUESTION, LOGIN_QUESTION = "about-listener", "about-mount", "about-login"
WRITABLE_QUESTION = "about-writable"
LOADED_QUESTION = "about-loaded"  # It names many files, separated by spaces.
_QUESTION_BY_KIND: Mapping[str, str] = {
    **{kind: kind for kind in ("path", "user", "group", "host", "locale")},
    "writable": WRITABLE_QUESTION,
    "tree": TREE_QUESTION,
    "pattern": PATTERN_QUESTION,
    "unit": UNIT_QUESTION,
    "local-service": LISTENER_QUESTION,
    "mount": MOUNT_QUESTION,
    "login": LOGIN_QUESTION,
}
_DETAIL_KINDS = {"digest": "lines", "tree": "tree-files"}  # They show whether a difference matters, and where it is.
_TOPICS: Mapping[str, str] = {
    "unit": "units",
    "digest": "files",
    "loaded": "files",
    "tree": "directories",
    "certificate": "certificates",
    "key": "certificates",
    "user": "accounts",
    "group": "accounts",
    "login": "accounts",
    "local-service": "ports",
    "agent-says": "tests",
    "test-says": "tests",
    **dict.fromkeys(("disk", "volume-group", "mount-point", "mount"), "disks"),
    **dict.fromkeys(("network-of", "card", "host", "firewall", "way-out"), "network"),
    **dict.fromkeys(("setting", "module", "locale", "program"), "system"),
}


def list_missing_facts(comparison: ComparedService) -> Iterator[tuple[str, ReadinessFact]]:
    """Yield each fact that only one of the nodes has reported, with the node that owes its counterpart."""
    for key, fact in comparison.facts_on_reference.items():
        is_needed = fact.value and fact.value != DATA and fact.kind not in _ONE_SIDED_KINDS
        if is_needed and key not in comparison.facts and not _is_settled(comparison, fact):
            yield comparison.node, fact
    for key, fact in comparison.facts.items():
        if (
            fact.kind in _ALWAYS_REPORTED_KINDS
            and fact.value not in ("", DATA)
            and key not in comparison.facts_on_reference
        ):
            if (_OWNER_KINDS[fact.kind], fact.name) in comparison.facts_on_reference and not _is_settled(
                comparison, fact
            ):
                yield comparison.reference, fact
    if not comparison.packages and (package := next(comparison.reference_facts("package"), None)):
        yield comparison.node, package


def _is_settled(comparison: ComparedService, fact: ReadinessFact) -> bool:
    """Return whether other facts say why one node cannot have this one."""
    name, owner_kind = fact.name, _OWNER_KINDS.get(fact.kind, "")
    if ("unread", name) in comparison.facts or ("unread", name) in comparison.facts_on_reference:
        return True  # That is reported with its reason.
    if owner_kind == "path" and (comparison.leads_to_same_disk(name) or ("leads-to-disk", name) in comparison.facts):
        return True
    if fact.kind in ("test-says", "agent-says"):  # A node that has its program runs a test, or says why it has not.
        return True
    if fact.kind == "limits" and not comparison.reference_value("user", name):  # The name is that of a group.
        return True
    owner = comparison.facts.get((owner_kind, name))
    if fact.kind == "unit-files" and owner is not None and not owner.value:
        return False  # Only release 0.5.0 omits the files, and it misses some units.
    return owner is not None and owner.value != comparison.reference_value(owner_kind, name)


def list_questions(comparison: ComparedService) -> Iterator[tuple[str, tuple[str, str]]]:
    """Yield the (kind, name) items that a follow-up request can supply, each with the node to ask."""
    missing_facts = list(list_missing_facts(comparison))
    if loaded_paths := [fact.name for _, fact in missing_facts if fact.kind == "loaded"]:
        yield comparison.node, (LOADED_QUESTION, " ".join(loaded_paths))
    for node, fact in missing_facts:
        kind = fact.kind if fact.kind in _QUESTION_BY_KIND else _OWNER_KINDS.get(fact.kind, "")
        if kind in _QUESTION_BY_KIND and (kind != "tree" or ("path", fact.name) in comparison.facts):
            yield node, (_QUESTION_BY_KIND[kind], fact.name)
    for fact in comparison.reference_facts("optional"):  # The node may have a file that the reference does without.
        if not comparison.reference_value("path", fact.name) and ("path", fact.name) not in comparison.facts:
            yield comparison.node, ("path", fact.name)
    for (kind, name), fact in comparison.facts_on_reference.items():
        if kind in _DETAIL_KINDS and fact.value != DATA and comparison.node_value(kind, name) not in ("", fact.value):
            for node, facts in (
                (comparison.node, comparison.facts),
                (comparison.reference, comparison.facts_on_reference),
            ):
                if (_DETAIL_KINDS[kind], name) not in facts:
                    yield node, (TREE_QUESTION if kind == "tree" else "path", name)


def list_compared_items(comparison: ComparedService) -> dict[str, tuple[str, ...]]:
    """Return the names of what both nodes have reported, by topic. Of "data", only the presence and access count.

    "partly-searched" has the directories that may name or hold further paths, which nobody has compared.
    "mounted-data" has the data on local file systems outside the cluster.
    "local-services" has the programs outside the cluster, of which at most the main configuration file was compared.
    """
    items: dict[str, set[str]] = {}
    for key, fact in comparison.facts_on_reference.items():
        if fact.kind == "local-service" and fact.value:
            items.setdefault("local-services", set()).add(fact.value)
        if fact.kind == "serves":
            topic = "ports"
        elif fact.kind == "partly-searched":
            topic = fact.kind
        elif fact.kind == "package" and comparison.packages:
            topic = "packages"
        elif key not in comparison.facts or not fact.value:
            continue
        else:
            topic = "data" if fact.value == DATA or fact.kind == "has-files" else _TOPICS.get(fact.kind, "")
        if topic and not (fact.kind == "has-files" and _is_in_tree(comparison, fact.name)):
            items.setdefault(topic, set()).add(fact.name)
    if mounted_data := set(_list_mounted_data(comparison, items)):
        items["mounted-data"] = mounted_data
    return {topic: tuple(sorted(names)) for topic, names in sorted(items.items())}


def _list_mounted_data(comparison: ComparedService, items: Mapping[str, set[str]]) -> Iterator[str]:
    """Yield the local mounts that hold data. Of one that also holds something else, yield only the service's data."""
    compared_paths = (*items.get("files", ()), *items.get("directories", ()))
    for fact in comparison.reference_facts("mount"):
        prefix = f"{fact.name}/"
        if fact.value != "filled" or prefix.startswith(("/etc/", "/usr/")):
            continue
        paths = [fact.name]
        if fact.name in ("/var", "/var/lib") or any(f"{path}/".startswith(prefix) for path in compared_paths):
            paths = [path for path in items.get("data", ()) if path.startswith(prefix)]
        yield from (path for path in paths if not is_temporary_directory(path) and not has_runtime_name(path))


def _is_in_tree(comparison: ComparedService, path: str) -> bool:
    return any(f"{path}/".startswith(f"{tree.name}/") for tree in comparison.reference_facts("tree"))
