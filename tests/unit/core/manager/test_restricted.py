"""Tests that commands show users restricted by ACLs what they may read, and no more."""

from __future__ import annotations

import re
from collections.abc import Iterator

import pytest

from quorate.core.replication.state import FenceState
from quorate.model import entries
from quorate.model.cib import status
from quorate.model.messages import protocol
from quorate.model.messages.permissions import REQUEST_RIGHTS, RequestRights
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from tests.entries import make_result
from tests.messages import has_message

from .request_rights_helpers import example
from .restricted_helpers import UserWire
from .rig import ManagerRig

OPTIONS = b"""<crm_config><cluster_property_set id="o"><nvpair id="e" name="enable-acl" value="true"/>
<nvpair id="s" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>"""
RESOURCES = b"""<resources><primitive id="web" class="ocf" provider="pacemaker" type="Dummy"><instance_attributes id="web-i">
<nvpair id="web-p" name="passwd" value="s3cret"/></instance_attributes></primitive>
<primitive id="db" class="ocf" provider="pacemaker" type="Dummy"/></resources>"""
ACLS = b"""<acls>
<acl_role id="all"><acl_permission id="a1" kind="read" xpath="/cib"/>
<acl_permission id="a2" kind="deny" xpath="//nvpair[@name='passwd']"/></acl_role>
<acl_role id="one"><acl_permission id="o1" kind="read" reference="web"/></acl_role>
<acl_role id="half"><acl_permission id="h1" kind="read" xpath="//node[@uname='n1']"/>
<acl_permission id="h2" kind="read" xpath="//node_state[@uname='n1']"/><acl_permission id="h3" kind="read" xpath="//resources"/></acl_role>
<acl_target id="monitor"><role id="all"/></acl_target><acl_target id="webmaster"><role id="one"/></acl_target>
<acl_target id="half"><role id="half"/></acl_target>
<acl_role id="node"><acl_permission id="n1" kind="read" xpath="//node[@uname='n1'] | //node_state[@uname='n1']"/></acl_role>
<acl_target id="node-n1"><role id="node"/></acl_target></acls>"""


@pytest.fixture(scope="module")
def node() -> ManagerRig:
    rig = ManagerRig("n1", "n2", two_node=True)
    rig.form(2)
    for number, (section, xml) in enumerate((("resources", RESOURCES), ("acls", ACLS), ("crm_config", OPTIONS)), 1):
        asked = protocol.CibChange(
            serial=number, request=f"r{number}", kind="modify", section=section, xml=xml, allow_create=True, forced=True
        )
        assert rig.ask(asked).rc == 0
    return rig


def run(node: ManagerRig, who: str, *words: str) -> tuple[int, str, str]:
    call, out, err = capturing_invocation(*words)
    call.manager_transport = UserWire(node, who)
    return pacemaker_commands.execute(call), out.getvalue(), err.getvalue()


@pytest.mark.parametrize("words", [("crm_mon", "-1V"), ("crm_mon", "-1V", "--output-as=xml"), ("crm", "status")])
def test_the_status_is_shown_to_a_user_who_may_read_it(node: ManagerRig, words: tuple[str, ...]) -> None:
    code, text, output = run(node, "monitor", *words)
    assert code == 0 and "web" in text and "db" in text and "n2" in text and has_message(text, "manager.fencing-off"), (
        output
    )


@pytest.mark.parametrize(
    "words", [("crm_mon", "-1rA"), ("crm_mon", "-1V", "--output-as=xml"), ("crm_mon", "-s"), ("crm", "status")]
)
@pytest.mark.parametrize("who", ["webmaster", "half"])
def test_a_partly_readable_status_is_shown_as_well(node: ManagerRig, who: str, words: tuple[str, ...]) -> None:
    _, text, output = run(node, who, *words)
    assert text and "Traceback" not in output
    assert "n2" not in text and ("db" not in text or who == "half")


def test_a_user_who_may_read_nothing_is_told_so(node: ManagerRig) -> None:
    code, text, output = run(node, "mallory", "crm_mon", "-1V")
    assert code == 4 and not text and has_message(output, "refusals.reads-nothing", user="mallory")


def test_resources_are_shown_as_far_as_they_may_be_read(node: ManagerRig) -> None:
    assert run(node, "monitor", "crm_resource", "--list-raw")[:2] == (0, "web\ndb\n")
    assert run(node, "webmaster", "crm_resource", "--list-raw")[:2] == (0, "web\n")
    assert run(node, "webmaster", "crm_resource", "-r", "web", "--get-parameter", "passwd")[:2] == (0, "s3cret\n")
    assert "s3cret" not in "".join(
        map(str, run(node, "monitor", "crm_resource", "-r", "web", "--get-parameter", "passwd"))
    )
    for who, resource in (("monitor", "web"), ("half", "db")):
        code, text, output = run(node, who, "crm_resource", "-r", resource, "--locate")
        assert code == 0 and f"resource {resource} is NOT running" in text + output
        assert run(node, who, "crm_resource", "-r", resource, "--why")[0] == 0
    for question in (
        "--locate",
        "--why",
    ):  # the user cannot see the node states, so is not told that the resource is stopped
        code, text, output = run(node, "webmaster", "crm_resource", "-r", "web", question)
        assert code == 4 and has_message(output, "cluster.nodes-hidden") and "NOT" not in text


def test_the_values_themselves_are_reduced(node: ManagerRig) -> None:
    whole = node.ask(protocol.StatusQuery(serial=1))
    reply = node.ask(protocol.StatusQuery(serial=1), user="monitor")
    assert (
        b"s3cret" in whole.cib
        and b"s3cret" not in reply.cib
        and reply.nodes == whole.nodes
        and reply.banners == whole.banners
    )
    half = node.ask(protocol.StatusQuery(serial=1, cib=False), user="half")
    assert half.cib is None and [member.name for member in half.nodes] == ["n1"] and half.quorate == whole.quorate
    assert all("n2" not in text for text in half.banners)
    assert node.ask(protocol.ShutdownRequest(serial=1, request="s"), user="monitor").rc == 4


