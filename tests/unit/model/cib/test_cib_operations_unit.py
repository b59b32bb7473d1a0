"""Tests for what the recorded runs of cibadmin do not cover: update stamps, messages, created sections, ACLs and
damaged input.
"""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.core.access.changes import dry_run
from quorate.model.cib import (
    Cib,
    CibError,
    Operation,
    acl,
    apply,
    apply_patchset,
    create_patchset,
    options_at,
    query,
    query_paths,
    validate,
)
from quorate.model.cib.nvpairs import cluster_options_location, set_pair
from quorate.model.reports import ExitCode
from quorate.model.sentences import say
from quorate.model.values import expand_score, score_or_zero
from tests import REPO_ROOT

RICH = (REPO_ROOT / "tests" / "golden" / "cib" / "rich.xml").read_bytes()


def rich() -> Cib:
    return Cib.parse(RICH)


def test_stamps_go_with_configuration_changes_only() -> None:
    document = rich()
    stamp = {"written_at": "now", "origin": "n2", "client": "crm", "user": "root"}
    apply(document, Operation(kind="modify", section="status", xml=b'<node_state id="1" crmd="x"/>', **stamp))
    assert document.root.get("update-client") == "cibadmin"
    outcome = apply(document, Operation(kind="modify", xml=b'<primitive id="w1" description="d"/>', **stamp))
    assert outcome.config_changed
    stamped = ("cib-last-written", "update-origin", "update-client", "update-user")
    assert [document.root.get(name) for name in stamped] == [
        "now",
        "n2",
        "crm",
        "root",
    ]


def test_a_missing_section_is_created() -> None:
    document = Cib.empty("3.20.1")
    apply(
        document,
        Operation(kind="create", section="resources", xml=b'<primitive id="a" class="ocf" provider="p" type="t"/>'),
    )
    outcome = apply(document, Operation(kind="create", section="tags", xml=b'<tag id="t"><obj_ref id="a"/></tag>'))
    assert outcome.rc == 0
    assert document.find_id("t") is not None


@pytest.mark.parametrize(
    ("operation", "rc", "words"),
    [
        (Operation(kind="make"), ExitCode.USAGE, "unknown operation 'make'"),
        (Operation(kind="create", section="resources"), ExitCode.USAGE, "needs XML"),
        (Operation(kind="create", section="bogus", xml=b"<a/>"), ExitCode.USAGE, "unknown section"),
        (Operation(kind="create", section="resources", xml=b"<a"), ExitCode.CONFIG, "not well-formed"),
        (Operation(kind="delete", xpath="//["), ExitCode.NOSUCH, "XPath"),
        (Operation(kind="delete", xpath="/cib"), ExitCode.CONFIG, "cannot be deleted"),
        (Operation(kind="replace", xpath="/cib", xml=b"<nodes/>"), ExitCode.CONFIG, "cannot be replaced"),
        (Operation(kind="replace", section="nodes", xml=b"<cib/>"), ExitCode.NOSUCH, "no section"),
        (Operation(kind="replace", xml=b'<cib epoch="99"/>'), ExitCode.CONFIG, "no <configuration>"),
        (Operation(kind="erase"), ExitCode.UNSAFE, "force"),
        (Operation(kind="patch"), ExitCode.USAGE, "needs XML"),
        (Operation(kind="patch", xml=b'<diff format="1"/>'), ExitCode.DATAERR, "version 2"),
        (Operation(kind="create", section="resources", xml=b'<primitive id="w1"/>'), ExitCode.EXISTS, "'w1'"),
        (Operation(kind="delete", section="resources", xml=b'<primitive id="w1"/>'), ExitCode.CONFIG, "refers to 'w1'"),
        (Operation(kind="modify", xml=b'<nvpair id="new"/>'), ExitCode.NOSUCH, "'new'"),
    ],
)
def test_refusals_change_nothing(operation: Operation, rc: int, words: str) -> None:
    document = rich()
    outcome = apply(document, operation)
    assert (outcome.rc, outcome.changed, outcome.patch) == (rc, False, None)
    assert words in outcome.message
    assert document.serialize() == rich().serialize()


def test_schema_refusals_name_element_line_and_remedy() -> None:
    document = rich()
    xml = b'<constraints>\n<rsc_location id="z"\n rsc="none" node="n1" score="lots"/></constraints>'
    outcome = apply(document, Operation(kind="create", section="constraints", xml=xml))
    assert outcome.rc == ExitCode.CONFIG
    assert {report.code for report in outcome.reports} == {"cib-value", "cib-reference"}
    assert all(report.location.element == "rsc_location" and report.location.id == "z" for report in outcome.reports)
    assert outcome.reports[0].location.line == 3
    assert outcome.reports[0].remedy == say("configuration.must-be", name="score", kind=say("configuration.a-score"))


