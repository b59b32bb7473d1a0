"""Tests of the parts of crm_mon's and crm_ticket's output that the comparison with Pacemaker 3 has added."""

from __future__ import annotations

from pathlib import Path

import pytest
from lxml import etree

from quorate.model.messages import protocol
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from quorate.tools.monitor import output_schema, xml
from quorate.tools.monitor.status import build_status
from tests.property.status_grid.cells import build_cib


def run(line: str, cib: bytes = build_cib("plain")) -> str:
    call, out, err = capturing_invocation(*line.split(), environ={"CIB_file": "-", "TZ": "UTC"}, stdin=cib)
    assert pacemaker_commands.execute(call) == 0, err.getvalue()
    return out.getvalue()


def select(line: str, path: str, cib: bytes = build_cib("plain")) -> object:
    return etree.fromstring(run(f"{line} --output-as=xml", cib)).xpath(path)


def install_schema(version: int, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (directory / f"crm_mon-2.{version}.rng").touch()
    monkeypatch.setattr(output_schema, "SCHEMA_DIRECTORY", str(directory))


@pytest.mark.parametrize("is_allowed", [False, True])
@pytest.mark.parametrize(
    ("version", "variant", "path", "values"),
    [
        (24, "locked", "//resource/@locked_to", ["node3"]),
        (28, "node node2 in maintenance", "//resource[@id='web' or @id='disk']/@maintenance", ["false", "true"]),
        (28, "plain", "resources/*[not(self::resource)]/@maintenance", ["false"] * 4),
        (29, "plain", "resources/*/@description", ["The shop", "Two layers", "Everywhere", "A container"]),
        (35, "plain", "//ticket[@id='held']/@*[name()='granted' or name()='owner']", ["true", "1"]),
    ],
)
def test_an_attribute_is_printed_from_the_schema_that_allows_it(
    version: int,
    variant: str,
    path: str,
    values: list[str],
    is_allowed: bool,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    install_schema(version if is_allowed else version - 1, tmp_path, monkeypatch)
    assert select("crm_mon -R", path, build_cib(variant)) == (values if is_allowed else [])


@pytest.mark.parametrize(("version", "values"), [(25, []), (27, ["running", "node2"])])
def test_a_live_summary_names_the_node_that_answered(
    version: int, values: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    install_schema(version, tmp_path, monkeypatch)
    path = "summary/stack/@pacemakerd-state | summary/last_update/@origin"
    root = etree.Element("crm_mon")
    reply = protocol.StatusReply(serial=1, node="node2")
    xml.add_status_sections(root, build_status(etree.fromstring(build_cib("plain")), 1_800_000_000, reply=reply))
    assert root.xpath(path) == values
    assert select("crm_mon", path) == []


def test_stored_attributes_of_a_ticket_neither_replace_its_status_nor_break_the_schema() -> None:
    cib = build_cib("plain").replace(b'id="bare"', b'id="bare" status="granted" constraints="1" attribute="2"')
    assert select("crm_mon", "//ticket[@id='bare']/@*", cib) == ["bare", "revoked", "false"]
    assert select("crm_ticket -l", "//ticket[@id='bare']/@*", cib) == ["bare", "revoked", "false", "1", "2"]


@pytest.mark.parametrize(("options", "text"), [("", "Resource Group: stack (Two layers):"), ("-n", "* box-0\t(")])
def test_details_add_descriptions_and_the_connections_of_bundles(options: str, text: str) -> None:
    assert text in run(f"crm_mon -1 -R {options}")
    assert text not in run(f"crm_mon -1 {options}")


def test_a_pending_operation_ends_the_history() -> None:
    assert select("crm_mon", "//resource_history[@id='web']/*/@call", build_cib("pending stop")) == ["5", "-1"]


@pytest.mark.parametrize(("options", "value"), [("-G owner", "1"), ("-G term -d 5", "5")])
def test_an_attribute_of_a_ticket_keeps_its_released_place(options: str, value: str) -> None:
    assert select(f"crm_ticket -t held {options}", "attribute/@value | tickets") == [value]


@pytest.mark.parametrize(
    ("ticket", "constraints", "resources"),
    [("held", ["web-needs", "dbs-need"], ["web", "dbs"]), ("paused", ["set-needs"], ["idle"])],
)
def test_constraints_of_a_ticket_are_only_below_their_ticket(
    ticket: str, constraints: list[str], resources: list[str]
) -> None:
    line = f"crm_ticket -c -t {ticket}"
    assert select(line, f"tickets/ticket[@id='{ticket}']/constraints/rsc_ticket/@id") == constraints
    assert select(line, ".//rsc_ticket/@id") == constraints
    assert select(line, "resources/resource/@id") == resources
