"""Tests of the status display (sections, remarks, filters and wording), on small CIBs and a fake manager."""

from __future__ import annotations

import json
import time
from pathlib import Path

import msgspec
import pytest
from lxml import etree

from quorate.console.reading.status import fencing_history
from quorate.model.cib import parse_fragment
from quorate.model.messages import protocol
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from quorate.tools.monitor import formatting, html, output_schema, text, xml
from quorate.tools.monitor.options import DisplayOptions, apply_section_option
from quorate.tools.monitor.status import build_status, natural_sort_key
from quorate.tools.pacemaker_commands import crm_mon
from tests.build import nvpairs, primitive
from tests.messages import has_message
from tests.unit.tools.fake_manager import FakeManager

from .monitor_helpers import history, lrm, run, state, two_nodes

NOW = 1_800_000_000


def show(data: bytes, **shown: object) -> str:
    chosen = DisplayOptions(**shown)  # type: ignore[arg-type]
    return text.render(build_status(parse_fragment(data), NOW, options=chosen))


def test_a_failure_is_listed_with_its_reason() -> None:
    failed = history("r1") + history("r1", "monitor", rc=1, interval=10_000, call=6, extra='exit-reason="it broke"')
    out = show(two_nodes(primitive("r1"), states=state(1, lrm("1", ("r1", failed))) + state(2)))
    assert "  * r1\t(ocf:pacemaker:Dummy):\t FAILED node1\n" in out
    assert "Failed Resource Actions:\n  * r1 10s-interval monitor on node1 returned 'error' (it broke) at " in out
    assert out.endswith(" after 33ms\n")


def test_details_name_the_operation() -> None:
    failed = history("r1") + history("r1", "monitor", rc=1, interval=10_000, call=6)
    out = show(two_nodes(primitive("r1"), states=state(1, lrm("1", ("r1", failed))) + state(2)), detail=True)
    assert "  * r1_monitor_10000 on node1 'error' (1): call=6, status='complete', last-rc-change='" in out
    assert "  * Node node1 (1): online, feature set <3.15.1\n" in out


def test_a_group_says_how_many_members_are_inactive() -> None:
    group = f'<group id="g">{primitive("a")}{primitive("b")}{primitive("c")}</group>'
    data = two_nodes(group, states=state(1, lrm("1", ("a", history("a")))) + state(2))
    assert "  * Resource Group: g (2 members inactive):\n    * a\t(ocf:pacemaker:Dummy):\t Started node1\n" in show(
        data
    )
    assert "    * c\t(ocf:pacemaker:Dummy):\t Stopped\n" in show(data, inactive=True)


@pytest.mark.parametrize(
    ("outer", "inner", "line"),
    [
        ("Unpromoted", "#default", "Unpromoted (target-role): [ node1 ]"),
        ("#default", "Slave", "Unpromoted (target-role): [ node1 ]"),
        ("Started", "Unpromoted", "Unpromoted: [ node1 ]"),
        ("#default", "Stopped", "Stopped (disabled): [ node2 ]"),
    ],
)
def test_the_lists_of_a_clone_say_what_its_target_role_prevents(outer: str, inner: str, line: str) -> None:
    clone = (
        f'<clone id="c"><meta_attributes id="o">{nvpairs("o", {"promotable": "true", "target-role": outer})}'
        '</meta_attributes><primitive id="a" class="ocf" provider="pacemaker" type="Dummy">'
        f'<meta_attributes id="i">{nvpairs("i", {"target-role": inner})}</meta_attributes></primitive></clone>'
    )
    data = two_nodes(clone, states=state(1, lrm("1", ("a", history("a")))) + state(2))
    assert f"    * {line}\n" in show(data, inactive=True)


def test_a_bundle_names_each_remark_by_itself_and_leaves_disabled_to_its_replicas() -> None:
    pairs = "".join(
        f'<nvpair id="{n}" name="{n}" value="{v}"/>' for n, v in (("is-managed", "false"), ("target-role", "Stopped"))
    )
    bundle = (
        f'<bundle id="b"><meta_attributes id="m">{pairs}</meta_attributes>'
        '<podman image="i" replicas="2" replicas-per-host="2"/></bundle>'
    )
    assert "Container bundle set: b [i] (unique) (unmanaged):" in show(
        two_nodes(bundle, states=state(1)), inactive=True
    )