def test_a_new_element_may_not_take_an_id_that_is_used_further_down() -> None:
    document = rich()
    taken = next(pair for pair in document.root.iterfind("configuration/resources//nvpair")).get("id")
    xml = f'<cluster_property_set id="new"><nvpair id="{taken}" name="a" value="b"/></cluster_property_set>'.encode()
    outcome = apply(document, Operation(kind="create", section="crm_config", xml=xml))
    assert outcome.rc == ExitCode.CONFIG and "used already" in outcome.message


def test_unchecked_documents_take_anything() -> None:
    document = rich()
    document.root.set("validate-with", "none")
    assert apply(document, Operation(kind="create", section="resources", xml=b"<foo/>")).rc == 0
    assert validate(document) == []


def test_a_replacement_without_status_keeps_it() -> None:
    document = rich()
    new = rich()
    new.root.remove(new.status)
    new.root.attrib.pop("validate-with")
    new.root.set("epoch", "9")
    element = new.find_id("w1")
    assert element is not None
    element.set("description", "d")
    outcome = apply(document, Operation(kind="replace", xml=new.serialize()))
    assert outcome.rc == 0 and document.version.epoch == 10
    assert len(document.status) == 1 and document.root.get("validate-with") == "pacemaker-3.9"


def test_a_patch_applied_as_an_operation_counts_up_once_more() -> None:
    document, target = rich(), rich()
    changed = apply(target, Operation(kind="modify", xml=b'<primitive id="w1" description="d"/>'))
    assert changed.patch is not None
    replica = rich()
    assert apply_patchset(replica, changed.patch).rc == 0
    assert replica.version == target.version
    assert apply(document, Operation(kind="patch", xml=changed.patch)).rc == 0
    assert document.version.epoch == target.version.epoch + 1
    assert apply(document, Operation(kind="patch", xml=changed.patch)).rc == ExitCode.OLD


@pytest.mark.parametrize("indexed", [False, True])
def test_a_patch_may_put_another_configuration_in_the_place_of_the_whole(indexed: bool) -> None:
    document = rich()
    assert options_at(document, 0).stop_all_resources is False
    digest = document.config_digest()
    if indexed:
        assert document.find_id("w1") is not None
    version = document.version
    numbers = f'admin_epoch="{version.admin_epoch}" num_updates="{version.num_updates}"'
    other = Cib.parse(document.serialize())
    apply(other, set_pair(other, cluster_options_location(), "stop-all-resources", "true"))
    text = etree.tostring(other.configuration).decode()
    diff = (
        f'<diff format="2"><version><source {numbers} epoch="{version.epoch}"/><target {numbers} epoch="{version.epoch + 1}"/></version>'
        f'<change operation="delete" path="/cib/configuration"/><change operation="create" path="/cib" position="0">{text}</change></diff>'
    )
    assert apply_patchset(document, diff.encode()).rc == 0
    assert options_at(document, 0).stop_all_resources is True
    assert document.config_digest() != digest
    assert document.find_id("w1") is not None and document.contains(document.find_id("w1"))


@pytest.mark.parametrize(
    ("old", "value", "expected"),
    [
        ("1", "value++", "2"),
        ("5", "value+=3", "8"),
        ("5", "value+=-7", "-2"),
        ("INFINITY", "value++", "1000000"),
        ("-INFINITY", "value+=5", "-999995"),
        (None, "value++", "1"),
        ("x", "value++", "1"),
        ("1", "value", "value"),
        ("1", "value+", "value+"),
        ("1", "value+=", "value+="),
        ("1", "values++", "values++"),
    ],
)
def test_a_score_is_expanded_from_its_old_value(old: str | None, value: str, expected: str) -> None:
    assert expand_score(old, "value", value) == expected


def test_words_and_large_numbers_are_read_as_scores() -> None:
    assert [score_or_zero(text) for text in ("INFINITY", "-INFINITY", "red", "7", "-7", "+7", "9999999", "", "x")] == [
        1_000_000,
        -1_000_000,
        -1_000_000,
        7,
        -7,
        7,
        1_000_000,
        0,
        0,
    ]


