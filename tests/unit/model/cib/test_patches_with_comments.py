"""Tests for patch sets between documents whose comments and elements were reordered."""

from __future__ import annotations

import itertools

import pytest
from lxml import etree

from quorate.model.cib import Cib, Operation, apply, apply_patchset, create_patchset
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation

PARTS = ("<!--x-->", "<!--y-->", '<node id="1"/>', '<node id="2"/>', '<node id="3"/>')


def document(parts: tuple[str, ...], epoch: int = 1) -> Cib:
    text = "<crm_config/><nodes>" + "".join(parts) + "</nodes><resources/><constraints/>"
    return Cib.parse(
        f'<cib admin_epoch="0" epoch="{epoch}" num_updates="0"><configuration>{text}</configuration></cib>'.encode()
    )


@pytest.mark.parametrize("every_place", [False, True])
def test_every_order_can_be_reached_and_no_comment_is_moved(every_place: bool) -> None:
    orders = [order for count in (2, 4, 5) for order in itertools.permutations(PARTS, count)]
    for number, old in enumerate(orders):
        new = orders[(number * 71 + 13) % len(orders)]
        replica, wanted = document(old), document(new, epoch=2)
        changes = create_patchset(replica, wanted, all_moves=every_place)
        assert b'operation="move" path="/cib/configuration/nodes/comment"' not in changes
        outcome = apply_patchset(replica, changes)
        assert outcome.rc == 0, (old, new, changes, outcome.message)
        assert replica.serialize() == wanted.serialize(), (old, new, changes)


def test_a_comment_stays_with_the_element_that_it_precedes() -> None:
    changes = etree.fromstring(
        create_patchset(document((PARTS[0], PARTS[2])), document((PARTS[3], PARTS[0], PARTS[2])))
    )
    assert [(change.get("operation"), change.get("position")) for change in changes.iter("change")] == [("create", "0")]


def test_a_comment_stays_at_its_place_though_the_elements_after_it_change_theirs() -> None:
    old, new = document((PARTS[0], PARTS[2], PARTS[3])), document((PARTS[0], PARTS[3], PARTS[2]))
    listed = [
        (change.get("operation"), change.get("position"))
        for change in etree.fromstring(create_patchset(old, new)).iter("change")
    ]
    assert listed == [("move", "1")]


def test_crm_diff_reports_all_moved_elements_and_the_patch_can_be_applied() -> None:
    """As in Pacemaker 3.0.0, the patch lists both swapped elements, and reordered attributes that kept their value."""
    old = document(("<!--x-->", '<node id="1" type="member" uname="a"/>', '<node id="2"/>'))
    new = document(("<!--x-->", '<node id="2"/>', '<node id="1" uname="a" type="member"/>'))
    call, out, _ = capturing_invocation("crm_diff", "-O", old.serialize().decode(), "-N", new.serialize().decode())
    assert pacemaker_commands.execute(call) == 1
    changes = [
        (
            change.get("operation"),
            change.get("path").rpartition("/")[2],
            change.get("position"),
            [attribute.get("name") for attribute in change.iter("change-attr")],
        )
        for change in etree.fromstring(out.getvalue()).iter("change")
    ]
    assert changes == [
        ("move", "node[@id='2']", "1", []),
        ("modify", "node[@id='1']", None, ["uname", "type"]),
        ("move", "node[@id='1']", "2", []),
    ]
    assert apply_patchset(old, out.getvalue().encode()).rc == 0
    assert [node.get("id") for node in old.root.iter("node")] == ["2", "1"]


def test_crm_diff_gives_the_result_no_version_that_the_changes_do_not_name() -> None:
    changes = b"""<diff format="2"><version><source admin_epoch="0" epoch="1" num_updates="0"/>
        <target admin_epoch="0" epoch="2" num_updates="0"/></version>
        <change operation="delete" path="/cib/configuration/nodes/node[@id='1']"/></diff>"""
    call, out, err = capturing_invocation(
        "crm_diff", "--cib", "-O", document(PARTS[2:4]).serialize().decode(), "-p", "-", stdin=changes
    )
    assert pacemaker_commands.execute(call) == 0, err.getvalue()
    result = etree.fromstring(out.getvalue())
    assert (result.get("epoch"), len(result.findall(".//node"))) == ("1", 1)


def test_removals_are_listed_in_document_order() -> None:
    changes = etree.fromstring(create_patchset(document(PARTS), document(())))
    listed = [(change.get("path").rpartition("/")[2], change.get("position")) for change in changes.iter("change")]
    assert listed == [
        ("comment", "0"),
        ("comment", "0"),
        ("node[@id='1']", None),
        ("node[@id='2']", None),
        ("node[@id='3']", None),
    ]


def test_a_user_who_may_write_may_remove_comments_with_the_elements_between_them() -> None:
    acls = (
        '<acls><acl_role id="r"><acl_permission id="p" kind="write" xpath="//nodes"/></acl_role>'
        '<acl_target id="ann"><role id="r"/></acl_target></acls>'
    )
    cib = document((PARTS[0], '<node id="1" uname="a"/>', PARTS[1]))
    cib.root.set("validate-with", "pacemaker-3.9")
    cib.configuration.append(etree.fromstring(acls))
    cib.configuration[0].append(
        etree.fromstring(
            '<cluster_property_set id="o"><nvpair id="o1" name="enable-acl" value="true"/></cluster_property_set>'
        )
    )
    cib.invalidate_caches()
    outcome = apply(cib, Operation(kind="replace", section="nodes", xml=b"<nodes/>", user="ann"))
    assert outcome.rc == 0, outcome.message


@pytest.mark.parametrize(("option", "code", "epoch"), [((), 0, "7"), (("--cib",), 103, None)])
def test_crm_diff_compares_versions_only_when_told_to(option: tuple[str, ...], code: int, epoch: str | None) -> None:
    changes = create_patchset(document(PARTS[2:4]), document(PARTS[2:5])).decode()
    call, out, err = capturing_invocation(
        "crm_diff", "-O", document(PARTS[2:4], epoch=7).serialize().decode(), "-p", "-", *option, stdin=changes.encode()
    )
    assert pacemaker_commands.execute(call) == code, err.getvalue()
    assert epoch is None or etree.fromstring(out.getvalue()).get("epoch") == epoch
