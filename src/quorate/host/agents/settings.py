"""Where agents are and what they are given. One value, so that several nodes fit on one machine."""

from __future__ import annotations

import os
import sys
from pathlib import Path

import msgspec

from quorate import _build
from quorate.base.locations import prefixes
from quorate.model.agents.programs import INIT_DIRECTORY, OCF_ROOT, Folders

from .bundle_keys import KeyOf

FENCE_PATH_VARIABLE = "QUORATE_FENCE_PATH"
FENCE_DIRECTORIES = ("/usr/sbin",)


def shipped(part: str) -> Path:
    """The project's own agents: where the package's data is when installed, in the checkout otherwise."""
    directories = {"resource": "ocf/resource.d", "fence": "fence", "alert": "alerts"}
    for prefix in prefixes():
        if (installed := prefix / "share" / "quorate" / directories[part]).is_dir():
            return installed
    return Path(_build.installed_directory()).parents[1] / "agents" / part


def command_directory() -> Path:
    """Where agents find crm_attribute and the others. The Debian package has them in a directory without an interpreter, which would
    stand before the system's."""
    places = (prefix / name for prefix in prefixes() for name in ("sbin", "bin"))
    return next((place for place in places if (place / "crm_master").exists()), Path(sys.executable).parent)


class AgentSettings(msgspec.Struct, frozen=True, kw_only=True):
    """Where agents are found, and what they are run with. `run_directory`: of this node (the ledger lies there). `variables`: added to
    every agent's environment."""

    run_directory: Path
    ocf_root: Path = Path(OCF_ROOT)
    resource_directories: tuple[Path, ...] = msgspec.field(default_factory=lambda: (shipped("resource"),))
    fence_directories: tuple[Path, ...] = msgspec.field(default_factory=lambda: fence_directories())
    init_directory: Path = Path(INIT_DIRECTORY)
    command_directory: Path = msgspec.field(default_factory=lambda: command_directory())
    working_directory: Path = Path("/")
    variables: dict[str, str] = msgspec.field(default_factory=dict)
    secrets: Path | None = None  # directory of the values that stand as lrm:// in the CIB
    bundle_key: KeyOf | None = None
    system_bus: str | None = None  # address of the D-Bus on which systemd is asked; None: the usual one
    systemd_directory: Path = Path("/run/systemd/system")

    @property
    def agents_log(self) -> Path:
        return self.run_directory / "agents.log"

    def folders(self) -> Folders:
        """The folders in which agents are searched for. Of ocf, the distribution's come first."""
        return Folders(
            ocf=(str(self.ocf_root / "resource.d"), *map(str, self.resource_directories)),
            fence=tuple(map(str, self.fence_directories)),
            lsb=str(self.init_directory),
        )


def fence_directories() -> tuple[Path, ...]:
    """QUORATE_FENCE_PATH (colon separated), the project's own, then the distribution's."""
    given = [Path(part) for part in os.environ.get(FENCE_PATH_VARIABLE, "").split(":") if part]
    return (*given, shipped("fence"), *(Path(part) for part in FENCE_DIRECTORIES))
