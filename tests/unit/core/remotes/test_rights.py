"""Tests for what a manager allows commands on a remote node: reads and the node's own attributes, and more only if the
node is trusted.
"""

from __future__ import annotations

import time
from typing import Any

import msgspec
import pytest

from quorate.core.remotes import rights
from quorate.model import entries
from quorate.model.cib import status
from quorate.model.messages import protocol
from tests.entries import make_request
from tests.unit.core.manager.requests_helpers import change
from tests.unit.core.manager.rig import ManagerRig

from .rights_helpers import ask, attribute, node, on_node, pair, result  # noqa: F401 - fixtures

NEW = b'<resources><primitive id="new" class="ocf" provider="heartbeat" type="anything"/></resources>'


def option(name: str, value: str = "1") -> bytes:
    return f'<crm_config><cluster_property_set id="s">{pair("s", name, value)}</cluster_property_set></crm_config>'.encode()


@pytest.mark.parametrize(
    "request_",
    [
        change(2, NEW, section="resources"),
        change(2, option("stonith-enabled", "false")),
        change(2, option("web_REPL_INFO")),
        change(2, option("db_REPL_INFO"), forced=True),
        change(2, on_node("n2", "db-data-status", 'uname="n2"'), section="nodes"),
        change(2, on_node("1", "standby"), section="nodes"),
        change(2, on_node("1", "db-backup-status"), section="nodes"),
        change(
            2,
            b'<status><node_state id="1" uname="n1"><lrm id="1"><lrm_resources/></lrm></node_state></status>',
            section="status",
        ),
        protocol.CibChange(serial=1, request="e", kind="erase"),
        protocol.CibChange(serial=1, request="d", kind="delete", xpath="//primitive[@id='power']"),
        protocol.CibChange(serial=1, request="d", kind="delete", section="resources", xml=b'<primitive id="power"/>'),
        attribute("terminate", "n1"),
        attribute("web-status", "n1"),
        attribute("db-backup-status", "n1"),
        attribute("master-web", "n1"),
        attribute("terminate", ""),
        attribute("db-|terminate", "n1", pattern=True),
        attribute("db-size", "n1", set_type="utilization"),
        protocol.ClearHistory(serial=1, request="c", node=None, resource="web"),
        protocol.ClearHistory(serial=1, request="c", node="n1", resource=None),
        protocol.ResourceFail(serial=1, request="f", node="n1", resource="web"),
        protocol.Metadata(serial=1, agent="stonith:fence_ipmilan"),
        change(
            2, on_node("far", "colour", 'uname="far" type="member"'), section="nodes"
        ),  # it would be given fence devices to run
        change(2, on_node("9", "colour", 'uname="far" type="remote"'), section="nodes"),
        change(
            2,
            b'<nodes><node id="far" uname="far" type="remote"><instance_attributes id="p"><nvpair id-ref="pw" name="shown"/>'
            b"</instance_attributes></node></nodes>",
            section="nodes",
        ),
        change(
            2,
            b'<nodes><node id="far" uname="far" type="remote"><instance_attributes id="f"><rule id="r"><expression id="e" '
            b'attribute="a" operation="defined"/></rule></instance_attributes></node></nodes>',
            section="nodes",
        ),
    ],
)
def test_it_changes_nothing_that_belongs_to_others(node: ManagerRig, request_: protocol.Request) -> None:  # noqa: F811
    before = node.manager.state.cib.serialize()
    answer = ask(node, request_)
    assert answer.rc == 4 and "remote-trusted" in answer.message
    assert node.manager.state.cib.serialize() == before


@pytest.mark.parametrize(
    "request_",
    [
        change(2, on_node("far", "colour", 'uname="far" type="remote"'), section="nodes"),
        change(2, on_node("1", "db-data-status"), section="nodes"),  # pgsql records whose data is outdated
        change(2, option("db_REPL_INFO")),
        attribute("colour", "far"),
        attribute("db-bootstrap", "n1"),  # galera records which node bootstraps
        attribute("master-db", "n1"),
        protocol.ClearHistory(serial=1, request="c", node="far", resource="db"),
        protocol.StatusQuery(serial=1),
        protocol.FenceDevices(serial=1),
    ],
)
def test_it_may_write_its_own_and_its_services_attributes(node: ManagerRig, request_: protocol.Request) -> None:  # noqa: F811
    assert ask(node, request_).rc == 0