def test_a_query_finds_sections_and_xpath_matches() -> None:
    document = rich()
    assert query(document, section="tags", no_children=True) == b"<tags/>"
    assert query(Cib.empty("3.20.1"), section="tags") is None
    assert query(document, xpath="//nothing") is None
    assert query(document, xpath="count(//primitive)") is None
    both = query(document, xpath="//node", no_children=True)
    assert both == b'<xpath-query><node id="1" uname="n1"/><node id="2" uname="n2" type="member"/></xpath-query>'
    assert query(document, xpath="//node[2]/@uname") == b'<node id="2" uname="n2" type="member"/>'
    assert query_paths(document, "//primitive[@id='db']") == [
        "/cib/configuration/resources/clone[@id='c']/primitive[@id='db']"
    ]
    with pytest.raises(CibError, match="XPath"):
        query(document, xpath="//node[")


def restricted() -> Cib:
    document = rich()
    apply(
        document,
        Operation(
            kind="modify",
            section="crm_config",
            xml=(
                b'<cluster_property_set id="cib-bootstrap-options"><nvpair id="o-acl" name="enable-acl" value="true"/>'
                b"</cluster_property_set>"
            ),
        ),
    )
    return document


def test_access_is_free_for_root_or_when_not_enabled() -> None:
    assert acl.readable_copy(document := rich(), "ann") is document
    assert acl.readable_copy(document := restricted(), "root") is document
    assert not acl.is_restricted(restricted(), None)


def test_a_user_reads_only_what_the_acls_allow() -> None:
    document = restricted()
    assert acl.readable_copy(document, "bob") is None
    for user, groups in (("ann", ()), ("bob", ("staff",))):
        seen = acl.readable_copy(document, user, groups)
        assert seen is not None
        assert seen.find_id("w1-m-t") is not None
        assert seen.find_id("w1-i-port") is None
    assert document.find_id("w1-i-port") is not None


@pytest.mark.parametrize(
    ("xml", "allowed"),
    [
        (b'<node id="1" uname="other"/>', True),
        (b'<node id="1" type="member"/>', False),
        (b'<primitive id="w1" description="d"/>', False),
        (b'<nvpair id="w1-i-port" value="81"/>', False),
    ],
)
def test_a_user_writes_only_what_the_acls_allow(xml: bytes, allowed: bool) -> None:
    document = restricted()
    operation = Operation(kind="modify", xml=xml)
    reports = dry_run(document, "ann", operation)[1]
    assert (not reports) == allowed
    outcome = apply(document, Operation(kind="modify", xml=xml, user="ann"))
    assert outcome.rc == (ExitCode.OK if allowed else ExitCode.INSUFFICIENT_PRIV)
    assert document.serialize() == restricted().serialize() or allowed
    assert dry_run(document, "hacluster", operation)[1] == []


LIMITED = b"""<cib validate-with="pacemaker-3.9" crm_feature_set="3.20.1" epoch="1" num_updates="0" admin_epoch="0"><configuration>
<crm_config><cluster_property_set id="o"><nvpair id="o-a" name="enable-acl" value="true"/></cluster_property_set></crm_config><nodes/>
<resources><primitive id="web" class="ocf" provider="pacemaker" type="Dummy"/></resources><constraints/><acls>
<acl_target id="eve"><role id="r"/></acl_target><acl_target id="dan"><role id="r"/><role id="d"/></acl_target>
<acl_role id="r"><acl_permission id="r1" kind="read" xpath="/cib"/>
<acl_permission id="r2" kind="write" xpath="//nvpair[@name='target-role']"/></acl_role>
<acl_role id="d"><acl_permission id="d1" kind="deny" xpath="//primitive"/></acl_role></acls></configuration><status/></cib>"""


@pytest.mark.parametrize(
    ("user", "attributes", "inner", "allowed"),
    [
        ("eve", "", '<nvpair id="p" name="target-role" value="Stopped"/>', True),
        ("eve", "", '<nvpair id="p" name="is-managed" value="false"/>', False),
        ("eve", "", "", False),  # it contains nothing that may be written
        ("eve", 'score="5"', '<nvpair id="p" name="target-role" value="Stopped"/>', False),
        ("dan", "", '<nvpair id="p" name="target-role" value="Stopped"/>', False),
    ],
)
def test_a_user_who_may_write_a_value_may_create_its_set(user: str, attributes: str, inner: str, allowed: bool) -> None:
    xml = f'<primitive id="web"><meta_attributes id="m" {attributes}>{inner}</meta_attributes></primitive>'
    outcome = apply(Cib.parse(LIMITED), Operation(kind="modify", section="resources", xml=xml.encode(), user=user))
    assert outcome.rc == (ExitCode.OK if allowed else ExitCode.INSUFFICIENT_PRIV), outcome.message


