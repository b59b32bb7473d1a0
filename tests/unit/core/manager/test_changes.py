"""Tests for `core/manager/changes`: permissions are checked and XPaths resolved before a change is sent, so the log
carries ids.
"""

from __future__ import annotations

import time
from typing import Any

import msgspec
import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.access import changes
from quorate.model import entries
from quorate.model.cib import paths
from quorate.model.engine import group
from quorate.model.messages import protocol
from quorate.model.messages.reply_codes import RC_USAGE
from quorate.model.sentences import say

from .requests_helpers import change
from .restricted_helpers import UserWire
from .rig import ManagerRig

COSTLY = "//*[count(//*[count(//*[count(//*) > 1]) > 1]) > 1]"
OPTIONS = b'<cluster_property_set id="o"><nvpair id="e" name="enable-acl" value="true"/></cluster_property_set>'
LOCATIONS = "".join(f'<rsc_location id="l{n}" rsc="web" node="n1" score="{n}"/>' for n in range(3)).encode()
ACLS = b"""<acls><acl_role id="look"><acl_permission id="p1" kind="read" xpath="/cib"/>
<acl_permission id="p0" kind="deny" xpath="//acls"/></acl_role>
<acl_role id="move"><acl_permission id="p2" kind="write" xpath="//constraints"/></acl_role>
<acl_target id="reader"><role id="look"/></acl_target><acl_target id="mover"><role id="look"/><role id="move"/></acl_target></acls>"""


class Watched(ManagerRig):
    @property
    def logged(self) -> list[entries.Change]:
        """Return the changes that were submitted to the log."""
        sent = [
            effect.request.payload
            for effect in self.effects
            if isinstance(effect, fx.ToEngine) and isinstance(effect.request, group.SubmitRequest)
        ]
        messages = [entries.decode(payload).message for payload in sent]
        return [message for message in messages if isinstance(message, entries.Change)]


@pytest.fixture
def node() -> Watched:
    rig = Watched()
    rig.form()
    for number, (section, xml) in enumerate(
        (
            (
                "resources",
                b'<resources><primitive id="web" class="ocf" provider="pacemaker" type="Dummy"/></resources>',
            ),
            ("constraints", b"<constraints>" + LOCATIONS + b"</constraints>"),
            ("acls", ACLS),
            ("crm_config", b"<crm_config>" + OPTIONS + b"</crm_config>"),
        )
    ):
        answer = rig.ask(change(100 + number, xml, section=section))
        assert answer.rc == 0, answer.message
    rig.effects.clear()
    return rig


def ask(node: Watched, user: str = "root", **fields: Any) -> protocol.Reply:
    number = len(node.effects)
    answer: protocol.Reply = node.ask(protocol.CibChange(serial=1, request=f"q{number}-{user}", **fields), user=user)
    return answer


def test_a_user_without_write_access_is_refused_before_anything_is_searched_or_sent(node: Watched) -> None:
    began = time.process_time()
    for fields in (
        {"kind": "delete", "xpath": COSTLY},
        {"kind": "modify", "section": "resources", "xml": b'<primitive id="web"/>'},
        {"kind": "patch", "xml": f'<diff format="2"><change operation="delete" path="{COSTLY}"/></diff>'.encode()},
    ):
        refused = ask(node, "reader", **fields)
        assert (refused.rc, refused.localized_message) == (4, say("refusals.writes-nothing", user="reader"))
    assert not node.logged and time.process_time() - began < 2


def test_a_refused_change_of_a_limited_operator_is_not_sent_either(node: Watched) -> None:
    assert ask(node, "mover", kind="modify", section="resources", xml=b'<primitive id="web" description="x"/>').rc == 4
    assert ask(node, "mover", kind="delete", xpath="//primitive[@id='web']").rc == 4
    assert not node.logged
    assert ask(node, "mover", kind="delete", xpath="//rsc_location[@id='l1']").rc == 0
    assert len(node.logged) == 1


