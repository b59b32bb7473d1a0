"""What this node knows by itself, also while the cluster is down: quorate.toml, devices, DRBD. Nothing here needs root rights."""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import shutil
from pathlib import Path

from quorate.host import places
from quorate.model.settings import Settings, SettingsError

from . import drbd8
from .drbd import Drbd, resources_of

PROGRAM, PROGRAM_PLACES = "drbdsetup", "/usr/sbin:/sbin:/usr/bin:/bin"
PROGRAM_SECONDS = 5
SPLIT_BRAINS = Path("/run/drbd/splitbrain")  # where ha_cluster_exporter looks, too
_SPLIT_BRAIN = re.compile(r"drbd-split-brain-detected-([\w-]+)-([\w-]+)")


def settings() -> Settings | None:
    """This node's settings. None where quorate.toml cannot be read, or has mistakes: `quorate check` tells them."""
    try:
        return places.load_settings(places.config_path(None))
    except (places.PlaceError, SettingsError):
        return None


def missing_devices(chosen: Settings) -> frozenset[str]:
    devices = (arbiter.options["device"] for arbiter in chosen.arbiters if arbiter.kind == "disk")
    return frozenset(device for device in devices if not os.path.exists(device))


async def drbd() -> Drbd | None:
    """The state of DRBD on this machine. None where DRBD is not installed."""
    program = shutil.which(PROGRAM, path=PROGRAM_PLACES)
    if program is None:
        return None
    output = await _output(program, "status", "--json")  # DRBD 8.4 has no such answer
    return Drbd(resources=drbd8.resources() if output is None else resources_of(output), split_brains=split_brains())


def split_brains() -> tuple[tuple[str, str], ...]:
    """A handler of DRBD makes a file for each."""
    try:
        names = sorted(os.listdir(SPLIT_BRAINS))
    except OSError:
        return ()
    return tuple((found[1], found[2]) for name in names if (found := _SPLIT_BRAIN.fullmatch(name)))


async def _output(*command: str) -> bytes | None:
    """The standard output of a command. None if it fails or takes too long."""
    try:
        process = await asyncio.create_subprocess_exec(
            *command,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.DEVNULL,
        )
    except OSError:
        return None
    try:
        output, _ = await asyncio.wait_for(process.communicate(), PROGRAM_SECONDS)
    except TimeoutError:
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        await process.wait()
        return None
    return output if process.returncode == 0 else None
