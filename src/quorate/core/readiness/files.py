"""The readiness rules for a service's files: their presence, access, content and link targets."""

from __future__ import annotations

from quorate.model.comparison import BLANK, DATA
from quorate.model.readiness import ReadinessFact
from quorate.model.sentences import LocalizedText, say

from .compared_service import ComparedService, Problems
from .running_code import check_running_code
from .runtime_paths import is_created_at_runtime, is_temporary_directory, may_be_left_over
from .side_files import SIDE_FILE_COMPARISONS

_NAMED_FILES_MAX = 5  # per tree
_OVERRIDING_NAMES = (".htaccess", ".user.ini")  # A web server obeys such a file wherever it finds one.


def _format_named_by(fact: ReadinessFact) -> LocalizedText:
    """Return the part of a message that names the parameter or file which refers to the thing, or ""."""
    return (
        say("drill.named-by", by=fact.referenced_by) if fact.referenced_by and fact.referenced_by != fact.name else ""
    )


def _is_local(comparison: ComparedService, path: str) -> bool:
    """Return whether each node needs its own copy of a path. BIND keeps even a primary zone in /var/cache."""
    is_zone = path.startswith("/var/cache/") and comparison.reference_value("digest", path) not in ("", DATA)
    is_temporary = is_created_at_runtime(path, comparison.reference_value("path", path) or "file") and not is_zone
    return not is_temporary and not comparison.leads_to_same_disk(path)


def _has_other_package(comparison: ComparedService, path: str) -> bool:
    """Return whether a path comes from a package that the node lacks, or that has other programs there."""
    package = comparison.reference_value("from", path)
    if not package or not comparison.packages:
        return False
    version = comparison.packages.get(package)
    is_other_version = version != comparison.reference_value("package", package) and not path.startswith("/etc/")
    return version is None or (is_other_version and ("package", package) in comparison.facts_on_reference)


def _check_paths(comparison: ComparedService) -> Problems:
    """Report missing paths. A directory is reported instead of its contents, and a package instead of its files."""
    missing_paths: list[str] = []
    reference = comparison.reference
    for fact in sorted(comparison.reference_facts("path"), key=lambda path_fact: path_fact.name):
        path, node_fact = fact.name, comparison.facts.get(("path", fact.name))
        if node_fact is None or node_fact.value == fact.value or not _is_local(comparison, path):
            continue
        if node_fact.value:
            yield (
                "error",
                say("drill.other-kind", path=path, kind=node_fact.value, other=fact.value, reference=reference),
            )
            continue
        is_optional = bool(comparison.reference_value("optional", path))
        if (
            _has_other_package(comparison, path)
            or any(path.startswith(f"{parent}/") for parent in missing_paths)
            or (is_optional and comparison.reference_value("digest", path) == BLANK)
        ):
            continue
        missing_paths.append(path)
        message = say("drill.no-path", path=path, by=_format_named_by(fact), reference=reference)
        yield "warning" if is_optional else "error", message


def _check_extra_paths(comparison: ComparedService) -> Problems:
    """Report the files that only this node's service would read, as with `include conf.d/*.conf`."""
    extra_paths = set()
    for fact in comparison.node_facts("pattern"):
        reference_paths = comparison.facts_on_reference.get(("pattern", fact.name), fact).value.splitlines()
        for path in fact.value.splitlines():
            if path not in reference_paths and _has_effect(comparison, path):
                extra_paths.add(path)
                yield "warning", say("drill.one-more", path=path, pattern=fact.name, reference=comparison.reference)
    for fact in comparison.node_facts("path"):
        path, reference_fact = fact.name, comparison.facts_on_reference.get(("path", fact.name))
        if reference_fact is None or reference_fact.value or path in extra_paths:
            continue
        if not comparison.node_value("optional", path) and not comparison.reference_value("optional", path):
            # The service still runs on the reference node, but would not start there again.
            if path.startswith("/etc/") and not is_created_at_runtime(path, fact.value):
                yield "warning", say("drill.only-here", path=path, node=comparison.node, reference=comparison.reference)
            elif _may_be_switch(comparison, fact):
                yield (
                    "warning",
                    say("readiness.only-standby", path=path, by=fact.referenced_by, reference=comparison.reference),
                )
        elif _has_effect(comparison, path):
            yield "warning", say("readiness.extra-file", path=path, reference=comparison.reference)