@pytest.fixture
def fenced(node: ManagerRig) -> Iterator[ManagerRig]:
    """Record a failed fencing of n1. Its cause, its device and its executor are not visible to every user."""
    request = entries.FenceRequest(
        id="n2-7-1",
        target="n1",
        boot_id="b",
        action="reboot",
        origin="n2",
        client="quorate",
        executor="n2",
        devices=("db",),
        timeout_ms=1,
        delay_ms=0,
        cause="db failed there: stop has failed (1)",
        at=1_700_000_000,
    )
    result = entries.FenceResult(
        id=request.id,
        target="n1",
        boot_id="b",
        action="reboot",
        executor="n2",
        device="db",
        confirmed=False,
        reason="db: no answer",
        at=1_700_000_001,
    )
    node.manager.state.fences[request.id] = FenceState(request=request, result=result)
    yield node
    del node.manager.state.fences[request.id]


@pytest.mark.parametrize("row", REQUEST_RIGHTS, ids=lambda row: row.request.__name__)
def test_no_answer_names_what_the_acls_hide(fenced: ManagerRig, row: RequestRights) -> None:
    hidden = re.compile(rb"(?<![\w-])(db|n2)(?![\w])")
    status = fenced.ask(protocol.StatusQuery(serial=1))
    assert hidden.search(protocol.encode(status))
    for who in ("webmaster", "node-n1"):
        before = fenced.manager.state.cib.serialize()
        answer = fenced.ask(example(row.request), user=who)
        assert answer is None or not hidden.search(protocol.encode(answer)), answer
        assert fenced.manager.state.cib.serialize() == before


def test_a_user_who_sees_the_node_sees_that_it_was_fenced(fenced: ManagerRig) -> None:
    (seen,) = fenced.ask(protocol.StatusQuery(serial=1), user="node-n1").fences
    assert (seen.target, seen.state, seen.client) == ("n1", "failed", "quorate")
    (seen,) = fenced.ask(protocol.StatusQuery(serial=1), user="monitor").fences
    assert seen.cause.startswith("db failed there") and (seen.device, seen.executor, seen.reason) == (
        "db",
        "n2",
        "db: no answer",
    )


CLEANERS = b"""<acls><acl_role id="cleaner"><acl_permission id="c1" kind="read" xpath="/cib"/>
<acl_permission id="c2" kind="write" xpath="//lrm_resource[@id='web'] | //nvpair[contains(@name,'-web#')]"/></acl_role>
<acl_role id="half-cleaner"><acl_permission id="c3" kind="read" xpath="/cib"/>
<acl_permission id="c4" kind="write" xpath="//lrm_resource[@id='web']"/></acl_role>
<acl_role id="all-cleaner"><acl_permission id="c5" kind="read" xpath="/cib"/>
<acl_permission id="c6" kind="write" xpath="/cib/status"/></acl_role>
<acl_target id="cleaner"><role id="cleaner"/></acl_target><acl_target id="half-cleaner"><role id="half-cleaner"/></acl_target>
<acl_target id="all-cleaner"><role id="all-cleaner"/></acl_target>
<acl_role id="reader"><acl_permission id="c7" kind="read" xpath="/cib"/></acl_role>
<acl_target id="monitor"><role id="reader"/></acl_target></acls>"""


@pytest.fixture
def failed() -> ManagerRig:
    """Return a manager on which both resources have failed on n1."""
    rig = ManagerRig()
    rig.form()
    for number, (section, xml) in enumerate((("resources", RESOURCES), ("acls", CLEANERS), ("crm_config", OPTIONS)), 1):
        asked = protocol.CibChange(
            serial=number, request=f"r{number}", kind="modify", section=section, xml=xml, allow_create=True
        )
        assert rig.ask(asked).rc == 0
    for resource in ("web", "db"):
        result = make_result(
            key=f"1:0:0:{resource}",
            resource=resource,
            provider="pacemaker",
            operation="monitor",
            interval_ms=10_000,
            rc=1,
        )
        status.record_result(rig.manager.state.cib, result)
        status.set_attribute(rig.manager.state.cib, "n1", f"fail-count-{resource}#monitor_10000", "1")
    return rig


def failures(node: ManagerRig) -> str:
    counts = node.manager.state.cib.status.iterfind(".//transient_attributes//nvpair")
    return " ".join(sorted(name for pair in counts if (name := pair.get("name", "")).startswith("fail-count-")))


@pytest.mark.parametrize("command", ["--cleanup", "--refresh"])
def test_failures_can_be_cleared_by_a_user_who_may_write_the_status_of_the_resource(
    failed: ManagerRig, command: str
) -> None:
    both = failures(failed)
    assert both == "fail-count-db#monitor_10000 fail-count-web#monitor_10000"
    for who, resource in ("monitor", "web"), ("half-cleaner", "web"), ("cleaner", "db"):
        code, _, output = run(failed, who, "crm_resource", command, "-r", resource)
        assert code == 4 and "ermission denied" in output, (who, output)
        assert failures(failed) == both
    assert run(failed, "cleaner", "crm_resource", command, "-r", "web")[0] == 0
    assert failures(failed) == "fail-count-db#monitor_10000"
    assert run(failed, "cleaner", "crm_resource", command)[0] == 4
    assert failures(failed) == "fail-count-db#monitor_10000"
    assert run(failed, "all-cleaner", "crm_resource", command)[0] == 0
    assert failures(failed) == ""
