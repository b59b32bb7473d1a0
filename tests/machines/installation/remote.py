"""A third machine as a remote node, set up by docs/remote.md, with an address that it serves."""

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
    """Raises Trouble with the first command that does not work."""
    pair.machines.order("up", REMOTE)
    until(f"{REMOTE} has booted", lambda: pair.says(REMOTE, "systemctl is-system-running", "running"))
    pair.copy(REMOTE)
    pair.type(REMOTE, "apt-get install ./quorate_*.deb")  # what the first step asks for
    _lend_key(pair)
    for step in steps((DOCS / "remote.md").read_text(), "Add a remote node"):
        machine = CONTROLLERS[0] if step.machine == MEMBER else REMOTE
        for command in [for_here(each, _VALUES) for each in step.commands]:
            pair.say(f"{step.number}. {machine}: {command}")
            pair.type(machine, command)
    pair.type(CONTROLLERS[0], _DEVICE)  # what the last step asks for
    until(f"{REMOTE} serves {ADDRESS}", lambda: pair.has_address(REMOTE, ADDRESS))


def is_online(pair: Pair) -> bool:
    """And connected: it counts as online when a connection to it begins."""
    connected = f"* {REMOTE}\t(ocf:pacemaker:remote):\t Started"
    return any(pair.says(asked, "crm_mon -1", connected) for asked in CONTROLLERS)


def host(pair: Pair) -> str:
    """Which machine has the connection, as a running one says."""
    for asked in CONTROLLERS:
        code, said = pair.machines.ask(asked, f"crm_resource --resource {REMOTE} --locate --quiet")
        if code == 0 and said.strip() in CONTROLLERS:
            return said.strip()
    return ""


def _lend_key(pair: Pair) -> None:
    """The laboratory's, so that root may log in at the new machine."""
    key = (built() / "key").read_text()
    script = f"umask 077; mkdir -p .ssh; cat >.ssh/id_ed25519 <<'E'\n{key}E\necho StrictHostKeyChecking accept-new >.ssh/config"
    pair.type(CONTROLLERS[0], script)