def _may_be_switch(comparison: ComparedService, fact: ReadinessFact) -> bool:
    """Return whether somebody has put a file where the configuration looks for one, such as a flag for maintenance."""
    path, digest = fact.name, comparison.node_value("digest", fact.name)
    if fact.value != "file" or not fact.referenced_by.startswith("/") or digest in ("", DATA):
        return False
    if comparison.node_value("from", path) or comparison.node_value("leads-to-disk", path):
        return False  # Scripts look for optional packages.
    is_state = path.startswith("/var/lib/") and digest != BLANK  # A daemon that runs as root has written it.
    return not is_state and not is_created_at_runtime(path, "file") and not may_be_left_over(path)


def _has_effect(comparison: ComparedService, path: str) -> bool:
    return not is_created_at_runtime(path, "file") and comparison.node_value("digest", path) != BLANK


def _check_permissions(comparison: ComparedService) -> Problems:
    for kind, code in (("mode", "drill.mode"), ("owner", "drill.owner")):
        for fact in comparison.reference_facts(kind):
            value = comparison.node_value(kind, fact.name)
            if value in ("", fact.value) or not _is_local(comparison, fact.name):
                continue
            if _mode_matters(comparison, fact.name) if kind == "mode" else _owner_matters(comparison, fact.name):
                yield "error", say(code, path=fact.name, value=value, other=fact.value, reference=comparison.reference)


def _modes(comparison: ComparedService, path: str) -> tuple[int, int]:
    """Return the mode on the node and on the reference. One that is not known grants nothing."""
    texts = (comparison.node_value("mode", path), comparison.reference_value("mode", path))
    own, other = (int(text, 8) if 0 < len(text) <= 4 and set(text) <= set("01234567") else 0 for text in texts)
    return own, other


def _is_only_read(comparison: ComparedService, path: str) -> bool:
    """Return whether a path is a file that the service does not write."""
    return comparison.reference_value("digest", path) not in ("", DATA)


def _mode_matters(comparison: ComparedService, path: str) -> bool:
    """Return whether a right is missing, or whether there is one more where programs refuse that."""
    own, other = _modes(comparison, path)
    is_private = not other & 0o077 or ("key", path) in comparison.facts_on_reference
    needed_bits = 0o7555 if _is_only_read(comparison, path) else 0o7777
    return bool(other & ~own & needed_bits or own & ~other & (0o077 if is_private else 0o002))


def _owner_matters(comparison: ComparedService, path: str) -> bool:
    """Return False for a plain file that belongs to root on this node, and that everybody may read."""
    own, other = _modes(comparison, path)
    is_public = own & other & 0o444 == 0o444 and not (own | other) & 0o7111
    return not (
        is_public and _is_only_read(comparison, path) and comparison.node_value("owner", path).startswith("root:")
    )


def _check_contents(comparison: ComparedService) -> Problems:
    for fact in comparison.reference_facts("digest"):
        path = fact.name
        if fact.value == DATA or ("digest", path) not in comparison.facts or comparison.leads_to_same_disk(path):
            continue
        if (line := _first_difference(comparison, path)) is not None and not _has_other_package(comparison, path):
            location = say("drill.from-line", line=line) if line else ""
            unsalted = comparison.node_value("unsalted", path)
            is_salt = unsalted and unsalted == comparison.reference_value("unsalted", path)
            code = "readiness.other-hashes" if is_salt else "drill.content"
            yield "warning", say(code, path=path, where=location, reference=comparison.reference)


def _first_difference(comparison: ComparedService, path: str) -> int | None:
    """Return the number of the first line of the node's file that differs from the reference's, 0 if that is unknown,
    or None if the files differ at most in the nodes that they name.

    A "lines" fact is a list of "line number:digest" entries.
    """
    if comparison.node_value("digest", path) == comparison.reference_value("digest", path):
        return None
    node_entries = [entry.partition(":") for entry in comparison.node_value("lines", path).split()]
    reference_digests = [entry.partition(":")[2] for entry in comparison.reference_value("lines", path).split()]
    if not node_entries or not reference_digests:
        return 0
    numbers = [int(number) for number, _, _ in node_entries]
    if numbers != sorted(numbers) and [digest for _, _, digest in node_entries] != reference_digests:
        known_digests = set(reference_digests)  # The node has sorted the file's settings.
        return min((int(number) for number, _, digest in node_entries if digest not in known_digests), default=0)
    for position, (number, _, digest) in enumerate(node_entries):
        if position >= len(reference_digests) or reference_digests[position] != digest:
            return int(number)
    return None if len(node_entries) == len(reference_digests) else int(node_entries[-1][0]) + 1


