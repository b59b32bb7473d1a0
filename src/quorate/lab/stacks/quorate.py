"""Runs quorate on the nodes of a lab (a test cluster in Linux namespaces), from the installation that is running now.
The messaging layer (engine) is either the built-in one or Corosync.
"""

from __future__ import annotations

import dataclasses
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from quorate.base.own_programs import command_directory
from quorate.model import python
from quorate.model.settings import Settings
from quorate.model.settings import corosync as corosync_conf
from quorate.tools.invocation import COMPAT_COMMANDS

from ..lab import PATH, Laboratory
from ..plan import LabPlan, SerialCable
from .stack import FENCE_AGENT, ClusterStack, StackError

BIN = os.path.dirname(sys.executable)
PACKAGES_DIR = Path(__file__).resolve().parents[3]
SOURCE_DIR = (
    PACKAGES_DIR.parent if PACKAGES_DIR.name == "src" else PACKAGES_DIR
)  # For a checkout, the whole source tree.


SYSLOG_SCRIPT = str(Path(__file__).parents[1] / "system_log.py")
HOME = "/var/lib/home"  # Root's home, on the node's own disk, because programs keep their history there.
SYSTEMCTL = "/etc/laboratory/systemctl"  # A stand-in, because crmsh and the documented commands call systemctl.


class QuorateStack(ClusterStack):
    name = "quorate"
    # Strings that identify the main daemon and the messaging process by their command lines.
    manager_patterns: tuple[str, ...] = ("quorated",)
    engine_patterns: tuple[str, ...] = ("quorate.host.engine.heartbeat",)

    def missing_prerequisite(self) -> str | None:
        """Return a sentence that says what must be installed for this stack, or None."""
        if not os.path.exists(f"{BIN}/quorate"):
            return f"There is no command quorate in {BIN}: install quorate, or call `make demo` or `make test` in a checkout."
        return None

    def plan(
        self,
        nodes: Sequence[str],
        *,
        token_ms: int = 1000,
        heartbeat_networks: Sequence[str] = ("net0", "net1"),
        networks: Sequence[str] = ("net0", "net1"),
        cables: Sequence[SerialCable] = (),
        two_node: bool = False,
        observe: Sequence[str] = (),
        files: dict[str, tuple[str, int]] | None = None,
        like_production: bool = False,
    ) -> LabPlan:
        """Return the plan of a lab that runs this stack.

        With `like_production`, the nodes get the settings that `quorate init` would write, a system log and a
        systemctl. Without it, `wait_for_all` is off, so a node need not have seen all others before it starts services.
        Most tests want that. They also want a short token timeout, so `token_ms` does not default to a new cluster's.
        """
        base_plan = LabPlan(nodes=tuple(nodes), networks=tuple(networks))
        lines = [
            'cluster = "laboratory"',
            'node = "{node}"',
            'key_file = "/etc/quorate/authkey"',
            'engine = "heartbeat"',
            f"token_ms = {token_ms}",
            'state_dir = "/var/lib/quorate"',
            'run_dir = "/run/quorate"',
            "[quorum]",
            f"two_node = {str(two_node).lower()}",
            *(() if like_production else ("wait_for_all = false",)),
        ]
        for number, node in enumerate(nodes, 1):
            lines += ["[[nodes]]", f'name = "{node}"', f"id = {number}"]
        for number, network in enumerate(heartbeat_networks):
            addresses = ", ".join(f'{node} = "{base_plan.address(node, network)}"' for node in nodes)
            lines += [
                "[[links]]",
                f'name = "{network}"',
                'kind = "udp"',
                f"port = {5405 + number}",
                f"addresses = {{ {addresses} }}",
            ]
        for cable in cables:
            devices = ", ".join(f'{node} = "{path}"' for node, path in cable.ends.items())
            lines += [
                "[[links]]",
                f'name = "{cable.name}"',
                'kind = "serial"',
                "baud = 115200",
                f"devices = {{ {devices} }}",
            ]
        # Corosync's own commands stay in place. Quorate's commands of the same names come earlier in PATH.
        commands = [name for name in sorted(COMPAT_COMMANDS) if not name.startswith("corosync-")]
        environment = {
            "PATH": f"{command_directory()}:{PATH}",
            "HOME": HOME if like_production else "/root",
            "LC_ALL": "C.UTF-8",
            "QUORATE_CONFIG": "/etc/quorate/quorate.toml",
        }
        return LabPlan(
            nodes=tuple(nodes),
            networks=tuple(networks),
            cables=tuple(cables),
            observe=tuple(observe),
            boot=(
                (f"{BIN}/quorate", "run", "--config", "/etc/quorate/quorate.toml"),
                *((tuple(python.script_argv(SYSLOG_SCRIPT)),) if like_production else ()),
            ),
            files={
                "/etc/quorate/quorate.toml": ("\n".join(lines) + "\n", 0o644),
                "/etc/quorate/authkey": (new_key(), 0o600),
                **(_production_files() if like_production else {}),
                **(files or {}),
            },
            keep_paths=(str(SOURCE_DIR), sys.prefix, sys.base_prefix),
            environment=environment,
            # Agents call some commands by the distribution's absolute path.
            sbin={
                "fence_laboratory": FENCE_AGENT,
                **{name: f"{BIN}/{name}" for name in commands},
                **({"systemctl": SYSTEMCTL} if like_production else {}),
            },
        )

    def logs(self, lab: Laboratory, node: str) -> str:
        return lab.read(node, "/var/log/boot-0.log")