def test_a_restricted_user_finds_nothing_that_is_hidden(node: Watched) -> None:
    """A hidden element gets the same answer as one that does not exist."""
    for name in ("look", "nosuch"):
        assert (
            ask(node, "mover", kind="modify", xpath=f"//acl_role[@id='{name}']", xml=b'<acl_role id="look"/>').rc == 105
        )


@pytest.mark.parametrize("user", ["root", "mover"])
def test_the_manager_does_no_costly_searches(node: Watched, user: str) -> None:
    began = time.process_time()
    patch = f'<diff format="2"><change operation="delete" path="{COSTLY}"/></diff>'.encode()
    assert ask(node, user, kind="delete", xpath=COSTLY).rc == 64
    assert ask(node, user, kind="patch", xml=patch).rc == 65
    assert node.ask(protocol.CibQuery(serial=1, xpath=COSTLY), user=user).rc == 64
    assert not node.logged and time.process_time() - began < 2


def test_the_log_carries_ids(node: Watched) -> None:
    assert ask(node, kind="delete", xpath="//rsc_location[@node='n1']").rc == 0
    assert ask(node, kind="delete-all", xpath="//rsc_location[@node='n1']").rc == 0
    first, all_others = node.logged
    assert first.xpath == "/cib/configuration/constraints/rsc_location[@id='l0'][@node='n1']"
    assert (
        all_others.xpath is None
        and all_others.xml is not None
        and b"@id='l1'" in all_others.xml
        and b"//" not in all_others.xml
    )
    assert not paths.quick_search(node.manager.state.cib.root, "//rsc_location")


def test_a_search_without_matches_is_answered_without_the_log(node: Watched) -> None:
    assert ask(node, kind="delete", xpath="//nosuch").rc == 0
    refused = ask(node, kind="modify", xpath="//nosuch", xml=b"<nosuch/>")
    assert (refused.rc, refused.localized_message) == (105, say("refusals.nothing-matches", xpath="//nosuch"))
    assert not node.logged


def test_commands_do_the_costly_searches_themselves(node: Watched) -> None:
    from quorate.tools import pacemaker_commands as cli
    from quorate.tools.invocation import capturing_invocation

    wire = UserWire(node, "mover")

    def run(*args: str) -> tuple[int, str]:
        call, out, err = capturing_invocation("cibadmin", *args)
        call.manager_transport = wire
        return cli.execute(call), out.getvalue() + err.getvalue()

    last = "//rsc_location[last()]"
    code, text = run("--query", "--xpath", last)
    assert code == 0 and 'id="l2"' in text
    assert run("--query", "--xpath", "//[")[0] == 64
    assert run("--delete", "--xpath", last)[0] == 0
    assert [entry.xpath for entry in node.logged] == ["/cib/configuration/constraints/rsc_location[@id='l2']"]
    assert run("--delete-all", "--force", "--xpath", "//rsc_location[contains(@id, 'l')]")[0] == 0
    assert run("--delete", "--xpath", "//rsc_location[last()]")[0] == 0
    assert run("--modify", "--xpath", "//rsc_location[last()]", "--xml-text", "<rsc_location/>")[0] == 105
    assert run("--delete", "--xpath", "//primitive[last()]")[0] == 4
    assert not paths.quick_search(node.manager.state.cib.root, "//rsc_location")


def test_an_older_release_may_have_logged_a_search(node: Watched) -> None:
    """The entry has the form that commit `b1b848a` writes, and is applied unchanged."""
    old = {
        "type": "change",
        "request": "old",
        "origin": "n2",
        "client": "cibadmin",
        "user": "root",
        "kind": "delete-all",
        "section": None,
        "xpath": "//rsc_location[position() > 1]",
        "xml": None,
        "allow_create": False,
        "forced": False,
        "at": 1_700_000_000,
    }
    assert node.view is not None
    payload = msgspec.msgpack.encode([node.view.id, old])
    assert isinstance(entries.decode(payload).message, entries.Change)
    node.give(ev.FromEngine(event=group.MessageDelivered(view=node.view.id, sender=1, payload=payload, token=0)))
    kept = paths.quick_search(node.manager.state.cib.root, "//rsc_location") or []
    assert [element.get("id") for element in kept] == ["l0"]


