"""The settings for finding and running agents. They are one value rather than globals, so that several nodes can run on
one machine.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Collection, Sequence
from pathlib import Path

import msgspec

from quorate import _build
from quorate.base.locations import installation_prefixes
from quorate.model.agents.programs import INIT_DIRECTORY, OCF_ROOT, AgentDirectories

from .bundle_keys import KeyProvider

FENCE_PATH_VARIABLE = "QUORATE_FENCE_PATH"
FENCE_DIRECTORIES = ("/usr/sbin",)


def shipped_agents_directory(kind: str) -> Path:
    """Return the directory of quorate's own agents of this kind: in the installed package data, or else in the source
    checkout.
    """
    directories = {"resource": "ocf/resource.d", "fence": "fence", "alert": "alerts"}
    for prefix in installation_prefixes():
        if (installed := prefix / "share" / "quorate" / directories[kind]).is_dir():
            return installed
    return Path(_build.installed_directory()).parents[1] / "agents" / kind


def command_directory() -> Path:
    """Return the directory in which agents find crm_attribute and the other commands.

    The Debian package keeps them in a directory without a Python interpreter, because one there would shadow the
    system's in PATH.
    """
    candidates = (prefix / name for prefix in installation_prefixes() for name in ("sbin", "bin"))
    return next(
        (candidate for candidate in candidates if (candidate / "crm_master").exists()), Path(sys.executable).parent
    )


class AgentSettings(msgspec.Struct, frozen=True, kw_only=True):
    """Where agents are found, and the environment in which they run."""

    run_directory: Path  # This node's run directory, which also holds the list of running actions.
    ocf_root: Path = Path(OCF_ROOT)
    resource_directories: tuple[Path, ...] = msgspec.field(
        default_factory=lambda: (shipped_agents_directory("resource"),)
    )
    fence_directories: tuple[Path, ...] = msgspec.field(default_factory=lambda: fence_directories())
    init_directory: Path = Path(INIT_DIRECTORY)
    command_directory: Path = msgspec.field(default_factory=lambda: command_directory())
    working_directory: Path = Path("/")
    variables: dict[str, str] = msgspec.field(default_factory=dict)  # Added to every agent's environment.
    secrets: Path | None = None  # The directory of the values that appear as lrm:// in the CIB.
    peers: Callable[[], Collection[str]] = tuple  # Returns the other members, which send their secrets to this node.
    dc: Callable[[], str | None] = lambda: None  # Returns the name of the DC.
    can_fail_over: Callable[[], bool] = lambda: False  # Returns whether the others could fence this node and go on.
    # Returns where the cluster mounts the file systems that a resource depends on.
    needed_directories: Callable[[str], Sequence[str]] = lambda resource: ()
    bundle_key_provider: KeyProvider | None = None  # Returns the key for the connection to a bundle's container.
    # Agents are searched for in a thread, as an event loop needs it. The search may then raise TryAgain.
    searches_in_thread: bool = False
    system_bus: str | None = None  # The D-Bus address for systemd, or None for the default.
    systemd_directory: Path = Path("/run/systemd/system")

    @property
    def agents_log(self) -> Path:
        return self.run_directory / "agents.log"

    def agent_directories(self) -> AgentDirectories:
        """Return the directories that are searched for agents. For OCF agents, the distribution's directory comes
        first.
        """
        return AgentDirectories(
            ocf=(str(self.ocf_root / "resource.d"), *map(str, self.resource_directories)),
            fence=tuple(map(str, self.fence_directories)),
            lsb=str(self.init_directory),
        )


def fence_directories() -> tuple[Path, ...]:
    """Return the search path for fence agents: QUORATE_FENCE_PATH (colon-separated), then quorate's own, then the
    distribution's.
    """
    configured = [Path(part) for part in os.environ.get(FENCE_PATH_VARIABLE, "").split(":") if part]
    return (*configured, shipped_agents_directory("fence"), *(Path(part) for part in FENCE_DIRECTORIES))
