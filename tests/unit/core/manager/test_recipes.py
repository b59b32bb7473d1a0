"""Tests for what each role in docs/operate/access.md must not allow, and for what the broader ACLs of earlier releases
allow.
"""

from __future__ import annotations

from typing import Any

import pytest
from lxml import etree

from quorate.model.cib import Cib, acl
from quorate.model.messages import protocol
from quorate.model.secrets import SECRET_NAME_PATTERNS, names_a_secret
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from tests.build import primitive
from tests.recipes import HARM, PROMISED, READER, history, options, reader, recipes, record, transient

from .rig import ManagerRig

START, START_WEB, STANDBY, CLEAN_WEB, CLEAN_ALL = recipes()
FORMER = {  # as documented in the previous release
    "olga": ["write", "xpath://lrm_resource[@id='web']", "write", "xpath://nvpair[contains(@name,'-web#')]"],
    "ivan": ["write", "xpath://lrm_resource", "write", "xpath://transient_attributes//nvpair"],
}
ROLES = {
    "starter": recipes()[START],
    "webstarter": recipes()[START_WEB],
    "sitter": recipes()[STANDBY],
    "webcleaner": recipes()[CLEAN_WEB],
    "cleaner": recipes()[CLEAN_ALL],
    "painter": ["write", "xpath://transient_attributes//nvpair[@name='colour']"],
    "clerk": ["write", "xpath://ticket_state"],
    "root-like": ["write", "xpath:/cib"],
    **FORMER,
}
ALLOWED = {
    "starter": {"web is stopped", "db is stopped"},
    "webstarter": {"web is stopped"},
    "sitter": {"n1 is in standby"},
    "webcleaner": set(),
    "cleaner": set(),
    "painter": {"n1 has a colour"},
    "clerk": {"a ticket is granted"},
    "olga": set(),
    "ivan": set(),
}


@pytest.fixture(scope="module")
def lists(tmp_path_factory: pytest.TempPathFactory) -> str:
    """Return the ACLs that the crm shell creates from the documented commands."""
    file = tmp_path_factory.mktemp("acls") / "cib.xml"
    file.write_bytes(Cib.empty().serialize())

    def crm(*words: str) -> None:
        call, _, err = capturing_invocation(
            "crm", "-F", "configure", *words, environ={"CIB_file": str(file), "USER": "root"}
        )
        assert pacemaker_commands.execute(call) == 0, err.getvalue()

    crm("role", READER, *reader())
    for name, words in ROLES.items():
        crm("role", f"r-{name}", *words)
        crm("acl_target", name, READER, f"r-{name}")
    section = Cib.parse(file.read_bytes()).section("acls")
    assert section is not None
    return etree.tostring(section, encoding="unicode", with_tail=False)


SWITCH = options('<nvpair id="e" name="enable-acl" value="true"/><nvpair id="s" name="stonith-enabled" value="false"/>')
RESOURCES = (
    f"""<resources>{primitive("web")}{primitive("db")}{primitive("power", agent="stonith:fence_x")}</resources>"""
)


@pytest.fixture
def node(lists: bytes) -> ManagerRig:
    rig = ManagerRig()
    rig.form()
    for section, xml in ("acls", lists), ("resources", RESOURCES), ("crm_config", SWITCH):
        assert change(rig, "root", section, xml, key=section).rc == 0
    for key, resource in enumerate(("web", "db")):
        failed = history(resource, record(resource, 1) + record(resource, 1, "last_failure_0"))
        assert change(rig, "root", "status", failed, key=f"failed-{key}").rc == 0
        assert change(rig, "root", "status", transient(f"fail-count-{resource}#start_0"), key=f"count-{key}").rc == 0
    return rig


def change(node: ManagerRig, user: str, section: str, xml: str, *, key: str = "k", kind: str = "modify") -> Any:
    asked = protocol.CibChange(
        serial=1,
        request=f"{user}-{key}",
        kind=kind,
        section=section,
        xml=xml.encode(),
        allow_create=kind == "modify",
        forced=user == "root",
    )
    return node.ask(asked, user=user)


@pytest.mark.parametrize("user", ALLOWED)
def test_a_role_allows_what_it_says_and_nothing_else(node: ManagerRig, user: str) -> None:
    done = {
        what for what, (section, xml) in (HARM | PROMISED).items() if change(node, user, section, xml, key=what).rc != 4
    }
    assert done == ALLOWED[user]


@pytest.mark.parametrize(
    ("user", "all_of_them"), [("webcleaner", False), ("cleaner", True), ("olga", False), ("ivan", True)]
)
def test_a_user_who_may_clean_up_deletes_failures_with_the_history(
    node: ManagerRig, user: str, all_of_them: bool
) -> None:
    def left() -> set[str]:
        counts = node.manager.state.cib.status.iterfind("node_state/transient_attributes//nvpair")
        return {pair.get("name", "") for pair in counts}

    def clean(resource: str | None) -> int:
        return int(
            node.ask(protocol.ClearHistory(serial=1, request=f"{user}-{resource}", resource=resource), user=user).rc
        )

    assert left() == {"fail-count-web#start_0", "fail-count-db#start_0"}
    assert clean("web") == 0 and left() == {"fail-count-db#start_0"}
    assert clean("db") == (0 if all_of_them else 4)
    assert clean(None) == (0 if all_of_them else 4)


@pytest.mark.parametrize("user", ["webcleaner", "olga"])
def test_a_whole_history_can_be_deleted_by_hand_and_a_part_of_it_cannot(node: ManagerRig, user: str) -> None:
    part = '<lrm_rsc_op id="web_last_0"/>'
    assert change(node, user, "status", part, key="part", kind="delete").rc == 4
    assert change(node, user, "status", '<lrm_resource id="db"/>', key="other", kind="delete").rc == 4
    assert change(node, user, "status", '<lrm_resource id="web"/>', key="whole", kind="delete").rc == 0


def test_a_user_who_may_write_the_resources_is_not_restricted_in_that(node: ManagerRig) -> None:
    assert change(node, "root-like", "status", transient("standby", "on")).rc == 0


def test_a_reader_sees_no_secret(lists: str) -> None:
    """This covers every name that `crm configure show` masks."""
    names = {
        pattern.replace("[ _.-]", "_").replace("[_.-]", "_").replace("*", star)
        for pattern in SECRET_NAME_PATTERNS
        for star in ("", "x")
    }
    names |= {"passwd", "password", "password_script", "snmp_priv_passwd", "secret_key", "access_key"}
    names |= (
        {name.capitalize() for name in names}
        | {name.upper() for name in names}
        | {"apiKey", "userPassword", "accessToken"}
    )
    assert all(map(names_a_secret, names))
    pairs = "".join(
        f'<nvpair id="n{number}" name="{name}" value="s3cret"/>' for number, name in enumerate(sorted(names))
    )
    pairs += '<nvpair id="ip" name="ip" value="::1"/>'
    device = f'<primitive id="p"><instance_attributes id="i">{pairs}</instance_attributes></primitive>'
    cib = Cib.parse(
        f"<cib><configuration>{SWITCH}<resources>{device}</resources>{lists}</configuration><status/></cib>".encode()
    )
    seen = acl.readable_copy(cib, "cleaner")
    assert seen is not None
    text = seen.serialize()
    assert b"s3cret" not in text and b"::1" in text and b"acl_role" not in text
