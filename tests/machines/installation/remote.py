"""Add a third machine as a remote node that serves a virtual IP, as docs/recipes/remote.md describes."""

from __future__ import annotations

from tests.machines.storage.machines import CONTROLLERS, built

from .guide import DOCS, MEMBER, steps
from .pair import VALUES, Pair, for_here, until

REMOTE = "client"
ADDRESS = "10.77.0.101"
_VALUES = {
    **VALUES,
    "web3": REMOTE,
    "10.0.0.13": "10.77.0.4",
    "ocf:heartbeat:nginx": f"ocf:heartbeat:IPaddr2 params ip={ADDRESS} cidr_netmask=24",
}
_DEVICE = f"crm configure primitive off-{REMOTE} stonith:fence_laboratory params port={REMOTE} pcmk_host_list={REMOTE}"


def add(pair: Pair) -> None:
    """Run the steps of docs/recipes/remote.md. Raise `Trouble` at the first command that fails."""
    pair.machines.order("up", REMOTE)
    until(f"{REMOTE} has booted", lambda: pair.says(REMOTE, "systemctl is-system-running", "running"))
    pair.copy(REMOTE)
    pair.type(REMOTE, "apt-get install ./quorate_*.deb")  # the first step asks for this in prose
    _install_ssh_key(pair)
    for step in steps((DOCS / "recipes/remote.md").read_text(), "Add a remote node"):
        machine = CONTROLLERS[0] if step.machine == MEMBER else REMOTE
        for command in [for_here(line, _VALUES) for line in step.commands]:
            pair.say(f"{step.number}. {machine}: {command}")
            pair.type(machine, command)
    pair.type(CONTROLLERS[0], _DEVICE)  # the last step asks for this in prose
    until(f"{REMOTE} serves {ADDRESS}", lambda: pair.has_address(REMOTE, ADDRESS))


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
