"""Decides which of the inspector's findings bear on a failure, and words them. It does no I/O."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Collection, Iterator, Sequence

import msgspec

from quorate.host.inspector.program import IN_USE
from quorate.model.agents.error_output import printable_lines, replace_unprintable, shorten
from quorate.model.encoding.decoding import decoded
from quorate.model.sentences import Sentence, say

from .targets import InspectionTargets

_MIB = 1024 * 1024
# A database deletes the file that did not fit, such as a WAL segment of 16 MiB, so a full disk may have this much left.
_FULL_BYTES, _FULL_FRACTION = 20 * _MIB, 0.1
_QUOTED_LINES_MAX, _QUOTED_CHARACTERS_MAX = 3, 260
_WILDCARDS, _LOOPBACKS = ("0.0.0.0", "::"), ("127.0.0.1", "::1")


class FileSystem(msgspec.Struct, frozen=True, kw_only=True, tag="file-system"):
    """The file system that contains `path`. The free space is that for users other than root."""

    path: str
    mount_point: str
    is_mount_point: bool
    total_bytes: int
    free_bytes: int
    lacks_inodes: bool = False
    is_read_only: bool = False


class LoggedErrors(msgspec.Struct, frozen=True, kw_only=True, tag="log"):
    path: str
    lines: tuple[str, ...]


class Listener(msgspec.Struct, frozen=True, kw_only=True, tag="listener"):
    address: str
    port: int
    pid: int
    name: str
    start_ticks: int


Finding = FileSystem | LoggedErrors | Listener
_DECODER: msgspec.json.Decoder[Finding] = msgspec.json.Decoder(Finding)


def load_findings(output: bytes) -> list[Finding]:
    """Return the findings in the inspector's output, whose last line may be incomplete."""
    findings: list[Finding] = []
    for line in output.splitlines():
        with contextlib.suppress(msgspec.MsgspecError):
            findings.append(decoded(_DECODER, line))
    return findings


def select_facts(
    findings: Sequence[Finding],
    targets: InspectionTargets,
    failed_mount_points: Collection[str],
    is_own: Callable[[Listener], bool],
    mask: Callable[[str], str],
) -> list[Sentence]:
    """Return the facts, with the most telling first. `mask` removes the secrets from a quoted line."""
    logs = [finding for finding in findings if isinstance(finding, LoggedErrors)]
    errors = "\n".join((targets.agent_errors, *(line for log in logs for line in log.lines)))
    facts = [
        fact
        for finding in findings
        if isinstance(finding, FileSystem)
        for fact in _describe_file_system(finding, targets, failed_mount_points, errors)
    ]
    if IN_USE.search(errors) or not logs:  # Otherwise the service has named another cause.
        facts += [
            say("failures.port-in-use", port=finding.port, name=replace_unprintable(finding.name), pid=finding.pid)
            for finding in findings
            if isinstance(finding, Listener)
            and not is_own(finding)
            and (finding.address in (*_WILDCARDS, *_LOOPBACKS) or _is_refused_address(finding, errors))
        ][:1]
    for log in logs[:1]:
        lines = printable_lines("\n".join(map(mask, log.lines[: 1 if facts else _QUOTED_LINES_MAX])))
        while len(text := "; ".join(lines)) > _QUOTED_CHARACTERS_MAX and len(lines) > 1:
            lines.pop()
        facts.append(say("failures.logged", file=log.path, text=shorten(text, _QUOTED_CHARACTERS_MAX)))
    return list(dict.fromkeys(facts))


def _is_refused_address(listener: Listener, errors: str) -> bool:
    """Return whether the service has failed to bind the listener's address, or all addresses."""
    return bool(IN_USE.search(errors)) and any(address in errors for address in (listener.address, *_WILDCARDS))


def _describe_file_system(
    file_system: FileSystem, targets: InspectionTargets, failed_mount_points: Collection[str], errors: str
) -> Iterator[Sentence]:
    point, is_managed = replace_unprintable(file_system.mount_point), file_system.path in targets.managed_paths
    if is_managed and not file_system.is_mount_point:
        return  # It is not mounted here, so this is the file system below it.
    is_low = file_system.free_bytes < _FULL_FRACTION * file_system.total_bytes or "No space left" in errors
    if file_system.mount_point in failed_mount_points:
        yield say("failures.file-system-failed", point=point)
    elif file_system.is_read_only:
        if is_managed or "Read-only file system" in errors:  # Any other may be read-only by design.
            yield say("failures.read-only", point=point)
    elif file_system.lacks_inodes:
        yield say("failures.no-inodes", point=point)
    elif is_low and file_system.free_bytes < min(_FULL_BYTES, file_system.total_bytes / 2):
        yield say("failures.full", point=point, mib=file_system.free_bytes // _MIB)
