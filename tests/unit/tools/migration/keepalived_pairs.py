"""Builds the files of a keepalived pair, and imports them."""

from __future__ import annotations

from pathlib import Path

from quorate.cli.import_keepalived import ImportRequest, KeepalivedPlan, plan_import
from quorate.model.cib import Cib

IP = "192.0.2.100"


def instance(priority: int, *lines: str, name: str = "web", address: str = f"{IP}/24", nic: str = "eth0") -> str:
    body = [f"interface {nic}", f"virtual_router_id {len(name)}", f"priority {priority}"]
    return "\n".join((f"vrrp_instance {name} {{", *body, f"virtual_ipaddress {{ {address} }}", *lines, "}\n"))


def script(name: str, *lines: str, command: str = "/bin/true") -> str:
    return "\n".join((f"vrrp_script {name} {{", f'script "{command}"', *lines, "}\n"))


def write_pair(directory: Path, one: str | bytes, other: str | bytes) -> None:
    for node, text in (("n1", one), ("n2", other)):
        (directory / node).mkdir(exist_ok=True)
        (directory / node / "keepalived.conf").write_bytes(text.encode() if isinstance(text, str) else text)


def plan_of(directory: Path, one: str | bytes, other: str | bytes) -> KeepalivedPlan:
    write_pair(directory, one, other)
    return plan_import(
        ImportRequest(
            settings_path=directory / "quorate.toml",
            node="n1=192.0.2.1",
            peer="n2=192.0.2.2",
            conf=str(directory / "n1"),
            peer_conf=str(directory / "n2"),
            paths={},
        )
    )


def parameters_of(cib: Cib, resource: str, node: str) -> dict[str, str]:
    return {
        pair.get("name", ""): pair.get("value", "")
        for pairs in cib.configuration.iterfind(f".//primitive[@id='{resource}']/instance_attributes")
        if all(expression.get("value") == node for expression in pairs.iter("expression"))
        for pair in pairs.iterchildren("nvpair")
    }