def test_an_invalid_attribute_pattern_is_reported(node: Watched) -> None:
    refused = node.ask(protocol.AttributeSet(serial=1, request="a", name="(a", value=None, pattern=True))
    assert (
        refused.rc == RC_USAGE and "is not a regular expression: character 1: this ( is not closed" in refused.message
    )


def test_an_acl_whose_search_no_node_would_run_is_refused() -> None:
    node = ManagerRig()
    node.form()
    role = '<acls><acl_role id="r"><acl_permission id="p" kind="deny" xpath="{}"/></acl_role></acls>'
    first = change(1, role.format("//nvpair[@name=&apos;passwd&apos;]").encode(), section="acls")
    assert node.ask(first).rc == 0
    costly = role.format("//*[count(//*) &gt; 1]").encode()
    refused = node.ask(change(2, costly, section="acls"))
    assert refused.rc == 78 and refused.message.startswith(
        "p: '//*[count(//*) > 1]' in an ACL may be slow on every node"
    )
    path = "/cib/configuration/acls/acl_role[@id='r']/acl_permission[@id='p']"
    attribute = '<change-attr name="xpath" operation="set" value="//a/.."/>'
    patch = f'<diff format="2"><change operation="modify" path="{path}"><change-list>{attribute}</change-list></change></diff>'
    asked = protocol.CibChange(serial=3, request="r3", kind="patch", xml=patch.encode())
    assert node.ask(asked).rc == 78
    assert node.ask(change(4, costly, section="acls", forced=True)).rc == 0
    whole = protocol.CibChange(serial=5, request="r5", kind="replace", xml=node.manager.state.cib.serialize())
    assert node.ask(whole).rc == 0  # what is already stored is accepted


FORGOTTEN = "//nvpair[@vendor @name='x']"  # "and" is missing between two tests, and "vendor" ends with "or"


@pytest.mark.parametrize("user", ["root", "reader", "mover"])
def test_an_invalid_xpath_is_refused_and_crashes_no_manager(node: Watched, user: str) -> None:
    assert node.ask(protocol.CibQuery(serial=1, xpath=FORGOTTEN), user=user).rc == 64
    assert ask(node, user, kind="delete", xpath=FORGOTTEN).rc == (4 if user == "reader" else 64)


def test_a_denial_with_an_invalid_xpath_hides_everything(node: Watched) -> None:
    lists = ACLS.replace(b"//acls", FORGOTTEN.encode())
    assert ask(node, kind="replace", section="acls", xml=lists).rc == 78
    assert ask(node, kind="replace", section="acls", xml=lists, forced=True).rc == 0
    assert (
        node.ask(protocol.CibQuery(serial=1), user="reader").rc
        == node.ask(protocol.StatusQuery(serial=1), user="reader").rc
        == 4
    )


def test_an_unexpected_error_in_a_trial_is_a_refusal(node: Watched, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(*_: object) -> None:
        raise RecursionError("too deep")

    monkeypatch.setattr(changes, "dry_run", fail)
    answer = ask(node, "mover", kind="delete", xpath="//rsc_location[@id='l1']")
    assert answer.rc == 70 and "too deep" in answer.message and not node.logged


@pytest.mark.parametrize("kind", ["patch", "upgrade", "erase", "bump", "none"])
def test_only_operations_that_change_elements_take_an_xpath(node: Watched, kind: str) -> None:
    """Any other operation with an XPath must not delete what the XPath matches."""
    before = node.manager.state.cib.config_digest()
    refused = ask(node, kind=kind, xpath="//nvpair | //node", xml=b"<diff/>", forced=True)
    assert (refused.rc, refused.localized_message.code) == (64, "refusals.takes-no-xpath")
    assert node.manager.state.cib.config_digest() == before
