"""Tests for ACLs in the manager: groups, root acting for another user, and node attributes."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.access import changes
from quorate.core.replication.stored import replay_journal
from quorate.model.cib import Cib
from quorate.model.engine.group import EngineDied
from quorate.model.entries import Position
from quorate.model.messages import protocol
from quorate.model.sentences import say
from tests.messages import has_message

from .requests_helpers import change
from .rig import ManagerRig

OPTIONS = b'<crm_config><cluster_property_set id="o"><nvpair id="e" name="enable-acl" value="true"/></cluster_property_set></crm_config>'
ACLS = b"""<acls><acl_role id="options"><acl_permission id="o1" kind="write" xpath="//crm_config"/>
<acl_permission id="o2" kind="read" xpath="//status"/></acl_role>
<acl_role id="closed"><acl_permission id="c1" kind="deny" xpath="//crm_config"/>
<acl_permission id="c2" kind="deny" xpath="//nvpair[@name='token']"/></acl_role>
<acl_group id="operators"><role id="options"/></acl_group><acl_group id="g" name="trainees"><role id="closed"/></acl_group></acls>"""
OTHER = b'<crm_config><cluster_property_set id="o"><nvpair id="b" name="batch-limit" value="3"/></cluster_property_set></crm_config>'


@pytest.fixture
def node() -> ManagerRig:
    rig = ManagerRig()
    rig.form()
    for name, value in (("colour", "red"), ("token", "t0p")):
        assert rig.ask(protocol.AttributeSet(serial=1, request=name, name=name, value=value)).rc == 0
    assert rig.ask(change(1, ACLS, section="acls")).rc == 0
    assert rig.ask(change(2, OPTIONS)).rc == 0
    return rig


def ask(node: ManagerRig, request: protocol.Request, *groups: str, uid: int = 1000) -> Any:
    node.answers = []
    node.give(ev.Asked(client=1, uid=uid, user=request.user or "ann", groups=groups, request=request))
    return node.answers[-1]


def test_grants_and_denials_by_group_count(node: ManagerRig) -> None:
    seen = ask(node, protocol.CibQuery(serial=1), "users", "operators")
    assert seen.rc == 0 and b"enable-acl" in seen.data
    assert ask(node, protocol.CibQuery(serial=1), "users").rc == 4
    assert b"enable-acl" not in ask(node, protocol.CibQuery(serial=1), "operators", "trainees").data
    assert ask(node, protocol.StatusQuery(serial=1), "operators").rc == 0


def test_the_configuration_cannot_be_nested_until_it_is_unreadable(node: ManagerRig) -> None:
    """XML is parsed up to 256 levels deep, and each change can nest further rules inside a rule."""
    codes, parent = [], "//crm_config"
    for step in range(15):
        names = [f"r{step}-{number}" for number in range(20)]
        begin, end = ("", "") if step else ('<cluster_property_set id="n">', "</cluster_property_set>")
        rules = (
            "".join(f'<rule id="{name}">' for name in names)
            + f'<expression id="x{step}" attribute="a" operation="defined"/>'
        )
        xml = begin + rules + "</rule>" * len(names) + end
        request = protocol.CibChange(serial=1, request=f"n{step}", kind="create", xpath=parent, xml=xml.encode())
        codes.append(ask(node, request, "operators").rc)
        parent = f"//rule[@id='{names[-1]}']"
    assert codes[:2] == [0, 0] and codes[-1] != 0
    assert ask(node, change(8, OTHER), "operators").rc == 0
    Cib.parse(node.manager.state.cib.serialize())


def test_groups_travel_with_a_change_to_where_it_is_authorized(node: ManagerRig) -> None:
    assert ask(node, change(3, OTHER), "users").rc == 4
    assert ask(node, change(4, OTHER), "operators", "trainees").rc == 4
    assert ask(node, change(5, OTHER), "operators").rc == 0


def test_a_journal_is_replayed_without_checking_acls_again(node: ManagerRig) -> None:
    """By then the status that an ACL depended on is gone, and the ACLs may be those of another release."""
    assert ask(node, change(5, OTHER), "operators").rc == 0
    records = [record for effect in node.effects if isinstance(effect, fx.AppendJournal) for record in effect.records]
    bare = node.manager.state.cib.copy()
    bare.configuration.remove(bare.section("acls"))
    done = replay_journal(bare.serialize(), records[-1:])
    assert not done.problem and done.last_position == records[-1][0] != Position(0, 0)


def test_root_acting_for_a_user_has_that_users_permissions(node: ManagerRig) -> None:
    for groups, rc in (("operators",), 0), (("users",), 4):
        assert ask(node, protocol.CibQuery(serial=1, user="eve"), *groups, uid=0).rc == rc
        assert ask(node, protocol.StatusQuery(serial=1, user="eve"), *groups, uid=0).rc == rc
    assert b"<acls" not in ask(node, protocol.CibQuery(serial=1, user="eve"), "operators", uid=0).data
    assert ask(node, protocol.ShutdownRequest(serial=1, request="s", user="eve"), "operators", uid=0).rc == 4
    assert b"<acls" in ask(node, protocol.CibQuery(serial=1), uid=0).data
    assert b"<acls" in ask(node, protocol.CibQuery(serial=1, user="hacluster"), uid=0).data


def test_attributes_are_filtered_as_the_cib_is(node: ManagerRig) -> None:
    def value(name: str, *groups: str, where: str | None = None) -> list[str]:
        return [
            attribute.value
            for attribute in ask(node, protocol.AttributeQuery(serial=1, name=name, node=where), *groups).values
        ]

    assert value("colour", "operators") == value("colour", "operators", where="") == ["red"]
    assert value("colour", "users") == [] == value("colour", "trainees")
    assert value("token", "operators") == ["t0p"]
    assert value("token", "operators", "trainees") == []
    refused = ask(node, protocol.AttributeQuery(serial=1, name="token"))
    assert refused.rc == 105 and has_message(refused.message, "refusals.or-not-readable")


def test_an_attribute_that_is_not_in_the_cib_yet_is_filtered_too(node: ManagerRig) -> None:
    for name in ("token", "size"):
        node.ask(protocol.AttributeSet(serial=1, request=f"later-{name}", name=name, value="new", delay_ms=60_000))
        asked = protocol.AttributeQuery(serial=1, name=name)
        assert [attribute.value for attribute in ask(node, asked, "operators").values] == ["new"]
        assert len(ask(node, asked, "operators", "trainees").values) == (name == "size")
        assert not ask(node, asked, "users").values


def test_a_change_that_only_names_the_status_section_needs_quorum_too() -> None:
    """An XPath, a patch set and an upgrade reach the whole configuration, whatever section is named."""
    node = ManagerRig("n1", "n2", "n3")
    node.form()
    before = node.manager.state.cib.config_digest()
    pairs = (
        b'<cluster_property_set id="z"><nvpair id="zz" name="stop-all-resources" value="true"/></cluster_property_set>'
    )
    creation = f'<change operation="create" path="/cib/configuration/crm_config" position="0">{pairs.decode()}</change>'
    for number, (kind, more) in enumerate(
        (
            ("create", {"xpath": "//crm_config", "xml": pairs}),
            ("upgrade", {}),
            ("patch", {"xml": f'<diff format="2">{creation}</diff>'.encode()}),
        )
    ):
        asked = protocol.CibChange(serial=1, request=f"s{number}", kind=kind, section="status", **more)  # type: ignore[arg-type]
        assert node.ask(asked).rc == 106
    assert node.manager.state.cib.config_digest() == before
    state = protocol.CibChange(
        serial=1, request="s", kind="modify", section="status", xml=b'<node_state id="1" uname="n1"/>'
    )
    assert node.ask(state).rc == 0


def test_a_restricted_user_cannot_force_a_change_without_quorum() -> None:
    """A fork can overwrite what a majority has changed meanwhile, including the ACLs."""
    node = ManagerRig("n1", "n2", "n3")
    node.form()
    assert node.ask(change(1, ACLS, section="acls", forced=True)).rc == 0
    assert node.ask(change(2, OPTIONS, forced=True)).rc == 0
    before = node.manager.state.cib.config_digest()
    for serial, forced, rc in (3, True, 4), (4, False, 106):
        refused = ask(node, change(serial, OTHER, forced=forced), "operators")
        assert refused.rc == rc and refused.localized_message.fields["remedy"].fields["problem"] == say(
            "refusals.force-is-no-help", user="ann"
        )
    assert node.manager.state.cib.config_digest() == before
    assert node.ask(change(5, OTHER, forced=True)).rc == 0


def test_a_restricted_user_cannot_force_a_change_between_two_views() -> None:
    node = ManagerRig("n1", "n2", "n3")
    node.form()
    assert node.ask(change(1, ACLS, section="acls", forced=True)).rc == 0
    assert node.ask(change(2, OPTIONS, forced=True)).rc == 0
    before = node.manager.state.cib.config_digest()
    node.give(ev.FromEngine(event=EngineDied(cause="killed")))
    node.answers = []
    asked = change(3, OTHER, forced=True)
    node.give(ev.Asked(client=1, uid=1000, user="ann", groups=("operators",), request=asked))
    assert node.answers == []
    node.form()
    node.pass_deadlines(30)
    assert node.answers[-1].rc != 0 and node.manager.state.cib.config_digest() == before


def test_a_starting_node_grants_nothing_by_the_old_acls_on_its_disk() -> None:
    """ACLs may have been enabled while it was offline, and a request accepted now would be executed once it has
    joined.
    """
    node = ManagerRig()
    assert answers(node) == [REFUSED] * 4
    node.answers = []
    node.give(ev.Asked(client=1, uid=1000, user="ann", request=change(3, OTHER)))
    assert node.answers == [], "it waits, and is judged by the lists of then"
    node.form()
    assert ask(node, protocol.AttributeSet(serial=1, request="b", name="colour", value="red")).rc == 0


def test_a_node_whose_engine_has_exited_grants_nothing_by_its_old_acls() -> None:
    node = ManagerRig()
    node.form()
    node.give(ev.FromEngine(event=EngineDied(cause="killed")))
    assert answers(node) == [REFUSED] * 4


REFUSED = (102, say("refusals.not-in-cluster"))


def answers(node: ManagerRig) -> list[tuple[int, object]]:
    """Return the replies to an ordinary user's requests that need the cluster."""
    replies = []
    for request in (
        protocol.FenceNodeRequest(serial=1, request="f", target="n1", action="off"),
        protocol.ShutdownRequest(serial=1, request="s"),
        protocol.ClearHistory(serial=1, request="c"),
        protocol.AttributeSet(serial=1, request="a", name="colour", value="red"),
    ):
        node.answers = []
        node.give(ev.Asked(client=1, uid=1000, user="ann", request=request))
        replies += [(answer.rc, answer.localized_message) for answer in node.answers[-1:]]
    return replies