@pytest.mark.parametrize(("schemas", "told"), [(None, "true"), ((8, 24), None), ((24, 28), "true")])
def test_maintenance_is_in_the_xml_only_if_the_installed_schema_has_it(
    schemas: tuple[int, ...] | None, told: str | None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    place = tmp_path / "api"
    if schemas is not None:
        place.mkdir()
        for version in schemas:
            (place / f"resources-2.{version}.rng").touch()
    monkeypatch.setattr(output_schema, "SCHEMA_DIRECTORY", str(place))
    (tmp_path / "cib.xml").write_bytes(
        two_nodes(
            primitive("a") + f'<group id="g">{primitive("b")}</group>',
            options='<nvpair id="o-m" name="maintenance-mode" value="true"/>',
        )
    )
    call, out, _ = capturing_invocation(
        "crm_mon", "-1r", "--output-as=xml", environ={"CIB_file": str(tmp_path / "cib.xml")}
    )
    assert pacemaker_commands.execute(call) == 0
    elements = list(etree.fromstring(out.getvalue().encode()).find("resources").iter("resource", "group"))
    assert [element.get("maintenance") for element in elements] == [told] * 3


@pytest.mark.parametrize(
    ("newest", "has_removed", "has_fencing"),
    [(None, False, True), (29, False, False), (41, True, False), (42, True, True)],
)
def test_the_xml_matches_the_installed_schema_version(
    newest: int | None, has_removed: bool, has_fencing: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """pcs rejects the whole document if one attribute is extra or missing."""
    if newest is not None:
        (tmp_path / f"crm_mon-2.{newest}.rng").touch()
        (tmp_path / "resources-2.4.rng").touch()
        monkeypatch.setattr(output_schema, "SCHEMA_DIRECTORY", str(tmp_path))
    (tmp_path / "cib.xml").write_bytes(two_nodes(primitive("a"), states=state(1, lrm("1", ("a", history("a"))))))
    call, out, _ = capturing_invocation(
        "crm_mon", "-1ro", "--output-as=xml", environ={"CIB_file": str(tmp_path / "cib.xml")}
    )
    assert pacemaker_commands.execute(call) == 0
    root = etree.fromstring(out.getvalue().encode())
    for element in (root.find("resources/resource"), root.find("node_history//resource_history")):
        assert element.get("removed") == ("false" if has_removed else None)
        assert element.get("orphaned", element.get("orphan")) == "false"
    options = root.find("summary/cluster_options")
    assert (options.get("fencing-enabled") == options.get("stonith-enabled")) is has_fencing
    assert (options.get("fencing-timeout-ms") == options.get("stonith-timeout-ms")) is has_fencing


def test_where_a_clone_does_not_run_has_reasons() -> None:
    clone = f'<clone id="c">{primitive("r")}</clone>'
    states = state(1, lrm("1", ("r", history("r")))) + state(
        2, lrm("2", ("r", history("r", "monitor", rc=5, target=7)))
    )
    out = show(two_nodes(clone, states=states), inactive=True)
    assert "  * Clone Set: c [r]:\n    * Started: [ node1 ]\n    * Stopped (Not installed): [ node2 ]\n" in out
    assert "Failed Resource Actions" not in out


def test_an_asymmetric_cluster_lists_the_nodes_where_a_clone_was_looked_for() -> None:
    clone = f'<clone id="c">{primitive("r")}</clone>'
    absent = lrm("1", ("r", history("r", "monitor", rc=7, target=7)))
    asymmetric = '<nvpair id="o-s" name="symmetric-cluster" value="false"/>'
    out = show(two_nodes(clone, states=state(1, absent) + state(2, online=False), options=asymmetric), inactive=True)
    assert "  * Clone Set: c [r]:\n    * Stopped: [ node1 ]\n" in out


def test_by_node_and_brief() -> None:
    data = two_nodes(
        primitive("a") + primitive("b"), states=state(1, lrm("1", ("a", history("a")), ("b", history("b")))) + state(2)
    )
    out = show(data, by_node=True)
    assert "  * Node node1: online:\n    * Resources:\n      * a\t(ocf:pacemaker:Dummy):\t Started\n" in out
    assert "Active Resources" not in out
    assert "      * 2\t(ocf:pacemaker:Dummy):\tActive \n" in show(data, by_node=True, brief=True)
    assert "  * 2/2\t(ocf:pacemaker:Dummy):\tActive node1\n" in show(data, brief=True, inactive=True)


def test_bans_are_listed() -> None:
    ban = '<rsc_location id="ban" rsc="a" node="node2" score="-INFINITY"/><rsc_location id="like" rsc="a" node="node1" score="5"/>'
    out = show(two_nodes(primitive("a"), states=state(1) + state(2), constraints=ban), sections={"bans"})
    assert "Negative Location Constraints:\n  * ban\tprevents a from running on node2\n" in out


def test_nodes_in_every_state() -> None:
    standby = '<instance_attributes id="i"><nvpair id="i-s" name="standby" value="on"/></instance_attributes>'
    nodes = f'<node id="1" uname="node1">{standby}</node>'
    nodes += '<node id="2" uname="node2"/><node id="3" uname="node3"/>'
    out = show(two_nodes(primitive("a"), nodes=nodes, states=state(1) + state(2) + state(3, online=False)))
    assert "  * Node node1: standby\n  * Online: [ node2 ]\n  * OFFLINE: [ node3 ]\n" in out


def test_maintenance_is_announced() -> None:
    options = '<nvpair id="o-m" name="maintenance-mode" value="true"/>'
    out = show(two_nodes(primitive("a"), options=options, states=state(1) + state(2)))
    assert (
        "*** Resource management is DISABLED ***\n  The cluster will not attempt to start, stop or recover services\n"
        in out
    )


def test_filters_by_node_and_resource() -> None:
    data = two_nodes(
        primitive("a") + primitive("b"),
        states=state(1, lrm("1", ("a", history("a")))) + state(2, lrm("2", ("b", history("b")))),
    )
    out = show(data, only_node="node1")
    assert "Online: [ node1 ]" in out and "* b" not in out
    assert "* a" not in show(data, only_resource="b")


def test_html_is_escaped() -> None:
    page = html.render(build_status(parse_fragment(two_nodes(primitive("a"), states=state(1))), NOW), title="<x>")
    assert "<title>&lt;x&gt;</title>" in page and page.count("<ul>") == page.count("</ul>")


@pytest.mark.parametrize(
    ("value", "shown"),
    [(0, "0s"), (33, "33ms"), (10_000, "10s"), (15_001, "15.001s"), (90_000, "1m30s"), (3_600_000, "1h")],
)
def test_intervals_are_shown_in_their_units(value: int, shown: str) -> None:
    assert formatting.format_interval(value) == shown


def test_names_with_numbers_sort_as_numbers() -> None:
    assert sorted(["node10", "node9", "Node1", "a"], key=natural_sort_key) == ["a", "Node1", "node9", "node10"]


BUNDLE = """<bundle id="web"><docker image="img" replicas="2"/><network ip-range-start="10.0.0.5"/>
<primitive id="httpd" class="ocf" provider="heartbeat" type="apache"/></bundle>"""


def test_a_part_of_a_bundle_is_shown_by_itself() -> None:
    head = "Full List of Resources:\n  * Container bundle set: web [img]:\n"
    address = "      * web-ip-10.0.0.6\t(ocf:heartbeat:IPaddr2):\t Stopped\n"
    assert show(two_nodes(BUNDLE), inactive=True, only_resource="web-ip-10.0.0.6").endswith(
        f"{head}    * Replica[1]\n{address}"
    )
    assert (
        show(two_nodes(BUNDLE), inactive=True, only_resource="httpd").count(
            "* httpd\t(ocf:heartbeat:apache):\t Stopped"
        )
        == 2
    )
    assert show(two_nodes(BUNDLE), inactive=True, only_resource="web").count("    * web-") == 2
    root = etree.Element("crm_mon")
    xml.add_status_sections(
        root,
        build_status(
            parse_fragment(two_nodes(BUNDLE)), NOW, options=DisplayOptions(inactive=True, only_resource="web-docker-1")
        ),
    )
    assert [[part.get("id") for part in replica] for replica in root.iter("replica")] == [["web-docker-1"]]


def test_a_tag_stands_for_its_nodes_by_name_and_by_id() -> None:
    tags = "<tags><tag id='odd'><obj_ref id='1'/></tag></tags></configuration>"
    data = two_nodes(primitive("r1"), states=state(1, lrm("1", ("r1", history("r1")))) + state(2))
    data = data.replace(b"</configuration>", tags.encode())
    out = show(data, only_node="odd")
    assert "  * Online: [ node1 ]\n" in out and "Started node1\n" in out
    assert "Node List" not in show(data, only_node="nobody")
    # The node exists but has nothing to show.
    assert "Node List:\n" in show(data, only_node="node2", by_node=True, brief=True)


def test_mixed_feature_sets_are_reported() -> None:
    def version(number: int, text: str) -> str:
        pair = f'<nvpair id="v{number}" name="#feature-set" value="{text}"/>'
        attributes = f'<instance_attributes id="s{number}">{pair}</instance_attributes>'
        return state(number, f'<transient_attributes id="{number}">{attributes}</transient_attributes>')

    assert "- MIXED-VERSION partition with quorum\n" in show(
        two_nodes("", states=version(1, "3.16.1") + version(2, "3.19.0"))
    )
    assert "- partition with quorum\n" in show(two_nodes("", states=version(1, "3.16.1") + version(2, "3.16.1")))


def test_a_description_is_shown_by_node_or_when_asked_for() -> None:
    group = primitive("r1").replace("<primitive ", '<primitive description="the shop" ')
    group = f'<group id="g" description="all of it">{group}</group>'
    data = two_nodes(group, states=state(1, lrm("1", ("r1", history("r1")))) + state(2))
    assert "the shop" not in show(data)
    assert "* r1\t(ocf:pacemaker:Dummy):\t Started (the shop)\n" in show(data, by_node=True)
    out = show(data, show_descriptions=True)
    assert "* Resource Group: g (all of it):\n    * r1\t(ocf:pacemaker:Dummy):\t Started node1 (the shop)\n" in out
    root = etree.Element("crm_mon")
    xml.add_status_sections(
        root, build_status(parse_fragment(data), NOW, options=DisplayOptions(show_descriptions=True))
    )
    assert [element.get("description") for element in root.iterfind("resources//*[@managed]")] == [
        "all of it",
        "the shop",
    ]


def test_sections_are_chosen_from_left_to_right() -> None:
    sections = {"nodes"}
    apply_section_option(sections, "all", include=False, default=frozenset({"nodes"}))
    apply_section_option(sections, "dc,times", include=True, default=frozenset())
    apply_section_option(sections, "dc", include=False, default=frozenset())
    assert sections == {"times"}


def fence(number: int, state: str, target: str = "node2") -> protocol.FenceRecord:
    return protocol.FenceRecord(
        id=str(number),
        target=target,
        action="reboot",
        origin="node1",
        client="controller",
        executor="node1",
        device="fd",
        state=state,
        reason="no power" if state == "failed" else "",
        cause="lost",
        began_at=NOW,
        ended_at=0 if state == "pending" else NOW + number,
    )


def test_banners_are_at_the_top_and_fencing_at_the_end(tmp_path: Path) -> None:
    with FakeManager(str(tmp_path)) as manager:
        manager.banners = ("FENCING IS DISABLED", "no arbiter")
        manager.fences = (fence(1, "success"), fence(2, "failed"), fence(3, "pending"), fence(4, "success"))
        out = run(tmp_path, "-1V")
        assert out.startswith(
            "!! FENCING IS DISABLED\n!! no arbiter\n\nCluster Summary:\n  * Stack: corosync (Pacemaker is running)\n"
        )
        assert (
            f"Failed Fencing Actions:\n  * reboot of node2 by node1 for controller@node1 failed (no power) at "
            f"{formatting.format_iso_time(NOW + 2)}"
            " (a later attempt from node1 succeeded)\n" in out
        )
        assert "Pending Fencing Actions:\n  * reboot of node2 for controller@node1 pending\n" in out
        assert "Fencing History" not in out
        assert run(tmp_path, "-1", "-m").count("reboot of node2 by node1 for controller@node1 successful") == 1
        assert run(tmp_path, "-1", "-m", "3").count("successful") == 2
        document = run(tmp_path, "--output-as=xml", "-V")
        assert document.count("<fence_event ") == 4 and "<!-- FENCING IS DISABLED -->" in document
        facts = json.loads(run(tmp_path, "-1", "--output-as=json"))
        assert facts["banners"][0] == "FENCING IS DISABLED" and facts["cluster"]["quorate"] is True


def test_the_later_of_two_fencings_within_one_second_is_first(tmp_path: Path) -> None:
    with FakeManager(str(tmp_path)) as manager:
        manager.fences = (fence(0, "failed"), fence(0, "success"), fence(0, "failed", "node1"))
        shown = etree.fromstring(run(tmp_path, "-m", "3", "--output-as=xml").encode()).findall(".//fence_event")
    assert [(event.get("target"), event.get("status")) for event in shown] == [
        ("node1", "failed"),
        ("node2", "success"),
        ("node2", "failed"),
    ]


# The attributes of `node` in Pacemaker's nodes-2.24.rng to nodes-2.41.rng.
NODE_ATTRIBUTES = {
    "name",
    "id",
    "online",
    "standby",
    "standby_onfail",
    "maintenance",
    "pending",
    "unclean",
    "health",
    "feature_set",
    "shutdown",
    "expected_up",
    "is_dc",
    "resources_running",
    "type",
    "container_id",
    "id_as_resource",
}


def test_nodes_have_only_the_attributes_of_pacemakers_schema(tmp_path: Path) -> None:
    with FakeManager(str(tmp_path)):
        nodes = etree.fromstring(run(tmp_path, "--output-as=xml", "--show-detail").encode()).findall("nodes/node")
    assert len(nodes) == 2
    others = {str(name) for node in nodes for name in node.attrib} - NODE_ATTRIBUTES
    assert not others, (
        "pcs would refuse the whole document: put them into the JSON (src/quorate/tools/monitor/json.py) instead"
    )


def test_a_fencing_for_a_failed_resource_names_it_for_a_day(tmp_path: Path) -> None:
    cause = "db could not be stopped there (exit code 1; umount: /data: target is busy)"
    began = int(time.time()) - 600
    off, waits = (
        msgspec.structs.replace(fence(number, state), cause=cause, began_at=began, ended_at=ended)
        for number, state, ended in ((1, "success", began + 5), (2, "pending", 0))
    )
    with FakeManager(str(tmp_path)) as manager:
        manager.fences = (off, waits, fence(3, "failed"))
        out = run(tmp_path, "-1V")
        assert "Fencing History" not in run(tmp_path, "-1")
        assert cause not in run(tmp_path, "-1", "-m") + run(tmp_path, "-1R", "-m")
        assert (
            f"Fencing History:\n  * reboot of node2 by node1 for controller@node1 successful at "
            f"{formatting.format_iso_time(began + 5)}: {cause}\n" in out
        )
        assert (
            f"  * reboot of node2 for controller@node1 pending: {cause}\n" in out
            and "(no power)" in out
            and "lost" not in out
        )
        assert f"completed='{formatting.format_iso_time(began + 5)}', cause='{cause}'" in run(
            tmp_path, "-1V", "--show-detail"
        )
        events = etree.fromstring(run(tmp_path, "--output-as=xml").encode()).iter("fence_event")
        assert sorted((event.get("status"), event.get("exit-reason")) for event in events) == [
            ("failed", "no power"),
            ("pending", cause),
            ("success", cause),
        ]
        manager.fences = (msgspec.structs.replace(off, ended_at=began - 25 * 3600),)
        assert "Fencing History" not in run(tmp_path, "-1V") and cause in run(tmp_path, "-1V", "-m")


def test_without_a_cluster_every_form_says_so(tmp_path: Path) -> None:
    for args, where in ((["-1"], "err"), (["--output-as=xml"], "out"), (["-s"], "out")):
        call, out, err = capturing_invocation("crm_mon", *args, environ={"QUORATE_RUN": str(tmp_path)})
        assert pacemaker_commands.execute(call) == 102
        assert has_message((out if where == "out" else err).getvalue(), "reasons.not-running")


def offline(path: Path, data: bytes, *args: str) -> str:
    path.write_bytes(data)
    call, out, _ = capturing_invocation("crm_mon", *args, environ={"CIB_file": str(path), "TZ": "UTC"})
    assert pacemaker_commands.execute(call) == 0
    return out.getvalue()


def test_a_ticket_that_is_lost_shows_on_its_resources(tmp_path: Path) -> None:
    dummy = '<primitive id="r1" class="ocf" provider="pacemaker" type="Dummy"/>'
    ticket = '<rsc_ticket id="t" rsc="r1" ticket="T" loss-policy="freeze"/>'
    states = state(1, lrm("1", ("r1", history("r1")))) + state(2)
    shown = offline(tmp_path / "cib.xml", two_nodes(dummy, states=states, constraints=ticket), "--output-as=xml")
    assert (
        'blocked="true" maintenance="false" managed="false"' in shown
        and '<resources_configured number="1" disabled="0" blocked="0"/>' in shown
    )


def test_a_group_in_a_clone_is_shown_whole_when_it_is_asked_for(tmp_path: Path) -> None:
    members = "".join(f'<primitive id="{id}" class="ocf" provider="pacemaker" type="Dummy"/>' for id in ("m1", "m2"))
    document = two_nodes(f'<clone id="c"><group id="g">{members}</group></clone>', states=state(1) + state(2))
    for name in ("g", "m1", "c"):
        shown = offline(tmp_path / "cib.xml", document, "--output-as=xml", f"--resource={name}")
        assert shown.count('<resource id="m2"') == 2, name


def test_times_and_results_only_where_they_are_wanted(tmp_path: Path) -> None:
    dummy = '<primitive id="r1" class="ocf" provider="pacemaker" type="Dummy"/>'
    document = two_nodes(dummy, states=state(1, lrm("1", ("r1", history("r1")))) + state(2))
    assert "* (5) start\n" in offline(tmp_path / "cib.xml", document, "-1", "-o")
    assert "rc=0 (ok)" in offline(tmp_path / "cib.xml", document, "-1", "-o", "-t")
    assert "Last updated" not in offline(tmp_path / "cib.xml", document, "-1", "-Q")
    assert "STONITH" not in offline(tmp_path / "cib.xml", document, "-1", "--exclude=all", "--include=summary")


def test_failures_of_an_offline_node_are_not_listed(tmp_path: Path) -> None:
    dummy = '<primitive id="r1" class="ocf" provider="pacemaker" type="Dummy"/>'
    failed = lrm("1", ("r1", history("r1", "monitor", rc=1, interval=10_000)))
    for online in (True, False):
        document = two_nodes(dummy, states=state(1, failed, online=online) + state(2))
        assert ("Failed Resource Actions" in offline(tmp_path / "cib.xml", document, "-1")) is online


@pytest.mark.parametrize("words", [("--web-cgi",), ("--output-as=html", "--html-cgi")])
def test_a_page_for_a_web_server_is_made_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, words: tuple[str, ...]
) -> None:
    monkeypatch.setattr(crm_mon, "_refresh_forever", lambda *_: pytest.fail("it would never end"))
    with FakeManager(str(tmp_path)):
        call, out, _ = capturing_invocation("crm_mon", *words, environ={"QUORATE_RUN": str(tmp_path)})
        call.interactive = True
        assert pacemaker_commands.execute(call) == 0 and out.getvalue().startswith("Content-Type: text/html")


def test_a_file_is_shown_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(crm_mon, "_refresh_forever", lambda *_: pytest.fail("it would never end"))
    (tmp_path / "cib.xml").write_bytes(two_nodes(primitive("a")))
    call, out, _ = capturing_invocation("crm_mon", environ={"CIB_file": str(tmp_path / "cib.xml")})
    call.interactive = True
    assert pacemaker_commands.execute(call) == 0 and "Node List" in out.getvalue()


@pytest.mark.parametrize("option", ["-r", "-R", "--output-as=text", "--output-as=xml", "--as-xml"])
def test_a_search_in_a_pipe_finds_no_word_of_a_banner(tmp_path: Path, option: str) -> None:
    with FakeManager(str(tmp_path)) as manager:
        manager.banners = ("webshop FAILED on node9", "node9 is OFFLINE")
        out = run(tmp_path, "-1", option)
        assert "webshop" not in out and "node9" not in out and out.count("`crm_mon -1V`") == 1
        for arguments in ((option, "--verbose"), ("--output-as=html",), ("--output-as=json",)):
            assert "webshop FAILED on node9" in run(tmp_path, "-1", *arguments)


def test_a_cancelled_fencing_is_only_in_the_history(tmp_path: Path) -> None:
    with FakeManager(str(tmp_path)) as manager:
        manager.cancelled_fences = (msgspec.structs.replace(fence(1, "cancelled"), reason="it is back"),)
        assert "Fencing" not in run(tmp_path, "-1V") and "fence_event" not in run(tmp_path, "--output-as=xml")
        assert "for controller@node1 cancelled (it is back) at" in run(tmp_path, "-1", "-m")
        assert "reboot of node2 cancelled: " in run(tmp_path, "-1R", "-m")
        assert "Cancelled" not in run(tmp_path, "-1", "-m", "--node", "node1")
        (event,) = json.loads(run(tmp_path, "--output-as=json"))["cancelled_fencings"]
        assert (event["target"], event["reason"]) == ("node2", "it is back")
        call, out, _ = capturing_invocation(
            "stonith_admin", "--history", "node2", "--verbose", environ={"QUORATE_RUN": str(tmp_path)}
        )
        assert pacemaker_commands.execute(call) == 0 and "reboot of node2 cancelled: " in out.getvalue()
        call, out, _ = capturing_invocation("crm", "history", "events", environ={"QUORATE_RUN": str(tmp_path)})
        assert pacemaker_commands.execute(call) == 0 and "cancelled (it is back)" in out.getvalue()


def test_the_console_lists_a_cancelled_fencing_in_its_place() -> None:
    failed, cancelled, successful = (
        msgspec.structs.replace(fence(number, state), began_at=NOW + number)
        for number, state in enumerate(("failed", "cancelled", "success"))
    )
    reply = protocol.StatusReply(serial=1, fences=(failed, successful), cancelled_fences=(cancelled,))
    assert [entry.state for entry in fencing_history(reply)] == ["success", "cancelled", "failed"]


@pytest.mark.parametrize("command", ["crm_mon -1", "crm status"])
@pytest.mark.parametrize(("is_terminal", "program"), [(True, "quorate"), (False, "Pacemaker")])
def test_only_scripts_are_told_that_pacemaker_runs(
    tmp_path: Path, command: str, is_terminal: bool, program: str
) -> None:
    call, out, _ = capturing_invocation(*command.split(), environ={"QUORATE_RUN": str(tmp_path)})
    call.out_is_tty = is_terminal
    with FakeManager(str(tmp_path)):
        assert pacemaker_commands.execute(call) == 0
    assert f"Stack: corosync ({program} is running)" in out.getvalue()