def _list_tree_differences(comparison: ComparedService, path: str) -> list[str] | None:
    """Return the files of a tree that are missing or different on the node, or None if the nodes have not listed them."""
    if comparison.node_value("tree", path) == comparison.reference_value("tree", path):
        return []
    if ("tree-files", path) not in comparison.facts or ("tree-files", path) not in comparison.facts_on_reference:
        return None
    own_files, other_files = (
        {row[0]: row[1:] for line in text.splitlines() if len(row := line.split("\t")) == 4}
        for text in (comparison.node_value("tree-files", path), comparison.reference_value("tree-files", path))
    )
    return [
        name
        for name, (access, digest, loose_digest) in other_files.items()
        if (own := own_files.get(name)) is None or own[0] != access or (own[1] != digest and own[2] != loose_digest)
    ] + [name for name in own_files if name not in other_files and name.endswith(_OVERRIDING_NAMES)]


def _check_trees(comparison: ComparedService) -> Problems:
    """Report the directories of code and pages that differ, with the files that no other message names."""
    for fact in comparison.reference_facts("tree"):
        if ("tree", fact.name) not in comparison.facts or _is_empty_here(comparison, fact.name):
            continue
        if (names := _list_tree_differences(comparison, fact.name)) is None:
            yield "warning", say("drill.content", path=fact.name, where="", reference=comparison.reference)
            continue
        paths = (f"{fact.name}/{name}" for name in names)
        if other_paths := tuple(path for path in paths if comparison.reference_value("digest", path) in ("", DATA)):
            yield (
                "warning",
                say(
                    "readiness.other-files",
                    paths=other_paths[:_NAMED_FILES_MAX],
                    count=len(other_paths),
                    path=fact.name,
                    reference=comparison.reference,
                ),
            )


def _check_links(comparison: ComparedService) -> Problems:
    """Report links that lead elsewhere, unless what they lead to is known to be equal."""
    if any(comparison.node_facts("digest")) != any(comparison.reference_facts("digest")):
        return  # A node of release 0.5.0 reports neither digests nor links.
    reported_paths: list[str] = []
    for path in sorted({fact.name for fact in (*comparison.reference_facts("link"), *comparison.node_facts("link"))}):
        target, other = comparison.node_value("link", path) or path, comparison.reference_value("link", path) or path
        is_present = comparison.node_value("path", path) and comparison.reference_value("path", path)
        if target == other or not is_present or not _is_local(comparison, path) or _has_equal_content(comparison, path):
            continue
        if not any(path.startswith(f"{parent}/") for parent in reported_paths):
            reported_paths.append(path)
            yield (
                "warning",
                say("readiness.other-link", path=path, value=target, other=other, reference=comparison.reference),
            )


def _has_equal_content(comparison: ComparedService, path: str) -> bool:
    if ("leads-to-disk", path) in comparison.facts_on_reference:
        return False
    if ("tree", path) in comparison.facts_on_reference:
        return _list_tree_differences(comparison, path) == []
    if ("digest", path) in comparison.facts_on_reference:
        return _first_difference(comparison, path) is None or _has_other_package(comparison, path)
    # A parent directory, or a directory of configuration, counts by the paths in it.
    return any(fact.name.startswith(f"{path}/") for fact in comparison.reference_facts("path"))


def _is_empty_here(comparison: ComparedService, path: str) -> bool:
    return comparison.reference_value("has-files", path) == "yes" and comparison.node_value("has-files", path) == "no"


def _check_empty_directories(comparison: ComparedService) -> Problems:
    """Report directories that have files only on the reference node, such as the pages of a web server."""
    empty_paths: list[str] = []
    for path in sorted(fact.name for fact in comparison.reference_facts("has-files")):
        if (
            _is_empty_here(comparison, path)
            and (not comparison.is_active or ("tree", path) in comparison.facts_on_reference)
            and not is_temporary_directory(path)
            and not any(path.startswith(f"{parent}/") for parent in empty_paths)
        ):
            empty_paths.append(path)
            yield "warning", say("readiness.empty-directory", path=path, reference=comparison.reference)


FILE_COMPARISONS = (
    _check_paths,
    _check_extra_paths,
    _check_permissions,
    _check_contents,
    _check_trees,
    _check_links,
    _check_empty_directories,
    check_running_code,
    *SIDE_FILE_COMPARISONS,
)