def test_a_large_document_of_a_restricted_user_does_not_stall_the_manager(node: ManagerRig) -> None:
    """A document within the limit is merged in one pass, whatever the CIB already has. A larger one is refused
    unread.
    """

    def many(count: int) -> protocol.CibChange:
        pairs = "".join(f'<nvpair id="p{number}" name="batch-limit" value="3"/>' for number in range(count))
        xml = f'<crm_config><cluster_property_set id="o">{pairs}</cluster_property_set></crm_config>'
        return change(count, xml.encode())

    assert ask(node, many(1900), "operators").rc == 0
    refused = ask(node, many(2100), "operators")
    assert (refused.rc, refused.localized_message.code) == (65, "refusals.too-many-elements")
    hidden = b'<?xml version="1.0" encoding="UTF-7"?>' + (many(2100).xml or b"").replace(b"<", b"+ADw-")
    assert (
        ask(node, msgspec.structs.replace(many(2100), request="u", xml=hidden), "operators").localized_message.code
        == "refusals.too-many-elements"
    )
    assert node.ask(many(2101)).rc == 0
    whole = node.manager.state.cib.serialize()
    asked = protocol.CibChange(serial=1, request="w", kind="replace", xml=whole)
    assert "elements" not in ask(node, asked, "operators").message


