"""Examines the md arrays on this node's disks for a split mirror, for `quorate doctor`.

This changes nothing, and runs mdadm only if the cluster has a storage set, or a resource of the agent Raid1 or mdraid.
"""

from __future__ import annotations

import os
import shlex
import shutil
from collections.abc import Iterator, Sequence
from pathlib import Path

from quorate.base.checks.programs import DEFAULT_PATH, NotChecked, run
from quorate.diagnosis.doctor import MachineProblem
from quorate.model.cib import Cib
from quorate.model.cib.resolved import resolved
from quorate.model.sentences import say, with_remedy
from quorate.model.storage.mirrors import find_splits, parse_examination
from quorate.model.storage.storage_sets import storage_of

from .stored import read_stored_cib

_TIMEOUT_SECONDS = 5
_ERROR_LENGTH_MAX = 200
_CONFIG_PARAMETERS = {"ocf:heartbeat:Raid1": "raidconf", "ocf:heartbeat:mdraid": "mdadm_conf"}
_BLANK_DISK_MESSAGE = "No md superblock detected"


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
        for word in _examine(["--scan", "--verbose", f"--config={config_file}"], problems).split():
            if word.startswith("devices="):
                paths += word.removeprefix("devices=").split(",")
    disks = parse_examination(_examine(list(dict.fromkeys(paths)), problems)) if paths else ()
    return problems + [
        MachineProblem(
            code="mirror-split",
            place=first.array_name or first.array_uuid,
            localized_message=with_remedy(
                say("machine.mirror-split", first=first.path, second=second.path), say("machine.choose-half")
            ),
            is_fatal=False,
            lines=(
                "mdadm --zero-superblock VICTIM",
                "crm resource cleanup RESOURCE  # if the array has failed to start",
                "mdadm ARRAY --add VICTIM  # on the node that runs the array",
            ),
        )
        for first, second in find_splits(disks)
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


def _examine(arguments: Sequence[str], problems: list[MachineProblem]) -> str:
    """Return what `mdadm --examine` prints. If it fails for any disk but a blank one, append a problem."""
    argv, output = ["mdadm", "--examine", *arguments], ""
    try:
        result = run(argv, environ={"PATH": DEFAULT_PATH, "LC_ALL": "C"}, seconds=_TIMEOUT_SECONDS)
    except NotChecked as refusal:
        error = str(refusal)
    else:
        output = result.out
        messages = result.errors.splitlines() or [f"exit code {result.code}"]
        failures = [message for message in messages if _BLANK_DISK_MESSAGE not in message]
        error = "timed out" if result.code is None else " ".join(failures) if result.code else ""
    if error:
        description = say("machine.mirror-unknown", error=error[:_ERROR_LENGTH_MAX])
        problems.append(
            MachineProblem(
                code="mirror-unknown",
                place="mdadm",
                localized_message=with_remedy(description, say("machine.examine-mirror")),
                is_fatal=False,
                lines=(shlex.join(argv),),
            )
        )
    return output
