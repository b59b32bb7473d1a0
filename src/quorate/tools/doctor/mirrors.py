"""Examines the md arrays on this node's disks for a split mirror, for `quorate doctor`.

This changes nothing, and reads disks only if the cluster has a storage set, or a resource of the agent Raid1 or mdraid.
The rule is that of the agent makeRAID, whose program `split_report.py` applies it.
"""

from __future__ import annotations

import os
import shlex
import shutil
from collections.abc import Iterator, Sequence
from pathlib import Path

import msgspec

from quorate.base.checks.programs import DEFAULT_PATH, NotChecked, run
from quorate.base.checks.stuck import find_stuck_program
from quorate.base.own_programs import shipped_agents_directory
from quorate.diagnosis.doctor import MachineProblem
from quorate.model import python
from quorate.model.cib import Cib
from quorate.model.cib.resolved import resolved
from quorate.model.encoding.untrusted import decode_json
from quorate.model.sentences import say, with_remedy
from quorate.model.storage.storage_sets import storage_of

from .stored import read_stored_cib

_TIMEOUT_SECONDS = 5
_ERROR_LENGTH_MAX = 200
_CONFIG_PARAMETERS = {"ocf:heartbeat:Raid1": "raidconf", "ocf:heartbeat:mdraid": "mdadm_conf"}
_BLANK_DISK_MESSAGE = "No md superblock detected"


class _Split(msgspec.Struct, frozen=True):
    array: str
    halves: tuple[list[str], list[str]]


class _Report(msgspec.Struct, frozen=True):
    splits: tuple[_Split, ...] = ()
    errors: tuple[str, ...] = ()  # One for each disk that could not be read.


def is_installed() -> bool:
    """Return whether this node has mdadm. Without it, the node runs no array."""
    return shutil.which("mdadm", path=DEFAULT_PATH) is not None


def mirror_problems(cib: Cib | None) -> list[MachineProblem]:
    """Return a problem for each split mirror, and for each examination that has failed."""
    if cib is None or not is_installed():
        return []
    problems: list[MachineProblem] = []
    # The set's monitor reports a disk that is absent.
    disks_of_sets = (disk for storage_set in storage_of(cib.root).sets for disk in storage_set.disks)
    paths = [disk for disk in disks_of_sets if os.path.isabs(disk) and os.path.exists(disk)]
    for config_file in sorted(set(_config_files(cib))):
        for word in _run(["mdadm", "--examine", "--scan", "--verbose", f"--config={config_file}"], problems).split():
            if word.startswith("devices="):
                paths += word.removeprefix("devices=").split(",")
    splits = _find_splits(list(dict.fromkeys(paths)), problems) if paths else ()
    return problems + [
        MachineProblem(
            code="mirror-split",
            place=split.array,
            localized_message=with_remedy(
                say("machine.mirror-split", first=" + ".join(split.halves[0]), second=" + ".join(split.halves[1])),
                say("machine.choose-half"),
            ),
            is_fatal=False,
            lines=(
                "mdadm --zero-superblock VICTIMS",
                "crm resource cleanup RESOURCE  # if the array has failed to start",
                "mdadm ARRAY --add VICTIMS  # on the node that runs the array",
            ),
        )
        for split in splits
    ]


def mirror_problems_for_peer(state_dir: Path) -> list[MachineProblem]:
    """Return the problems for the stored configuration. A node without mdadm does not read it."""
    try:
        return mirror_problems(read_stored_cib(state_dir / "cib")) if is_installed() else []
    except OSError:
        return []  # `script_problems_for_peer` reports that.


def _config_files(cib: Cib) -> Iterator[str]:
    """Yield the mdadm.conf of each array that a stock agent runs. It says where the array's disks may be."""
    for element in cib.root.iterfind("configuration/resources//primitive"):
        primitive = resolved(cib).resource(element)
        if primitive.agent in _CONFIG_PARAMETERS:
            yield primitive.parameters().get(_CONFIG_PARAMETERS[primitive.agent]) or "partitions"


def _find_splits(paths: Sequence[str], problems: list[MachineProblem]) -> tuple[_Split, ...]:
    """Return the split mirrors on these disks. If a disk cannot be read, append a problem."""
    argv = python.script_argv(str(shipped_agents_directory("resource") / "heartbeat/split_report.py"), *paths)
    output = _run(argv, problems)
    try:
        report = decode_json(output.encode(), _Report) if output else _Report()
    except ValueError as error:
        report = _Report(errors=(str(error),))
    if report.errors:
        problems.append(_unknown("; ".join(report.errors), argv))
    return report.splits


def _run(argv: Sequence[str], problems: list[MachineProblem]) -> str:
    """Return what a program prints. If it fails for any reason but a blank disk, append a problem."""
    if program := find_stuck_program("mdadm", "split_report"):
        problems.append(_unknown(f"an earlier {program} is still stuck", argv))
        return ""
    try:
        result = run(argv, environ={"PATH": DEFAULT_PATH, "LC_ALL": "C"}, seconds=_TIMEOUT_SECONDS)
    except NotChecked as refusal:
        problems.append(_unknown(str(refusal), argv))
        return ""
    messages = result.errors.splitlines() or [f"exit code {result.code}"]
    failures = [message for message in messages if _BLANK_DISK_MESSAGE not in message]
    if error := "timed out" if result.code is None else " ".join(failures) if result.code else "":
        problems.append(_unknown(error, argv))
    return result.out


def _unknown(error: str, argv: Sequence[str]) -> MachineProblem:
    description = say("machine.mirror-unknown", error=error[:_ERROR_LENGTH_MAX])
    return MachineProblem(
        code="mirror-unknown",
        place="mdadm",
        localized_message=with_remedy(description, say("machine.examine-mirror")),
        is_fatal=False,
        lines=(shlex.join(argv),),
    )