def test_many_attributes_at_once_do_not_stall_the_manager(node: ManagerRig) -> None:  # noqa: F811
    pairs = "".join(f'<nvpair id="p{number}" name="db-{number}"/>' for number in range(1_700))
    xml = f'<nodes><node id="far" uname="far" type="remote"><instance_attributes id="n">{pairs}</instance_attributes></node></nodes>'
    began = time.process_time()
    assert ask(node, change(2, xml.encode(), section="nodes")).rc == 4
    assert time.process_time() - began < 1  # a search for each name would take 4 s


def test_passwords_of_what_it_never_runs_are_not_shown(node: ManagerRig) -> None:  # noqa: F811
    document = ask(node, protocol.CibQuery(serial=1)).data
    assert b'id="power"' in document and b"s3cret" not in document
    seen = ask(node, protocol.StatusQuery(serial=1, cib=True))
    assert b'id="power"' in seen.cib and b"s3cret" not in seen.cib and {member.name for member in seen.nodes} >= {"n1"}
    assert b"s3cret" in node.ask(protocol.CibQuery(serial=1)).data  # it is all there again


@pytest.mark.parametrize(("at", "resource"), [("far", "far"), ("inside", "vm")])
def test_a_trusted_remote_node_may_change_everything(node: ManagerRig, at: str, resource: str) -> None:  # noqa: F811
    refused = ask(node, change(2, NEW, section="resources"), at)
    assert f"attribute of {resource}" in refused.message
    trusted = f'<resources><primitive id="{resource}"><meta_attributes id="t">{pair("t", rights.TRUSTED_META_ATTRIBUTE, "true")}'
    assert (
        node.ask(change(3, f"{trusted}</meta_attributes></primitive></resources>".encode(), section="resources")).rc
        == 0
    )
    assert ask(node, change(4, NEW, section="resources"), at).rc == 0
    assert b"s3cret" in ask(node, protocol.CibQuery(serial=1), at).data


def test_resource_defaults_can_make_all_remote_nodes_trusted(node: ManagerRig) -> None:  # noqa: F811
    defaults = f'<rsc_defaults><meta_attributes id="t">{pair("t", rights.TRUSTED_META_ATTRIBUTE, "yes")}</meta_attributes></rsc_defaults>'
    assert node.ask(change(3, defaults.encode(), section="rsc_defaults")).rc == 0
    assert ask(node, change(4, NEW, section="resources"), "inside").rc == 0


def test_a_remote_node_cannot_report_results_for_other_nodes(node: ManagerRig) -> None:  # noqa: F811
    def action(node: str, resource: str = "web") -> entries.ActionRequest:
        return make_request(
            key="k", node=node, executor="n1", resource=resource, agent="nginx", operation="stop", timeout_ms=1
        )

    cib, outcome = node.manager.state.cib, result("web", "stop", "far")
    assert not rights.is_result_acceptable(cib, {"k": action("n2")}, "far", outcome)
    assert not rights.is_result_acceptable(cib, {"k": action("far", "db")}, "far", outcome)
    assert rights.is_result_acceptable(cib, {"k": action("far")}, "far", outcome)


def test_a_remote_node_gets_no_secrets_by_claiming_that_a_service_runs_there(node: ManagerRig) -> None:  # noqa: F811
    """The cluster would stop the service there, and send all parameters that its agent needs for that."""
    cib = node.manager.state.cib
    assert rights.is_result_acceptable(cib, {}, "far", result("db:1", "monitor", "far"))
    assert not rights.is_result_acceptable(cib, {}, "far", result("web", "start", "far"))  # never probed there
    assert not rights.is_result_acceptable(
        cib, {}, "far", msgspec.structs.replace(result("db:0", "start", "far"), agent_class="stonith")
    )