def _production_files() -> dict[str, tuple[str, int]]:
    """Return the additional files of a plan with `like_production`: a stand-in for systemctl, and root's home."""
    systemctl = Path(__file__).parents[1] / "systemctl.sh"
    return {SYSTEMCTL: (systemctl.read_text(), 0o755), f"{HOME}/.hushlogin": ("", 0o644)}


def new_key() -> str:
    with tempfile.TemporaryDirectory() as directory:
        result = subprocess.run(
            [f"{BIN}/quorate", "keygen", f"{directory}/authkey"], capture_output=True, text=True, check=False
        )
        if result.returncode:
            raise StackError(f"quorate keygen: {result.stderr.strip()}")
        with open(f"{directory}/authkey") as file:
            return file.read()


COROSYNC_LOG = "/var/log/corosync.log"


class QuorateCorosyncStack(QuorateStack):
    name = "quorate on corosync"
    engine_patterns = ("corosync", "-f")

    def missing_prerequisite(self) -> str | None:
        if shutil.which("corosync", path=PATH) is None:
            return "Corosync is not installed: as root, apt-get install --no-install-recommends corosync."
        return super().missing_prerequisite()

    def plan(
        self,
        nodes: Sequence[str],
        *,
        token_ms: int = 1000,
        heartbeat_networks: Sequence[str] = ("net0", "net1"),
        networks: Sequence[str] = ("net0", "net1"),
        cables: Sequence[SerialCable] = (),
        two_node: bool = False,
        observe: Sequence[str] = (),
        files: dict[str, tuple[str, int]] | None = None,
        like_production: bool = False,
    ) -> LabPlan:
        if cables:
            raise StackError("Corosync has no serial links; plan it without cables")
        plan = super().plan(
            nodes,
            token_ms=token_ms,
            heartbeat_networks=heartbeat_networks,
            networks=networks,
            two_node=two_node,
            observe=observe,
            files=files,
            like_production=like_production,
        )
        text, mode = plan.files["/etc/quorate/quorate.toml"]
        text = text.replace('engine = "heartbeat"', 'engine = "corosync"')
        settings = Settings.parse(text.replace("{node}", nodes[0]), "quorate.toml")
        conf = corosync_conf.format_conf(settings, log_file=COROSYNC_LOG)
        corosync_files = {
            "/etc/quorate/quorate.toml": (text, mode),
            "/etc/corosync/corosync.conf": (conf, 0o644),
            "/etc/corosync/authkey": (os.urandom(corosync_conf.KEY_BYTES // 2).hex(), 0o400),
        }
        return dataclasses.replace(plan, files={**plan.files, **corosync_files})

    def logs(self, lab: Laboratory, node: str) -> str:
        return super().logs(lab, node) + lab.read(node, COROSYNC_LOG)