def crowd(first: int, last: int) -> str:
    return " ".join(f'a{number}="1"' for number in range(first, last))


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
@pytest.mark.parametrize("groups", [("operators",), ()])
def test_thousands_of_attributes_on_one_element_are_refused_before_authorization(
    node: ManagerRig, groups: tuple[str, ...], encoding: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """libxml2 goes through all of them for each: 25,000 kept a manager busy until it was killed."""
    monkeypatch.setattr(changes, "apply", None)
    xml = f'<crm_config><cluster_property_set id="o" {crowd(0, 25_000)}/></crm_config>'.encode(encoding)
    refused = ask(node, change(50, xml), *groups) if groups else node.ask(change(50, xml))
    assert refused.rc == 65 and "has more than 200 attributes (leave out what" in refused.message


def test_attributes_cannot_come_in_small_groups_either(node: ManagerRig) -> None:
    """One change may name an element many times, and a patch set may set each attribute with a separate element."""
    sets = "".join(f'<cluster_property_set id="o" {crowd(100 * turn, 100 * turn + 100)}/>' for turn in range(5))
    refused = ask(node, change(51, f"<crm_config>{sets}</crm_config>".encode()), "operators")
    assert refused.rc == 65 and has_message(refused.message, "configuration.crowded", most="200")
    named = "".join(f'<change-attr name="a{number}" operation="set" value="1"/>' for number in range(500))
    place = "/cib/configuration/crm_config/cluster_property_set[@id='o']"
    patch = (
        f'<diff format="2"><change operation="modify" path="{place}"><change-list>{named}</change-list></change></diff>'
    )
    refused = node.ask(protocol.CibChange(serial=1, request="p", kind="patch", xml=patch.encode()))
    assert refused.rc == 65 and has_message(refused.message, "configuration.crowded", most="200")


def test_a_patch_set_of_a_restricted_user_may_contain_few_searches(node: ManagerRig) -> None:
    """A path with predicates other than ids scans all siblings."""

    def patch(path: str) -> protocol.CibChange:
        changes = "".join(
            f'<change operation="delete" path="/cib/configuration/crm_config/{path.format(n)}"/>' for n in range(150)
        )
        return protocol.CibChange(
            serial=1, request=path, kind="patch", xml=f'<diff format="2">{changes}</diff>'.encode()
        )

    refused = ask(node, patch("x[@id='{}' and @name]"), "operators")
    assert (refused.rc, refused.localized_message.code) == (65, "refusals.no-patch-path")
    assert node.ask(patch("x[@id='{}' and @name]")).rc == 0, "others may"
    assert ask(node, patch("x[@id='{}']"), "operators").rc == 0


def test_many_small_changes_of_a_restricted_user_do_not_fill_the_memory(
    node: ManagerRig, monkeypatch: pytest.MonkeyPatch
) -> None:
    serial = 100

    def value(number: int, text: str) -> protocol.CibChange:
        nonlocal serial
        serial += 1
        pair = f'<nvpair id="p{number}" name="batch-limit" value="{text}"/>'
        return change(
            serial, f'<crm_config><cluster_property_set id="o">{pair}</cluster_property_set></crm_config>'.encode()
        )

    monkeypatch.setattr(changes, "BYTES_MAX", 10_000)
    answers = [ask(node, value(number, "3" * 1000), "operators") for number in range(100, 120)]
    assert answers[0].rc == 0
    assert (answers[-1].rc, answers[-1].localized_message.code) == (65, "refusals.configuration-full")
    assert len(node.manager.state.cib.serialize()) < 20_000
    assert node.ask(value(130, "3" * 1000)).rc == 0, "others may"
    assert ask(node, value(101, "3"), "operators").rc == 0, "it becomes smaller"


def test_a_large_status_does_not_count_against_a_configuration_change(
    node: ManagerRig, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The status is included when the change names no section, as in a patch."""
    monkeypatch.setattr(changes, "BYTES_MAX", 10_000)
    assert node.ask(protocol.AttributeSet(serial=1, request="large", name="large", value="3" * 10_000)).rc == 0
    whole = b"<cib><configuration>%s</configuration></cib>" % OTHER
    assert ask(node, change(3, whole, section=None), "operators").rc == 0