@pytest.mark.parametrize(
    "odd", [{"changed_at": 2**64 - 1}, {"rc": -5}, {"digest": "x" * rights.BYTES_MAX}, {"call_id": 1 << 62}]
)
def test_results_with_unusable_values_are_rejected(node: ManagerRig, odd: dict[str, Any]) -> None:  # noqa: F811
    outcome = result("db:0", "monitor", "far")
    assert rights.is_result_acceptable(node.manager.state.cib, {}, "far", outcome)
    assert not rights.is_result_acceptable(node.manager.state.cib, {}, "far", msgspec.structs.replace(outcome, **odd))


@pytest.mark.parametrize(
    "field", ["digest", "secure_digest", "restart_parameters", "agent", "operation", "reason", "output"]
)
def test_only_what_the_agent_printed_may_have_a_control_character(node: ManagerRig, field: str) -> None:  # noqa: F811
    """Any other would leave a half-written record on every member."""
    outcome = msgspec.structs.replace(result("db:0", "monitor", "far"), **{field: "a\x01"})
    assert rights.is_result_acceptable(node.manager.state.cib, {}, "far", outcome) == (field in ("reason", "output"))


def test_the_ids_of_its_attributes_count_too(node: ManagerRig) -> None:  # noqa: F811
    """The id of the set is part of the id of each attribute."""
    ask(node, msgspec.structs.replace(attribute("first", "far"), set_id="s" * 5_000))
    codes = [ask(node, attribute(f"a{number}", "far")).rc for number in range(100)]
    assert codes[:10] == [0] * 10 and codes[-1] == 4
    assert len(node.manager.state.cib.serialize()) < 2 * rights.TRANSIENT_BYTES_MAX


def test_it_does_not_fill_the_memory_of_the_members(node: ManagerRig) -> None:  # noqa: F811
    half = "x" * (rights.TRANSIENT_BYTES_MAX // 2)
    first, second = (protocol.AttributeSet(serial=1, request=name, name=name, value=half, node="far") for name in "ab")
    assert ask(node, first).rc == 0
    assert ask(node, second).rc == 4
    assert ask(node, msgspec.structs.replace(first, request="c", value=None)).rc == 0
    assert ask(node, msgspec.structs.replace(second, request="d")).rc == 0
    later = [attribute(f"later-{number}", "far", delay_ms=60_000) for number in range(9)]
    assert [ask(node, msgspec.structs.replace(reply, value=half[:50_000])).rc for reply in later] == [0, 0, *7 * [4]]
    codes = []
    for number in range(9, 29):
        xml = on_node("far", f"a{number}", 'uname="far" type="remote"').replace(b'"1"', b'"%b"' % (b"x" * 60_000))
        codes.append(ask(node, change(number, xml, section="nodes")).rc)
    assert codes[:10] == [0] * 10 and codes[-1] == 4


def test_an_agent_that_is_just_starting_writes_for_its_service_and_one_that_probes_does_not(node: ManagerRig) -> None:  # noqa: F811
    for serial, (operation, rc) in enumerate((("monitor", 4), ("start", 0)), start=2):
        request = make_request(
            key=f"{serial}:1:0:u",
            node="far",
            executor="n1",
            resource="web",
            agent="nginx",
            operation=operation,
            timeout_ms=1,
        )
        status.record_pending(node.manager.state.cib, request)
        assert ask(node, attribute("master-web", "n1")).rc == rc


def test_a_container_writes_for_the_service_of_its_bundle_and_is_trusted_by_the_bundle(node: ManagerRig) -> None:  # noqa: F811
    inside = '<primitive id="cache" class="ocf" provider="heartbeat" type="redis"/>'
    box = '<resources><bundle id="box"><podman image="x"/><network control-port="3124"/>{}</bundle></resources>'
    assert node.ask(change(2, box.format(inside).encode(), section="resources")).rc == 0
    assert ask(node, attribute("master-cache", "n1"), at="box-0").rc == 0
    refused = ask(node, attribute("master-db", "n1"), at="box-0")
    assert refused.rc == 4 and refused.message.endswith("as a meta attribute of box")
    trusted = f'<meta_attributes id="t">{pair("t", "remote-trusted", "true")}</meta_attributes>'
    assert node.ask(change(3, box.format(trusted).encode(), section="resources")).rc == 0
    assert rights.is_trusted(node.manager.state.cib, "box-0")
