"""A meta attribute that is set on a group, clone or bundle applies to everything inside it."""

from __future__ import annotations

from pathlib import Path

import pytest
from lxml import etree

from quorate.core.scheduler import unpack
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from tests.build import primitive

NAMES = {"web": "vip srv shared tpl bare", "c1": "p1", "c2": "p2", "cg": "m1 m2", "b": "bp"}
DUMMY = "ocf:heartbeat:Dummy"


def started(id: str) -> str:
    """Return a primitive with its own target role."""
    role = f'<meta_attributes id="{id}-m"><nvpair id="{id}-m-v" name="target-role" value="Started"/></meta_attributes>'
    return primitive(id, role, DUMMY)


RESOURCES = f"""
<template id="t" class="ocf" provider="heartbeat" type="Dummy">
  <meta_attributes id="t-m"><nvpair id="t-m-v" name="target-role" value="Started"/></meta_attributes>
</template>
<group id="web">{started("vip")}{started("srv")}
  {primitive("shared", '<meta_attributes id-ref="srv-m"/>', agent=DUMMY)}<primitive id="tpl" template="t"/>
  {primitive("bare", agent=DUMMY)}</group>
<clone id="c1">{started("p1")}</clone>
<clone id="c2"><meta_attributes id="c2-m"><nvpair id="c2-m-v" name="target-role" value="Started"/></meta_attributes>
  {primitive("p2", agent=DUMMY)}</clone>
<clone id="cg"><group id="g3">{started("m1")}{primitive("m2", agent=DUMMY)}</group></clone>
<bundle id="b"><docker image="i" replicas="2"/><network ip-range-start="10.0.0.5" control-port="999"/>{started("bp")}</bundle>
"""


@pytest.fixture
def cib(tmp_path: Path) -> Path:
    path = tmp_path / "cib.xml"
    path.write_text(
        f"""<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"><configuration>
        <crm_config/><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources>{RESOURCES}</resources><constraints/>
        </configuration><status/></cib>"""
    )
    return path


def run(cib: Path, name: str, *args: str) -> tuple[int, str, str]:
    call, out, err = capturing_invocation(name, *args, environ={"CIB_file": str(cib)})
    return pacemaker_commands.execute(call), out.getvalue(), err.getvalue()


def values(cib: Path, attribute: str) -> dict[str, str | None]:
    """Return the effective value of the attribute for each primitive."""
    cluster = unpack(etree.parse(str(cib)).getroot(), 1_700_000_000)
    wanted = " ".join(NAMES.values()).split()
    return {
        name: rsc.meta.get(attribute) for rsc in cluster.all_resources if (name := rsc.id.partition(":")[0]) in wanted
    }


@pytest.mark.parametrize("resource", sorted(NAMES))
@pytest.mark.parametrize("command", ["crm_resource", "crm"])
def test_stopping_a_container_stops_everything_inside(cib: Path, resource: str, command: str) -> None:
    words = (
        ["-r", resource, "-m", "-p", "target-role", "-v", "Stopped"]
        if command == "crm_resource"
        else ["resource", "stop", resource]
    )
    code, _, err = run(cib, command, *words)
    assert (code, err) == (0, "")
    inside = NAMES[resource].split()
    for name, value in values(cib, "target-role").items():
        assert (value == "Stopped") == (name in inside), name


@pytest.mark.parametrize("resource", sorted(NAMES))
def test_a_deleted_meta_attribute_is_deleted_inside_too(cib: Path, resource: str) -> None:
    assert run(cib, "crm_resource", "-r", resource, "-m", "-p", "is-managed", "-v", "false")[0] == 0
    inner = NAMES[resource].split()[0]
    assert run(cib, "crm_resource", "-r", inner, "-m", "-p", "is-managed", "-v", "false", "--force")[0] == 0
    assert run(cib, "crm_resource", "-r", resource, "-m", "-d", "is-managed")[0] == 0
    assert b"is-managed" not in cib.read_bytes()


def test_force_and_a_named_set_change_only_the_resource_itself(cib: Path) -> None:
    for words in (["--force"], ["-s", "web-x"]):
        assert run(cib, "crm_resource", "-r", "web", "-m", "-p", "target-role", "-v", "Stopped", *words)[0] == 0
        assert values(cib, "target-role")["vip"] == "Started"