def test_users_cannot_grant_themselves_access() -> None:
    document = restricted()
    for operation in (
        Operation(
            kind="create",
            section="acls",
            user="ann",
            xml=b'<acl_role id="all"><acl_permission id="all-1" kind="write" xpath="/cib"/></acl_role>',
        ),
        Operation(kind="delete", xpath="//acls", user="ann"),
        Operation(kind="modify", xml=b'<nvpair id="o-acl" value="false"/>', user="ann"),
        Operation(kind="modify", xml=b'<acl_permission id="v-1" kind="write"/>', user="ann"),
        Operation(kind="erase", force=True, user="ann"),
        Operation(kind="bump", user="ann"),
        Operation(kind="create", section="nodes", xml=b'<node id="9" uname="n9"/>', user="bob"),
    ):
        outcome = apply(document, operation)
        assert outcome.rc == ExitCode.INSUFFICIENT_PRIV, operation
        assert outcome.reports[0].code == acl.CODE


def test_delete_all_of_the_status_empties_it_and_terminates() -> None:
    """The element itself stays, so it must not be matched again and again."""
    cib = Cib.empty(feature_set="3.16.1", cluster_name="c")
    assert (
        apply(
            cib, Operation(kind="modify", section="status", xml=b'<status><node_state id="1" uname="n1"/></status>')
        ).rc
        == 0
    )
    outcome = apply(cib, Operation(kind="delete-all", section=None, xml=b"<status/>"))
    assert outcome.rc == 0 and len(cib.status) == 0


@pytest.mark.parametrize("kind", ["delete", "delete-all"])
@pytest.mark.parametrize(
    ("section", "xml", "rc"),
    [
        (None, b"<configuration/>", ExitCode.CONFIG),
        (None, b"<configuration><resources/></configuration>", ExitCode.CONFIG),
        ("configuration", b"<resources/>", ExitCode.CONFIG),
        ("acls", b"<acls><acls/><acls/></acls>", ExitCode.DATAERR),
    ],
)
def test_no_deletion_takes_away_the_configuration_or_names_a_section_within_itself(
    kind: str, section: str | None, xml: bytes, rc: int
) -> None:
    document = rich()
    before = document.serialize()
    assert apply(document, Operation(kind=kind, section=section, xml=xml)).rc == rc
    assert document.serialize() == before


def test_a_patch_set_is_in_the_order_of_the_document() -> None:
    """Deletions come first, and a move comes after the changes inside the moved element, as in Pacemaker's
    `crm_diff`.
    """
    old = (
        '<cib epoch="1"><configuration><nodes><node id="1"/><node id="2"/><node id="3"><x id="x"/></node></nodes>'
        "<tags/></configuration></cib>"
    )
    new = (
        '<cib epoch="2"><configuration><nodes><node id="3"><x id="x" a="1"/></node><node id="1" uname="a"/><node id="4"/></nodes>'
        '<tags><tag id="t"/></tags></configuration></cib>'
    )
    changes = etree.fromstring(create_patchset(Cib.parse(old.encode()), Cib.parse(new.encode()))).iter("change")
    assert [
        (change.get("operation"), str(change.get("path")).removeprefix("/cib/configuration/")) for change in changes
    ] == [
        ("delete", "nodes/node[@id='2']"),
        ("modify", "/cib"),
        ("modify", "nodes/node[@id='3']/x[@id='x']"),
        ("move", "nodes/node[@id='3']"),
        ("modify", "nodes/node[@id='1']"),
        ("create", "nodes"),
        ("create", "tags"),
    ]


def tags(name: str, count: int) -> bytes:
    """Return `count` tags that all refer to the resource `a`."""
    return (
        "<tags>" + "".join(f'<tag id="{name}{n}"><obj_ref id="a"/></tag>' for n in range(count)) + "</tags>"
    ).encode()


@pytest.mark.parametrize(
    "operation",
    [
        Operation(kind="delete", xpath="//tags"),
        Operation(kind="delete-all", xpath="//tag"),
        Operation(kind="replace", section="tags", xml=tags("new", 1)),
        Operation(kind="replace", section="tags", xml=tags("new", 30_000)),
    ],
    ids=["at once", "one by one", "for another", "for as many others"],
)
def test_many_elements_may_name_the_same_resource(operation: Operation) -> None:
    """All managers remove them at the same moment, and would count as hung if that took quadratic time."""
    document = Cib.parse(b"<cib><configuration>" + tags("old", 30_000) + b"</configuration><status/></cib>")
    document.ids()
    assert apply(document, operation, validate=False).rc == 0
    assert len(document.references().get("a", ())) == (operation.xml or b"").count(b"<tag ")
