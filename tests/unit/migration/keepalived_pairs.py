"""Builds the files of a keepalived pair, and imports them."""

from __future__ import annotations

from pathlib import Path

from click.testing import CliRunner
from lxml import etree

from quorate.cli.import_ import import_
from quorate.cli.import_keepalived import ImportRequest, KeepalivedPlan, plan_import
from quorate.migration.core.keepalived.conversion import Conversion, convert
from quorate.migration.core.keepalived.node import interpret_node
from quorate.model.cib import Cib
from quorate.model.cib.status import ensure_node_state, set_attribute
from quorate.model.files.keepalived import statement_tree

IP = "192.0.2.100"
NODES = ("n1", "n2")


def conversion_of(*texts: str) -> Conversion:
    link = {f"n{number}": f"192.0.2.{8 + number}" for number in range(1, len(texts) + 1)}
    configurations = [
        interpret_node(statement_tree(text, node, file=node, include=None), node, node)
        for node, text in zip(link, texts, strict=True)
    ]
    return convert(configurations, link)


def instance(priority: int, *lines: str, name: str = "web", address: str = f"{IP}/24", nic: str = "eth0") -> str:
    body = [f"interface {nic}", f"virtual_router_id {len(name)}", f"priority {priority}"]
    return "\n".join((f"vrrp_instance {name} {{", *body, f"virtual_ipaddress {{ {address} }}", *lines, "}\n"))


def script(name: str, *lines: str, command: str = "/bin/true") -> str:
    return "\n".join((f"vrrp_script {name} {{", f'script "{command}"', *lines, "}\n"))


def write_pair(directory: Path, *texts: str | bytes) -> None:
    for number, text in enumerate(texts, start=1):
        node = f"n{number}"
        (directory / node).mkdir(exist_ok=True)
        (directory / node / "keepalived.conf").write_bytes(text.encode() if isinstance(text, str) else text)


def plan_of(directory: Path, *texts: str | bytes) -> KeepalivedPlan:
    write_pair(directory, *texts)
    numbers = range(2, len(texts) + 1)
    return plan_import(
        ImportRequest(
            settings_path=directory / "quorate.toml",
            node="n1=192.0.2.1",
            peers=tuple(f"n{number}=192.0.2.{number}" for number in numbers),
            conf=str(directory / "n1"),
            peer_confs=tuple(str(directory / f"n{number}") for number in numbers),
            paths={},
        )
    )


class Command:
    """Runs the command on n1, with all its files in one directory."""

    def __init__(self, directory: Path) -> None:
        self._options = ["--from", "keepalived", "--node", "n1"]
        names = {"keepalived-conf": "n1", "peer-conf": "n2", "config": "quorate.toml", "key-file": "key"}
        for option, name in {**names, "state-dir": "state", "run-dir": "run"}.items():
            self._options += [f"--{option}", str(directory / name)]

    def __call__(self, *arguments: str) -> tuple[int, str]:
        result = CliRunner().invoke(
            import_, [*self._options, *arguments], standalone_mode=False, catch_exceptions=False
        )
        return result.return_value, result.output


def parameters_of(cib: Cib, resource: str, node: str) -> dict[str, str]:
    return {
        pair.get("name", ""): pair.get("value", "")
        for pairs in cib.configuration.iterfind(f".//primitive[@id='{resource}']/instance_attributes")
        if all(expression.get("value") == node for expression in pairs.iter("expression"))
        for pair in pairs.iterchildren("nvpair")
    }


def with_status(cib: Cib, holder: str, results: dict[str, tuple[bool, ...]]) -> Cib:
    """Return the CIB as `manage` sees it: both nodes are online, the checks have run, and the group is in maintenance."""
    cib = cib.copy()
    cib.root.set("have-quorum", "1")
    cib.configuration.findall(".//nvpair[@name='maintenance-mode']")[0].set("value", "false")
    for node in NODES:
        state = ensure_node_state(cib, node)
        for name, value in {"in_ccm": "true", "crmd": "online", "join": "member", "expected": "member"}.items():
            state.set(name, value)
        for number, passes in enumerate(results[node]):
            for name in (f"check-c{number}", f"check-c{number}-{node}"):
                set_attribute(cib, node, name, str(int(passes)))
        rc = 0 if node == holder else 7
        state.append(
            etree.fromstring(
                f'<lrm id="{node}"><lrm_resources><lrm_resource id="ip-{IP}" class="ocf" provider="quorate" type="address">'
                f'<lrm_rsc_op id="ip-{IP}_last_0" operation="monitor" call-id="1" rc-code="{rc}" op-status="0" interval="0" '
                f'transition-key="1:1:{rc}:x"/></lrm_resource></lrm_resources></lrm>'
            )
        )
    return Cib.parse(cib.serialize())
