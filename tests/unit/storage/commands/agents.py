"""Build an OCF root for the storage tests, with the project's own agents and stubs for the others."""

from __future__ import annotations

from pathlib import Path

from tests import REPO_ROOT

OWN = REPO_ROOT / "agents" / "resource"
# The parameters and actions (name: timeout, interval) of the agents that a storage set uses.
AGENTS: dict[str, tuple[tuple[str, ...], dict[str, tuple[int, int]]]] = {
    "heartbeat/makeRAID": (
        ("set", "disks", "controller", "journal"),
        {"start": (60, 0), "stop": (60, 0), "monitor": (20, 10)},
    ),
    "quorate/VolumeFront": (
        ("set", "volume", "serial", "portals", "hold_limit"),
        {
            "start": (60, 0),
            "stop": (60, 0),
            "promote": (60, 0),
            "demote": (60, 0),
            "notify": (30, 0),
            "monitor": (20, 10),
        },
    ),
    "quorate/NetworkPort": (("interface", "name", "patience"), {"start": (20, 0), "stop": (20, 0), "monitor": (20, 2)}),
    "quorate/NfsClients": (
        ("directories", "server", "grace"),
        {"start": (120, 0), "stop": (120, 0), "monitor": (60, 5)},
    ),
    "heartbeat/Filesystem": (
        ("device", "directory", "fstype"),
        {"start": (60, 0), "stop": (60, 0), "monitor": (40, 20)},
    ),
    "heartbeat/exportfs": (
        ("directory", "clientspec", "options", "fsid"),
        {"start": (40, 0), "stop": (120, 0), "monitor": (20, 10)},
    ),
    "heartbeat/IPaddr2": (("ip", "cidr_netmask", "nic"), {"start": (20, 0), "stop": (20, 0), "monitor": (20, 10)}),
    "linbit/drbd": (
        ("drbd_resource",),
        {
            "start": (240, 0),
            "stop": (100, 0),
            "promote": (90, 0),
            "demote": (90, 0),
            "notify": (90, 0),
            "monitor": (20, 20),
        },
    ),
}


def install(directory: Path) -> str:
    """Install the agents in `directory` and return the value for OCF_ROOT."""
    for name in AGENTS:
        path = directory / "resource.d" / name
        if (OWN / name).exists():
            path.parent.mkdir(parents=True, exist_ok=True)
            path.symlink_to(OWN / name)
        else:
            stand_in(directory, name)
    return str(directory)


def stand_in(directory: Path, name: str, answer: str = "exit 0") -> None:
    """Replace an agent with a stub that has the same metadata and runs the shell code `answer` for every other
    action.
    """
    path = directory / "resource.d" / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.unlink(missing_ok=True)
    text = _metadata(path.name, *AGENTS[name])
    path.write_text(f"#!/bin/sh\nif [ \"$1\" != meta-data ]; then {answer}; fi\ncat <<'END'\n{text}END\n")
    path.chmod(0o755)


def _metadata(name: str, parameters: tuple[str, ...], actions: dict[str, tuple[int, int]]) -> str:
    parameters_xml = "".join(
        f'<parameter name="{each}"><longdesc lang="en">-</longdesc><shortdesc lang="en">-</shortdesc><content type="string"/></parameter>\n'
        for each in parameters
    )
    actions_xml = "".join(
        f'<action name="{each}" timeout="{timeout}s"{f" interval={chr(34)}{interval}s{chr(34)}" if interval else ""}/>\n'
        for each, (timeout, interval) in actions.items()
    )
    return (
        f'<?xml version="1.0"?>\n<resource-agent name="{name}" version="1.0"><version>1.1</version>\n'
        f'<longdesc lang="en">-</longdesc><shortdesc lang="en">-</shortdesc>\n<parameters>\n{parameters_xml}</parameters>\n'
        f'<actions>\n{actions_xml}<action name="meta-data" timeout="5s"/>\n</actions></resource-agent>\n'
    )
