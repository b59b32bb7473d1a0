"""Tests of the shell's `configure` level on a CIB file."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.tools.pacemaker_commands import execute
from tests.messages import has_message

from .shells import CIB, Shell


def test_a_line_becomes_an_object(shell: Shell) -> None:
    done = shell.run("configure", "primitive", "vip", "IPaddr2", "ip=10.0.0.5", "op", "monitor", "interval=10s")
    assert (done.code, done.err) == (0, "")
    vip = done.find("resources/primitive[@id='vip']")
    assert vip.get("provider") == "heartbeat"
    assert vip.find("instance_attributes/nvpair[@name='ip'][@value='10.0.0.5']") is not None
    assert done.text.count('epoch="6"') == 1


def test_changes_are_committed_in_one_piece_or_not_at_all(shell: Shell) -> None:
    done = shell.configure("primitive x Dummy", "primitive y Dummy params nosuch=1", "commit", "refresh")
    assert done.code == 1
    assert "parameter 'nosuch' is not known" in done.err
    assert done.text == CIB


def test_a_forced_commit_goes_through(shell: Shell) -> None:
    done = shell.configure("primitive y Dummy params nosuch=1", "commit force")
    assert done.code == 0
    assert done.find("resources/primitive[@id='y']") is not None


def test_the_end_of_the_input_commits(shell: Shell) -> None:
    assert shell.configure("primitive x Dummy").find("resources/primitive[@id='x']") is not None


def test_a_failed_line_is_named_and_the_others_go_on(shell: Shell) -> None:
    done = shell.configure("primitive x Dummy", "bogus", "primitive y Dummy")
    assert done.code == 1
    assert "ERROR: line 2: configure.bogus: there is no such command" in done.err
    assert done.find("resources/primitive[@id='y']") is not None


def test_a_commit_that_conflicts_with_a_concurrent_one_is_refused(shell: Shell) -> None:
    from quorate.tools.invocation import capturing_invocation
    from quorate.tools.shell.navigator import Navigator
    from quorate.tools.shell.session import Session

    call, _, err = capturing_invocation("crm", environ=shell.environ)
    session = Session(call, execute=execute)
    session.options.interactive = True
    navigator = Navigator(session)
    navigator.run_line("configure")
    assert navigator.run_line("location mine a 5: node2") == 0
    assert shell.run("configure", "location", "theirs", "a", "7:", "node2").code == 0
    session.reopen()
    assert navigator.run_line("commit") == 1
    assert "changed by somebody else" in err.getvalue()
    assert navigator.run_line("commit force") == 0
    done = shell.run("configure", "show", "mine", "theirs")
    assert done.code == 0 and "mine" in done.out and "theirs" in done.out


@pytest.mark.parametrize(
    ("line", "complaint"),
    [
        ("primitive a Dummy", "there is a primitive with the id a already"),
        ("primitive x NoSuch", "there is no such agent"),
        ("primitive x IPaddr2", "the required parameter 'ip' is missing"),
        ("primitive x Dummy params fak=1", "did you mean fake?"),
        ("primitive x Dummy params id=p.x", "did you mean '$id=p.x'?"),
        ("primitive 1x Dummy", "cannot be an id"),
        ("group h a nosuch", "there is no resource nosuch"),
        ("group h a m1", "m1 is in the group g already"),
        ("clone c nosuch", "there is no resource nosuch"),
        ("location l nosuch 1: node1", "refers to nothing"),
        ("location l /b[/ 1: node1", "not a regular expression"),
        ("property is-managed-default=false", "no longer a cluster option"),
        ("property no-quorum-policy=frob", "no-quorum-policy"),
        ("primitive x Dummy meta target-role=Promoted", "promotable clone only"),
        ("primitive x Dummy meta target-role=frob", "is not a valid value for target-role"),
        ("rsc_defaults target-role=frob", "is not a valid value for target-role"),
        ("delete nosuch", "there is no object nosuch"),
        ("delete a nosuch", "there is no object nosuch"),
        ("rename a b", "in use already"),
        ("modgroup g add nosuch", "there is no resource nosuch"),
        ("modgroup g remove a", "whose members are m1, m2"),
        ("set a.nosuch 1", "has no attribute nosuch"),
        ("propertry x=1", "did you mean property?"),
        ("load update /nonexistent", "cannot read"),
        ("load frob x", "not a load method"),
        ("acl_target u nosuch", "refers to nothing"),
        ("schema pacemaker-99", "there is no schema"),
        ("monitor g 10s", "is a group"),
    ],
)
def test_bad_input_changes_nothing(shell: Shell, line: str, complaint: str) -> None:
    done = shell.run("configure", *line.split())
    assert done.code == 1
    assert complaint in done.err
    assert done.text == CIB


@pytest.mark.parametrize(
    ("limits", "complaint"),
    [
        ("date gt 24.12.2026", "'24.12.2026' is not a date; write 2026-12-24"),
        ("date lt 12/24/2026", "write 2026-12-24"),
        ("date lt 01/02/2026", "write YYYY-MM-DD"),  # ambiguous: 1 February or 2 January
        ("date spec hours=9-late", "'9-late' is not a range"),
    ],
)
def test_a_rule_that_cannot_be_read_is_refused_where_it_is_typed(shell: Shell, limits: str, complaint: str) -> None:
    done = shell.configure(f"location holiday a rule -inf: {limits}")
    assert done.code == 1 and complaint in done.err and "holiday" not in done.text
    assert shell.configure("location holiday a rule -inf: date gt 2026-12-24 and date lt 2026-12-26").code == 0


def test_a_node_is_identified_by_its_name(shell: Shell) -> None:
    """A saved configuration has the node IDs of the cluster that it was saved from."""
    done = shell.configure("node 1: node2 attributes standby=on")
    assert (
        done.code == 1 and "the node node2 has the id 2 here, and 1 is node1" in done.err and "standby" not in done.text
    )
    done = shell.configure("node 2: elsewhere attributes rack=7", "node 77: NODE1 attributes rack=8")
    assert done.code == 0 and "there is no node elsewhere: 2 is node2" in done.out + done.err
    racks = {
        node.get("uname"): node.xpath("string(.//nvpair[@name='rack']/@value)")
        for node in done.configuration.iterfind("nodes/node")
    }
    assert racks == {"node1": "8", "node2": "7"}


def test_a_new_group_takes_its_members_constraints(shell: Shell) -> None:
    done = shell.run("configure", "group", "h", "a")
    assert done.find("constraints/rsc_location").get("rsc") == "h"
    assert "modified location:home from a to h" in done.out


def test_a_dissolved_group_passes_its_constraints_on(shell: Shell) -> None:
    done = shell.run("configure", "delete", "g")
    assert done.find("constraints/rsc_colocation").get("with-rsc") == "m1"
    assert done.find("resources/primitive[@id='m2']") is not None


def test_deleting_takes_along_what_depends_on_it(shell: Shell) -> None:
    done = shell.run("configure", "delete", "m1", "m2", "a")
    assert done.code == 0
    assert len(done.find("constraints")) == 0
    assert [e.get("id") for e in done.find("resources")] == ["b"]


def test_renaming_goes_everywhere(shell: Shell) -> None:
    done = shell.configure("tag t a", "rename a z")
    assert done.find("constraints/rsc_location").get("rsc") == "z"
    assert done.find("tags/tag/obj_ref").get("id") == "z"


def test_the_old_name_of_what_was_renamed_is_free_again(shell: Shell) -> None:
    """This includes all IDs derived from it: those of its children, and the constraint that a move leaves."""
    assert shell.run("resource", "meta", "a", "set", "priority", "3").code == 0
    assert shell.run("resource", "move", "a", "node2").code == 0
    assert shell.configure("rename a z", "primitive a Dummy").code == 0
    assert shell.run("resource", "meta", "a", "set", "priority", "5").code == 0
    done = shell.run("resource", "move", "a", "node1")
    for name, priority, node in (("z", "3", "node2"), ("a", "5", "node1")):
        assert done.find(f"resources/primitive[@id='{name}']/meta_attributes/nvpair").get("value") == priority
        assert done.find(f"constraints/rsc_location[@id='cli-prefer-{name}'][@rsc='{name}']").get("node") == node


def test_an_old_option_is_blamed_at_its_own_line(shell: Shell) -> None:
    lines = ("property default-resource-stickiness=1", "primitive x Dummy", "property maintenance-mode=true")
    assert "line 1: default-resource-stickiness is no longer a cluster option" in shell.configure(*lines).err
    (shell.directory / "f").write_text("\n\n".join(lines))
    assert (
        "line 1: default-resource-stickiness is no longer a cluster option"
        in shell.run("configure", "load", "update", "f").err
    )


def test_sets_of_other_programs_are_left_alone(shell: Shell) -> None:
    done = shell.configure("property SAPHanaSR: hana_ha1_site_lss=4")
    assert (done.code, done.out, done.err) == (0, "", "")
    assert "unknown attribute 'maintenence-mode'" in shell.configure("property maintenence-mode=true").out
    assert (
        "unknown attribute 'frob'"
        in shell.configure("property night: rule date spec hours=1 frob=1 maintenance-mode=true").out
    )


def test_show_hides_other_sensitive_values_too(shell: Shell) -> None:
    shell.configure("primitive x IPaddr2 ip=10.0.0.5 nic=eth0 op monitor interval=10s api_token=secret password=secret")
    for words in (("obscure:ip*",), ("xml", "obscure:ip*"), ()):
        shown = shell.run("configure", "show", *words, "x").out
        assert "eth0" in shown and "secret" not in shown and ("10.0.0.5" in shown) == (not words)


@pytest.mark.parametrize("form", [(), ("xml",)])
def test_values_hidden_by_show_are_restored_on_load(shell: Shell, tmp_path: Path, form: tuple[str, ...]) -> None:
    shell.configure(
        "primitive x IPaddr2 ip=10.0.0.5 nic=eth0 op monitor interval=10s key_file=/etc/x.key",
        "alert duty /bin/true attributes password=secret to r attributes token=abc",
        "alert other /bin/true attributes password=another",
    )
    file = tmp_path / "shown"
    file.write_text(shell.run("configure", "show", *form, "obscure:ip").out)
    assert file.read_text().count("******") == 4 and "/etc/x.key" in file.read_text()
    for method in ("update", "push", "replace"):
        done = shell.run("configure", "load", *form, method, str(file))
        assert done.code == 0, done.err
        values = [pair.get("value") for pair in done.find(".").iter("nvpair")]
        assert {"10.0.0.5", "/etc/x.key", "secret", "abc", "another"} <= {*values} and "******" not in values


@pytest.mark.parametrize("options", [(), ("-F",)])
def test_a_masked_value_from_another_cluster_is_refused(shell: Shell, options: tuple[str, ...]) -> None:
    done = shell.run(*options, "configure", "alert", "duty", "/bin/true", "attributes", "password=******")
    assert done.code != 0 and "give the real value" in done.err and "******" not in shell.path.read_text()


@pytest.mark.parametrize("method", ["update", "push", "replace"])
def test_a_saved_file_does_not_set_back_the_state_of_agents(shell: Shell, tmp_path: Path, method: str) -> None:
    shell.configure("primitive db Dummy", "property mysql_replication: db_REPL_INFO=former")
    file = tmp_path / "saved"
    file.write_text(shell.run("configure", "show").out)
    shell.configure("property mysql_replication: db_REPL_INFO=present")
    done = shell.run("configure", "load", method, str(file))
    assert done.code == 0 and "db_REPL_INFO would change" in done.out + done.err
    assert 'value="present"' in shell.path.read_text()
    shell.run("-F", "configure", "load", method, str(file))
    assert 'value="former"' in shell.path.read_text()


def test_an_alert_cannot_choose_code_by_a_variable(shell: Shell) -> None:
    done = shell.configure(
        "alert duty /bin/true attributes LD_PRELOAD=/tmp/x smtp_host=m to r attributes PYTHONPATH=/tmp"
    )
    assert (
        "LD_PRELOAD is not given to the agent" in done.out and "PYTHONPATH" in done.out and "smtp_host" not in done.out
    )


def test_modgroup_adds_and_removes_members(shell: Shell) -> None:
    done = shell.configure("modgroup g add a before m2", "modgroup g remove m1")
    assert [e.get("id") for e in done.find("resources/group")] == ["a", "m2"]


def test_show_by_kind_pattern_and_reference(shell: Shell) -> None:
    assert shell.run("configure", "show", "type:group").out == "group g m1 m2\n"
    assert shell.run("configure", "show", "m*").out == "primitive m1 Dummy\nprimitive m2 Dummy\n"
    assert "location home" in shell.run("configure", "show", "related:a").out
    assert shell.configure("tag t a b", "show type:primitive and tag:t").out == "primitive a Dummy\nprimitive b Dummy\n"
    assert shell.run("configure", "show", "changed").out == ""
    assert shell.run("configure", "show", "xml", "a").out.startswith('<?xml version="1.0" ?>\n<cib ')


def test_a_saved_configuration_can_be_loaded(shell: Shell) -> None:
    before = shell.run("configure", "show").out
    assert shell.run("configure", "save", "copy.crm").code == 0
    assert shell.run("configure", "erase").find("resources") is not None
    assert shell.run("configure", "load", "replace", "copy.crm").code == 0
    assert shell.run("configure", "show").out == before


def test_lines_of_a_file_may_be_in_any_order(shell: Shell) -> None:
    (shell.directory / "f").write_text(
        "location l h 1: node1\ngroup h x y\nprimitive y Dummy\n# why\nprimitive x Dummy\n"
    )
    done = shell.run("configure", "load", "update", "f")
    assert done.code == 0
    assert [e.get("id") for e in done.find("resources/group[@id='h']") if isinstance(e.tag, str)] == ["x", "y"]
    assert "# why\nprimitive x Dummy" in shell.run("configure", "show", "x").out


def test_a_file_with_a_bad_line_changes_nothing(shell: Shell) -> None:
    (shell.directory / "f").write_text("primitive x Dummy\n\nlocation l nosuch 1: node1\n")
    done = shell.run("configure", "load", "update", "f")
    assert done.code == 1
    assert "line 3: l: there is no resource nosuch" in done.err
    assert done.text == CIB


def test_push_takes_out_what_is_not_in_the_file(shell: Shell) -> None:
    (shell.directory / "f").write_text("primitive b Dummy\nproperty stonith-enabled=false\n")
    done = shell.run("configure", "load", "push", "f")
    assert [e.get("id") for e in done.find("resources")] == ["b"]
    assert len(done.find("constraints")) == 0


def test_load_xml_adds_the_objects_of_a_file(shell: Shell) -> None:
    primitive = '<primitive id="x" class="ocf" provider="heartbeat" type="Dummy"/>'
    (shell.directory / "f").write_text(f"<cib><configuration><resources>{primitive}</resources></configuration></cib>")
    assert shell.run("configure", "load", "xml", "update", "f").find("resources/primitive[@id='x']") is not None


def test_filter_changes_objects(shell: Shell) -> None:
    assert (
        shell.run("configure", "filter", "sed s/100:/200:/", "home").find("constraints/rsc_location").get("score")
        == "200"
    )
    failed = shell.run("configure", "filter", "false", "home")
    assert failed.code == 1 and 'score="200"' in failed.text


def test_set_changes_a_value_and_monitor_adds_an_operation(shell: Shell) -> None:
    done = shell.configure("primitive x Dummy fake=1", "set x.fake 2", "monitor x 20s:30s", "set x.monitor.timeout 40s")
    x = done.find("resources/primitive[@id='x']")
    assert x.find("instance_attributes/nvpair[@value='2']") is not None
    op = x.find("operations/op")
    assert op is not None and (op.get("interval"), op.get("timeout")) == ("20s", "40s")


def test_a_time_out_is_set_where_nobody_has_written_the_operation(shell: Shell) -> None:
    done = shell.configure("primitive x Dummy", "set x.stop.timeout 90s")
    op = done.find("resources/primitive[@id='x']/operations/op[@name='stop']")
    assert (op.get("interval"), op.get("timeout")) == ("0", "90s")
    # The monitor's interval is unknown.
    assert shell.configure("primitive x Dummy", "set x.monitor.timeout 90s").code != 0


def test_diff_shows_the_pending_change_and_verify_accepts_it(shell: Shell) -> None:
    done = shell.configure("location l b 5: node1", "diff", "verify")
    assert "+location l b 5: node1" in done.out
    assert done.code == 0


def test_default_timeouts_are_the_agents(shell: Shell) -> None:
    done = shell.run("configure", "default-timeouts", "a")
    assert [(o.get("name"), o.get("timeout")) for o in done.find("resources/primitive[@id='a']/operations")] == [
        ("start", "20s"),
        ("stop", "20s"),
    ]


def test_timeouts_below_the_advice_of_the_agent_give_a_warning(shell: Shell) -> None:
    done = shell.run("configure", "primitive", "x", "Dummy", "op", "start", "timeout=5s")
    assert done.code == 0
    assert "WARNING: x: start has a timeout of only 5s; the agent recommends 20s" in done.out


def test_assist_makes_a_template_and_a_weak_bond(shell: Shell) -> None:
    done = shell.configure("assist template a b")
    assert done.find("resources/primitive[@id='a']").get("template") == "template-dummy-1"
    bond = shell.configure("assist weak-bond a b")
    assert len(bond.find("constraints/rsc_colocation[@id='place-constraint-1']")) == 2


def test_a_template_is_checked_like_any_other_change(shell: Shell) -> None:
    done = shell.run("configure", "template", "apply", "virtual-ip", "id=v", "ip=10.0.0.9", "netmask=24")
    assert done.code == 1  # refused like any other change, because the test's agent has no cidr_netmask
    assert "cidr_netmask" in done.err and done.text == CIB
    assert "needs ip=" in shell.run("configure", "template", "apply", "virtual-ip", "id=v", "netmask=24").err


def test_a_shadow_configuration_is_made_committed_and_deleted(shell: Shell) -> None:
    done = shell.run(stdin="cib new trial\nconfigure location l b 5: node1\ncib diff\ncib commit trial\ncib use\n")
    assert done.code == 0, done.err
    assert done.find("constraints/rsc_location[@id='l']") is not None
    assert shell.run("cib", "list").out == "trial\n"
    assert shell.run("cib", "delete", "trial").code == 0
    assert shell.run("cib", "use", "trial").code == 1


def test_get_property_gives_the_value_or_the_default(shell: Shell) -> None:
    assert shell.run("configure", "get-property", "stonith-enabled").out == "false\n"
    assert shell.run("configure", "get-property", "no-quorum-policy").out == "stop\n"
    assert shell.run("configure", "get-property", "-t", "maintenance-mode").out == "false\n"
    assert shell.run("configure", "get-property", "no-quorum-polic").code == 1


def test_a_missing_fence_device_stops_a_commit(tmp_path: Path) -> None:
    shell = Shell(tmp_path, CIB.replace('value="false"', 'value="true"'))
    done = shell.run("configure", "location", "l", "b", "5:", "node1")
    assert done.code == 1
    assert "there is no fence device" in done.err


def test_a_remote_node_and_its_resource_share_a_name(shell: Shell) -> None:
    done = shell.configure("node a attributes rack=x", "location l a 5: node1")
    assert done.code == 0, done.err
    assert done.find("nodes/node[@uname='a']").get("id") == "a"
    (shell.directory / "f").write_text("node a attributes rack=y\nprimitive a Dummy fake=1\n")
    done = shell.run("configure", "load", "update", "f")
    assert done.code == 0, done.err
    assert done.find("nodes/node[@uname='a']/instance_attributes/nvpair").get("value") == "y"
    assert done.find("resources/primitive[@id='a']/instance_attributes/nvpair").get("value") == "1"


def test_defaults_that_only_xml_can_say_stay_in_their_section(shell: Shell) -> None:
    text = "xml <op_defaults><meta_attributes id='x' score='10'><nvpair id='y' name='timeout' value='5s'/></meta_attributes></op_defaults>"
    done = shell.configure(text, "show x")
    assert done.code == 0, done.err
    assert done.find("op_defaults/meta_attributes").get("score") == "10"
    assert done.out.startswith("xml <op_defaults>")


def test_a_comment_of_several_lines_stays_a_comment(tmp_path: Path) -> None:
    inside = 'type="Dummy"><!-- one\n  two --></primitive>'
    shell = Shell(tmp_path, CIB.replace('type="Dummy"/>', inside, 1))
    assert shell.run("configure", "show", "a").out == "# one\n# two\nprimitive a Dummy\n"


def test_adjacent_sets_are_kept_separate(shell: Shell) -> None:
    line = "colocation c inf: ( a b sequential=true ) m1 m2"
    done = shell.configure(line, "show c")
    assert line in done.out.splitlines()
    assert len(done.find("constraints/rsc_colocation[@id='c']")) == 2


def test_the_line_to_blame_is_named_at_the_commit(shell: Shell) -> None:
    done = shell.configure(
        "primitive x Dummy", "primitive y Dummy nosuch=1", "location l nosuch 1: node1", "commit", "refresh"
    )
    assert "ERROR: line 2: y: parameter 'nosuch' is not known" in done.err
    assert "ERROR: line 3: " in done.err and has_message(done.err, "configuration.reference")
    (shell.directory / "f").write_text("\n\nprimitive z Dummy nosuch=1\n")
    assert "ERROR: line 3: z: parameter" in shell.run("configure", "load", "update", "f").err


@pytest.mark.parametrize(
    ("line", "gone", "left"),
    [
        ("colocation c inf: a b m1", "a", "colocation c inf: m1 b"),
        ("colocation c inf: ( a b ) g", "a", "colocation c inf: b g"),
        ("colocation c inf: ( a b g )", "a", "colocation c inf: ( b g )"),
        ("colocation c inf: a:Started b:Promoted g", "a", "colocation c inf: b:Promoted g"),
        ("order c Mandatory: a:promote b:start g", "a", "order c Mandatory: b:start g"),
        ("order c Mandatory: [ a b ] g", "a", "order c Mandatory: [ b sequential=true ] g"),
        ("colocation c inf: ( a b )", "a", ""),
        ("location c { a b } inf: node1", "a", "location c { b } inf: node1"),
        ("order c Mandatory: a b g", "g", "order c Mandatory: a b m1"),
    ],
)
def test_resource_sets_are_updated_after_a_deletion(shell: Shell, line: str, gone: str, left: str) -> None:
    done = shell.configure(line, f"delete {gone}", "show type:colocation type:order type:location")
    assert [shown_line for shown_line in done.out.splitlines() if shown_line.split()[1:2] == ["c"]] == (
        [left] if left else []
    )


def test_members_of_a_new_group_are_named_once(shell: Shell) -> None:
    done = shell.configure(
        "colocation c inf: ( a b ) g", "order o a b", "group h a m", "group h a b", "show c", "show o"
    )
    assert "colocation c inf: h g" in done.out
    assert done.find("constraints/rsc_order[@id='o']").get("then") == "b"


def test_a_clone_goes_with_its_group(shell: Shell) -> None:
    done = shell.configure("clone k g", "location l k 5: node1", "delete g")
    assert done.find("constraints/rsc_location[@id='l']").get("rsc") == "m1"
    assert done.configuration.find("resources/clone") is None


def test_an_invalid_time_is_reported(shell: Shell) -> None:
    done = shell.run("configure", "primitive", "x", "Dummy", "op", "monitor", "interval=banana")
    assert done.code == 0 and "interval=banana of monitor is not a valid time" in done.out


def test_operation_keywords_are_not_attributes(shell: Shell) -> None:
    done = shell.run("configure", "primitive", "x", "Dummy", "meta", "priority=1", "op_params", "depth=1")
    assert done.code == 1 and "op_params" in done.err and done.text == CIB


def test_set_on_a_group_reaches_what_it_holds(shell: Shell) -> None:
    shell.configure("primitive vip IPaddr2 ip=10.0.0.5", "group front vip")
    done = shell.run("configure", "set", "front.ip", "10.0.0.6")
    assert done.code == 0
    assert done.find("resources/group/primitive/instance_attributes/nvpair[@name='ip'][@value='10.0.0.6']") is not None


def test_the_first_files_of_a_node_are_made_in_the_shell(shell: Shell, tmp_path: Path) -> None:
    target = tmp_path / "quorate.toml"
    done = shell.run(
        "cluster",
        "init",
        "--cluster",
        "web",
        "--node",
        "a=10.0.0.1",
        "--node",
        "b=10.0.0.2",
        "--this",
        "a",
        "--config",
        str(target),
    )
    assert done.code == 0, done.err
    assert 'cluster = "web"' in target.read_text() and "quorate keygen" in done.out
    assert "quorate invite" in done.out and shell.run("cluster", "init").code == 1


def test_the_shell_invites_and_joins(shell: Shell, tmp_path: Path) -> None:
    for words in ((), ("node1",), ("-c", "node1")):
        done = shell.run("cluster", "join", *words)
        assert done.code == 1 and "`crm cluster invite`" in done.err
    done = shell.run("cluster", "join", "127.0.0.1", "hello")
    assert done.code == 1 and has_message(done.err, "enrolment.no-letter")
    done = shell.run("cluster", "invite", "--config", str(tmp_path / "none.toml"))
    assert done.code == 1 and "there is no such file" in done.err


def test_only_ocf_agents_are_promoted(shell: Shell) -> None:
    done = shell.configure("primitive fence stonith:fence_dummy", "ms m fence")
    assert done.code == 1 and has_message(done.err, "warnings.clone-promotable") and done.text == CIB


def test_only_yes_and_no_are_answers(shell: Shell) -> None:
    from quorate.tools.invocation import capturing_invocation
    from quorate.tools.shell.session import Session

    session = Session(capturing_invocation("crm", environ=shell.environ)[0])
    for answers, expected in ((["cib diff", "y"], True), (["x", "no"], False), ([""], False)):
        given = iter(answers)
        session.ask = lambda _question, given=given: next(given)
        assert session.confirm("commit them") is expected and next(given, None) is None


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-8"])
def test_scripts_as_editors_save_them(shell: Shell, encoding: str) -> None:
    lines = '# Köln\r\nprimitive x Dummy \\\r\n  params fake="ä b" \\\r\n  op monitor interval=10s\r\n'
    (shell.directory / "f").write_bytes(lines.encode(encoding))
    done = shell.run("configure", "load", "update", "f")
    assert (done.code, done.err) == (0, "")
    assert done.find("resources/primitive[@id='x']/instance_attributes/nvpair").get("value") == "ä b"
    (shell.directory / "f").write_bytes(("configure\r\n" + lines.replace(" x ", " y ")).encode(encoding))
    done = shell.run("-f", "f")
    assert (done.code, done.err) == (0, "") and done.find("resources/primitive[@id='y']") is not None


def test_xml_as_editors_save_it(shell: Shell) -> None:
    text = '<?xml version="1.0" encoding="UTF-16"?><configuration><tags><tag id="t"><obj_ref id="a"/></tag></tags></configuration>'
    (shell.directory / "f").write_bytes(text.encode("utf-16"))
    assert shell.run("configure", "load", "xml", "update", "f").find("tags/tag[@id='t']") is not None


def test_undecodable_input_is_refused_with_the_cause(shell: Shell) -> None:
    for data, cause in (
        (
            "primitive x Dummy\n".encode("utf-16-le"),
            "f: is UTF-32, or UTF-16 without a byte order mark; save the file as UTF-8",
        ),
        ("primitive x Dummy fake=ö\n".encode("latin-1"), "line 1: primitive: a character is not UTF-8"),
    ):
        (shell.directory / "f").write_bytes(data)
        done = shell.run("configure", "load", "update", "f")
        assert done.code == 1 and cause in done.err and done.text == CIB


@pytest.mark.parametrize(
    ("comment", "shown", "warning"),
    [
        ("# Köln".encode("latin-1"), "# K\\xf6ln\n", 'line 2: a comment is stored as "# K\\xf6ln"'),
        (b"# \x1b[1mbold", "# \\x1b[1mbold\n", "line 2: a comment is stored as"),
        (b"# needs --force", "", 'line 2: the comment "# needs --force" is left out'),
        ("# Köln".encode(), "# Köln\n", ""),
        (b"# -----", "", ""),
        (b"# - web -", "# - web -\n", ""),
        ("# 数据\u3000库".encode(), "# 数据\u3000库\n", ""),
    ],
)
def test_no_word_of_a_comment_is_lost_silently(shell: Shell, comment: bytes, shown: str, warning: str) -> None:
    (shell.directory / "f").write_bytes(comment + b"\nprimitive x Dummy\n")
    done = shell.run("configure", "load", "update", "f")
    assert done.code == 0 and warning in done.err and ("comment" in done.err) == bool(warning)
    assert shell.run("configure", "show", "x").out.startswith(f"{shown}primitive x Dummy")
