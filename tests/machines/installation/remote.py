"""Add a third machine as a remote node that serves a virtual IP, as docs/recipes/remote.md describes."""

from __future__ import annotations

from tests.machines.storage.machines import CONTROLLERS, built
from tests.machines.transcript import find_missing_line, read_transcript

from .guide import DOCS
from .pair import VALUES, Pair, for_here, until

REMOTE = "client"
ADDRESS = "10.77.0.101"
# These machines have the tutorial's virtual IP, but not its database.
_VALUES = {**VALUES, "web3": REMOTE, "10.0.0.13": "10.77.0.4", "10.0.0.101": ADDRESS, "database": "vip"}


def add(pair: Pair) -> None:
    """Run the commands of docs/recipes/remote.md. Raise `Trouble` at the first command that fails."""
    pair.machines.order("up", REMOTE)
    until(f"{REMOTE} has booted", lambda: pair.says(REMOTE, "systemctl is-system-running", "running"))
    pair.copy(REMOTE)
    _install_ssh_key(pair)
    for block in read_transcript((DOCS / "recipes/remote.md").read_text()):
        machine, script = _VALUES[block.machine], for_here(block.script, _VALUES)
        pair.say(f"{machine}: {script.strip()}")
        if block.output:
            _wait_for_output(pair, machine, script, for_here(block.output, _VALUES))
        else:
            pair.type(machine, f"set -eo pipefail\n{script}")
    until(f"{REMOTE} serves {ADDRESS}", lambda: pair.has_address(REMOTE, ADDRESS))


def _wait_for_output(pair: Pair, machine: str, script: str, documented: str) -> None:
    until(
        f"`{script.strip()}` prints what the page shows",
        lambda: find_missing_line(documented, pair.type(machine, script)) is None,
    )


def is_online(pair: Pair) -> bool:
    """Return whether the connection resource has started.

    The node itself shows as online while it is still connecting.
    """
    connected = f"* {REMOTE}\t(ocf:pacemaker:remote):\t Started"
    return any(pair.says(node, "crm_mon -1", connected) for node in CONTROLLERS)


def host(pair: Pair) -> str:
    """Return the cluster node that runs the connection resource, or "" if no running node knows of one."""
    for node in CONTROLLERS:
        code, output = pair.machines.ask(node, f"crm_resource --resource {REMOTE} --locate --quiet")
        if code == 0 and output.strip() in CONTROLLERS:
            return output.strip()
    return ""


def _install_ssh_key(pair: Pair) -> None:
    """Give the first cluster node the lab's ssh key, so that root can log in to the new machine."""
    key = (built() / "key").read_text()
    script = f"umask 077; mkdir -p .ssh; cat >.ssh/id_ed25519 <<'E'\n{key}E\necho StrictHostKeyChecking accept-new >.ssh/config"
    pair.type(CONTROLLERS[0], script)
