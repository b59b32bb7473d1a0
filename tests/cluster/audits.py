"""Finds what no live test may leave unexplained: two owners, fencing and internal errors."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

from lxml import etree

from quorate.lab import Laboratory, LaboratoryError

_ERROR = re.compile(
    r"Traceback \(most recent call last\):\n(?=(?: .*\n)*? .*quorate/)(?: .*\n)+\S.*\n"
    r"|^.* (?:internal-error|part-disabled|entry-refused): .*\n",
    re.MULTILINE,
)
_EXCLUSIVE_PRIMITIVES = (
    "//primitive[not(ancestor::clone or ancestor::master or ancestor::bundle)]"
    "[not(ancestor-or-self::*/meta_attributes/nvpair[@name='overlap'][@value='harmless'])]"
)


def find_fencings(lab: Laboratory) -> Iterator[tuple[str, int, str]]:
    """Yield the target, time and description of each fencing request, self-fencing, reset and power cut."""
    for event in lab.events():
        match event:
            case (
                {"event": "switch-order", "action": "off" | "reboot", "plug": node}
                | {"event": "ended", "node": node}
                | {"event": "power-order", "on": False, "node": node}
            ):
                yield node, event["t"], str(event)


def find_errors(lab: Laboratory) -> Iterator[tuple[str, str]]:
    """Yield the node and the place and text of each internal error in the logs."""
    for node in lab.plan.nodes:
        for path in list_logs(lab, node):
            for error in _ERROR.finditer(path.read_text(errors="replace")):
                yield node, f"{path.name}, offset {error.start()}: {error[0]}"


def list_logs(lab: Laboratory, node: str) -> list[Path]:
    directory = Path(lab.directory, node, "log")
    patterns = ("*.log", "syslog", "quorate/**/*.log", "mysql/*.log", "postgresql/*.log")
    return sorted(path for pattern in patterns for path in directory.glob(pattern) if path.is_file())


def find_double_owners(lab: Laboratory) -> Iterator[tuple[str, str]]:
    """Yield each observed address that two nodes have ever held at once, and each service that runs twice now."""
    for address in lab.plan.observe:
        for first, second in lab.overlapping_holdings(address):
            yield address, f"{first.node} and {second.node} from {second.begin}"
    for service, nodes in _locate_services(lab).items():
        # The nodes are read in turn, so a second reading must rule out a service that was just moving.
        if (
            len(nodes) > 1
            and any(_is_exclusive(lab, node, service) for node in nodes)
            and _locate_services(lab).get(service) == nodes
        ):
            yield service, " and ".join(nodes)


def _locate_services(lab: Laboratory) -> dict[str, list[str]]:
    """Return the nodes of nginx and of each Dummy resource, without asking the cluster."""
    places: dict[str, list[str]] = {}
    for node in lab.plan.nodes:
        directory = Path(f"/proc/{lab.state(node)['pid']}/root/run/resource-agents")
        try:
            services = [path.stem.removeprefix("Dummy-") for path in directory.glob("Dummy-*.state")]
        except (FileNotFoundError, ProcessLookupError, PermissionError):
            continue  # The node is just losing its power.
        for service in services + ["nginx"] * bool(lab.pids(node, "nginx: master")):
            places.setdefault(service, []).append(node)
    return places


def _is_exclusive(lab: Laboratory, node: str, service: str) -> bool:
    try:
        resources = lab.run(node, ["cibadmin", "--query", "--scope", "resources"]).stdout
    except LaboratoryError:
        return False  # No cluster runs there, as on a machine that has gone back to keepalived.
    return bool(etree.fromstring(resources).xpath(f"{_EXCLUSIVE_PRIMITIVES}[@id=$name or @type=$name]", name=service))