def test_of_two_values_none_is_guessed_and_nothing_is_changed(cib: Path) -> None:
    pair = '<nvpair id="srv-m-v" name="target-role" value="Started"/>'
    cib.write_text(cib.read_text().replace(pair, pair + pair.replace("srv-m-v", "srv-m-w")))
    code, out, _ = run(cib, "crm_resource", "-r", "web", "-m", "-p", "target-role", "-v", "Stopped")
    assert code == 109 and "srv-m-w" in out
    assert values(cib, "target-role")["vip"] == "Started"


def test_a_value_that_has_no_effect_is_an_error(cib: Path) -> None:
    """The value is in a set whose rule does not apply."""
    rule = '<rule id="r" score="0"><date_expression id="d" operation="lt" end="2001-01-01"/></rule>'
    old = f'<meta_attributes id="web-old">{rule}<nvpair id="web-old-v" name="target-role" value="Started"/></meta_attributes>'
    cib.write_text(cib.read_text().replace('<group id="web">', f'<group id="web">{old}'))
    code, _, err = run(cib, "crm_resource", "-r", "web", "-m", "-p", "target-role", "-v", "Stopped")
    assert code == 1 and "bare still uses another value" in err


def test_groups_that_go_with_it_are_changed_whole(cib: Path) -> None:
    text = cib.read_text().replace(
        "<constraints/>", '<constraints><rsc_colocation id="k" rsc="web" with-rsc="c1"/></constraints>'
    )
    cib.write_text(text)
    assert run(cib, "crm_resource", "-r", "c1", "-m", "-p", "target-role", "-v", "Stopped", "--recursive")[0] == 0
    roles = values(cib, "target-role")
    assert {roles[name] for name in ("p1", *NAMES["web"].split())} == {"Stopped"}


def test_a_stop_without_effect_is_reported(cib: Path) -> None:
    """The stop of an unmanaged resource is only stored for later, so the user must not think that it has stopped."""
    history = """<status><node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member">
        <transient_attributes id="1"/><lrm id="1"><lrm_resources><lrm_resource id="srv" class="ocf" provider="heartbeat" type="Dummy">
        <lrm_rsc_op id="srv_last_0" operation="start" call-id="1" rc-code="0" op-status="0" interval="0"
        transition-key="1:1:0:4db5a3c4-0000-4000-8000-000000000001"/></lrm_resource></lrm_resources></lrm></node_state></status>"""
    cib.write_text(cib.read_text().replace("<status/>", history))
    assert run(cib, "crm", "resource", "stop", "srv")[1:] == ("", "")
    assert run(cib, "crm", "resource", "start", "srv")[0] == run(cib, "crm", "resource", "unmanage", "srv")[0] == 0
    code, _, err = run(cib, "crm", "resource", "stop", "web")
    assert code == 0
    assert "nothing changes for srv before it is managed again" in err
    assert run(cib, "crm", "resource", "manage", "srv")[0] == 0
    option = (
        '<cluster_property_set id="o"><nvpair id="o-s" name="stonith-enabled" value="false"/></cluster_property_set>'
    )
    gone = 'in_ccm="false" crmd="offline" join="down" expected="down" holding="b"'
    left = cib.read_text().replace("<crm_config/>", f"<crm_config>{option}</crm_config>")
    cib.write_text(left.replace('in_ccm="true" crmd="online" join="member" expected="member"', gone))
    assert (
        "nothing changes for srv: n1 left the cluster while it ran there"
        in run(cib, "crm", "resource", "stop", "srv")[2]
    )


def test_the_values_of_a_clone_and_of_what_is_inside_are_listed_before_one_is_changed(cib: Path) -> None:
    """The format is that of Pacemaker 3.0.0."""
    assert run(cib, "crm_resource", "-r", "c2", "-m", "-p", "priority", "-v", "1")[1].startswith("Set 'c2' option: id=")
    assert run(cib, "crm_resource", "-r", "p2", "-m", "-p", "priority", "-v", "2", "--force")[1].startswith(
        "Set 'p2' option: id="
    )
    assert run(cib, "crm_resource", "-r", "p2", "-m", "-p", "priority", "-v", "3")[1].splitlines() == [
        "Multiple attributes match name=priority",
        "  Value: 2 \t(id=p2-meta_attributes-priority)",
        "  Value: 1 \t(id=c2-meta_attributes-priority)",
        "",
        "Set 'p2' option: id=p2-meta_attributes-priority name=priority value=3",
    ]
    assert run(cib, "crm_resource", "-r", "p2", "-m", "-p", "priority", "-v", "4", "--quiet")[1] == ""
