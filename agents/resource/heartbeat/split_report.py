"""Report the split mirrors on the disks that the arguments name, as JSON. This changes nothing.

`quorate doctor` runs this as a program, so that it has the same rule as the agent and can give up on a disk that hangs.
"""

from __future__ import annotations

import contextlib
import json
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.realpath(__file__)))  # Python runs isolated, so it does not look here.

from block_devices import Superblock, kernel_name, superblock
from members import find_split


def main(paths: list[str]) -> None:
    arrays: dict[str, dict[str, Superblock]] = {}
    errors = []
    for path in paths:
        try:
            if block := superblock(path, kernel_name(path)):
                arrays.setdefault(block.uuid, {})[path] = block
        except OSError as error:
            errors.append(f"{path}: {error.strerror}")
    splits = [
        {"array": next(iter(blocks.values())).name or uuid, "halves": halves}
        for uuid, blocks in arrays.items()
        if (halves := find_split(blocks))
    ]
    json.dump({"splits": splits, "errors": errors}, sys.stdout)


if __name__ == "__main__":
    # By this name, the doctor recognizes a run that is stuck on a disk.
    with contextlib.suppress(OSError), open("/proc/self/comm", "w") as name_file:
        name_file.write("split_report")
    main(sys.argv[1:])
