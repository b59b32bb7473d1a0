"""Tests of parsing the configuration language into XML elements, and of rendering them back to the same lines."""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.tools.shell.language.kinds import KIND_BY_KEYWORD, ConfigObject, Element, assign_ids
from quorate.tools.shell.language.lexer import LanguageError, split_line
from quorate.tools.shell.language.parse import parse, parsed_object_kind
from quorate.tools.shell.language.render import render
from quorate.tools.shell.language.render_sets import RenderOptions
from quorate.tools.shell.language.sets import ParseContext, normalize_score
from tests.messages import pattern_of


def agent(spec: str) -> tuple[str, str | None, str]:
    parts = spec.split(":")
    return (
        ("ocf", "heartbeat", spec) if len(parts) == 1 else (parts[0], parts[1] if len(parts) == 3 else None, parts[-1])
    )


CONTEXT = ParseContext(find_element=lambda id: None, resolve_agent=agent)


def element_of(line: str) -> Element:
    return parse(split_line(line), CONTEXT, nodes=["node1", "node2"])


def shown(line: str) -> str:
    words = split_line(line)
    element = element_of(line)
    for mark in list(element.iter("member")):
        mark.tag = "primitive"
    kind = parsed_object_kind(words, element)
    config_object = ConfigObject(kind=kind, id=element.get("uname") or element.get("id") or "", element=element)
    return render(config_object, RenderOptions(nodes=["node1", "node2"]), single_line=True)


@pytest.mark.parametrize(
    "line",
    [
        "primitive d Dummy",
        'primitive d ocf:pacemaker:Dummy params fake=1 state="/run/x" op monitor interval=10s timeout=20s meta priority=1',
        "primitive d Dummy params 2: rule #uname eq node1 fake=n1 params 1: fake=other",
        "primitive d Dummy op monitor interval=10s op_params OCF_CHECK_LEVEL=10",
        "primitive d @t params fake=1",
        "primitive d Dummy params fake",
        'primitive d Dummy params drive="C:"',
        "fencing_topology node2: a node1: a",
        "primitive d Dummy params @x-fake:fake",
        "primitive f stonith:fence_x params ip=1.2.3.4 utilization cpu=1",
        "primitive d Dummy operations $id=d-ops op start interval=0 timeout=20s",
        "rsc_template t Dummy params fake=1",
        'group g a b description="my group" meta target-role=Stopped',
        "clone c a meta interleave=true",
        "ms m a meta master-max=1",
        'bundle b docker image="pcmk:http" replicas=3 network ip-range-start=10.0.0.1 port-mapping id=p port=80 '
        'storage storage-mapping id=s source-dir="/a" target-dir="/b" primitive a meta priority=1',
        "location l a 100: node1",
        "location l a role=Promoted -inf: node1",
        "location l a resource-discovery=never -inf: node1",
        "location l /web.*/ +inf: node1",
        "location l { a b } inf: node1",
        "location l a rule 100: #uname eq node1 or pingd number:lte 0",
        "location l a rule -inf: not_defined pingd rule pingd: defined pingd",
        "location l a rule -inf: site ne param{site} or size number:lt meta{least-size}",
        "location l a rule $role=Master date spec hours=9-16 weekdays=1-5",
        "location l a rule date in start=2030-01-01 end=2031-01-01 and date gt 2030-01-01",
        "location l a rule date in start=2030-01-01 months=3",
        "colocation c inf: a b",
        "colocation c -inf: a:Started b node-attribute=rack",
        "colocation c inf: ( a b ) c:Promoted",
        "order o a b",
        "order o Mandatory: a:promote b:start symmetrical=false",
        "order o Serialize: ( a b ) [ c d ] e",
        "order o Mandatory: [ a b sequential=true ] c",
        "rsc_ticket t ticketA: a loss-policy=fence",
        "rsc_ticket t ticketA: a b:Promoted",
        "property cib-bootstrap-options: no-quorum-policy=stop",
        "rsc_defaults x: rule #uname eq node1 resource-stickiness=5",
        "op_defaults op-options: timeout=30s",
        "fencing_topology st1 st2,st3",
        "fencing_topology node1: st1 node2: st2 st1",
        "fencing_topology attr:rack=a st1",
        "fencing_topology pattern:node.* st1",
        'fencing_topology "attr:rack=row 1" st1',
        "node 1: node1 attributes rack=a utilization cpu=4",
        "node 9: node9:remote",
        "node node9",
        "tag t a b",
        "role r read cib write meta:d1:target-role deny xpath:\"//x[@id='y']\" read attr:id type:primitive",
        "role r write property:maintenance-mode read node write nodeattr:standby write location:a read status",
        "acl_target u r1 r2",
        "acl_group staff r1",
        'alert a "/x" attributes a=b meta timeout=1s select nodes attributes { x y } to "/r" attributes z=1 to "/s"',
    ],
)
def test_a_parsed_line_is_rendered_unchanged(line: str) -> None:
    assert shown(line) == line


@pytest.mark.parametrize(
    ("line", "same"),
    [
        ("order o mandatory: a b", "order o Mandatory: a b"),
        ("order o 0: a b", "order o Optional: a b"),
        ("order o 100: a b", "order o Mandatory: a b"),
        ("location l a mandatory: node1", "location l a inf: node1"),
        ("master m a", "ms m a"),
        ("collocation c inf: a b", "colocation c inf: a b"),
        ("role r read xpath:/cib", "role r read cib"),
        ("role r deny ref:a ref:b", "role r deny ref:a deny ref:b"),
        ("role r write type:op type:rule attr:x", "role r write attr:x type:op write attr:x type:rule"),
        ("role r deny type:op attr:x attr:y", "role r deny attr:x type:op deny attr:y type:op"),
        ("location l a $resource-discovery=never 1: node1", "location l a resource-discovery=never 1: node1"),
        ("tag t: a b", "tag t a b"),
        ("node $id=7 n7", "node 7: n7"),
        ("primitive d Dummy fake=1", "primitive d Dummy params fake=1"),
        (
            "primitive d Dummy op monitor interval=10s depth=1",
            "primitive d Dummy op monitor interval=10s op_params depth=1",
        ),
        ("promotable c a", "clone c a meta promotable=true"),
        ("property maintenance-mode=true", "property cib-bootstrap-options: maintenance-mode=true"),
        ("order o Mandatory: (a b) c", "order o Mandatory: ( a b ) c"),
        ("order o (a:start b:start)[c d] e", "order o ( a:start b:start ) [ c d ] e"),
        ("colocation c inf: (a) b", "colocation c inf: ( a ) b"),
        ("rsc_ticket t ticketA: (a b)", "rsc_ticket t ticketA: ( a b )"),
        ("location l {a b} inf: node1", "location l { a b } inf: node1"),
        ("location l {(a b)} inf: node1", "location l { ( a b ) } inf: node1"),
        ("alert a /x select fencing attributes delay=3", 'alert a "/x" select fencing attributes delay=3'),
        ("alert a /x select attributes {x y} to {/r}", 'alert a "/x" select attributes { x y } to "/r"'),
        ("alert a /x to {/r attributes b={c}}", 'alert a "/x" to "/r" attributes b="{c}"'),
        ("primitive id=d Dummy", "primitive d Dummy"),
        ("primitive $id=d Dummy", "primitive d Dummy"),
        ("tag $id=t a b", "tag t a b"),
        ("location l a rule date lt start=2030", "location l a rule date lt 2030"),
    ],
)
def test_other_spellings_are_shown_in_the_usual_one(line: str, same: str) -> None:
    assert shown(line) == same


@pytest.mark.parametrize(
    ("line", "complaint"),
    [
        ("primitive d", "needs more arguments"),
        ("primitive d Dummy op", "name of an operation"),
        ("primitive d Dummy op monitor 10s", "interval= must come before"),
        ("group g a a", "named twice"),
        ("group g", "needs more arguments"),
        ("bundle b lxc image=x", "expected one of"),
        ("location l a node1", "expected SCORE: NODE"),
        ("location l a abc: node1", "is not a score"),
        ("location l a 1: node1 node2", "cannot be understood"),
        ("location l a rule 1: a eq b and c eq d or e eq f", "cannot be mixed"),
        ("location l a rule 1: a frob b", "expected a comparison"),
        ("location l a rule 1: date in start=1", "in needs"),
        ("colocation c a b", "expected SCORE:"),
        ("colocation c inf: a:frob b", "is not a role"),
        ("colocation c inf: ( a b", "not closed"),
        ("colocation c inf: a b )", "no opening bracket"),
        ("colocation c inf: ( a b ) c node-attribute=x", "cannot be used with resource sets"),
        ("order o Always: a b", "not an ordering kind"),
        ("order o a:frob b", "is not an action"),
        ("order o ( a [ b ] )", "cannot be nested"),
        ("rsc_ticket t ticketA a", "a colon"),
        ("rsc_ticket t ticketA: a loss-policy=frob", "not a possible value"),
        ("property x", "cannot be understood"),
        ("property x=", "has no value"),
        ("node n:frob", "expected NAME"),
        ("role r frob cib", "expected read, write, deny"),
        ("role r read frob", "not a specification"),
        ("user u role:r", "acl_target"),
        ("alert a /x select frob", "expected nodes"),
        ("alert a /x select attributes b=c", "expected nodes"),
        ("location l {a b inf: node1", "expected a resource"),
        ("primitive d Dummy params a=1 $id=x", "comes first in its list"),
        ("tag t", "needs more arguments"),
        ("tag t : a", "colon must directly follow the id"),
        ("fencing_topology node1 : st1", "colon must directly follow the target"),
        ("colocation c inf: ( ) a", "a resource set is empty"),
        ("property id=x a=b", r"say '\$id=x'"),
        ("location l a Inf: node1", "is not a score"),
        ("xml <primitive", "not well-formed"),
        ("xml \"<nvpair id='x'/>\"", "not a configuration object"),
        ("frobnicate x", "does not begin a configuration object"),
    ],
)
def test_syntax_errors_are_reported(line: str, complaint: str) -> None:
    with pytest.raises(LanguageError, match=complaint):
        element_of(line)


@pytest.mark.parametrize(
    ("text", "value"),
    [("inf", "INFINITY"), ("-inf", "-INFINITY"), ("+INFINITY", "+INFINITY"), ("Mandatory", "INFINITY"), ("5", "5")],
)
def test_scores_are_read_in_each_spelling(text: str, value: str) -> None:
    assert normalize_score(text) == value


def test_a_word_as_score_is_an_attribute() -> None:
    assert parse("location l r rule pingd: defined pingd".split(), CONTEXT)[0].attrib == {"score-attribute": "pingd"}


def test_ids_are_made_of_their_parents() -> None:
    element = element_of(
        "primitive d Dummy params rule #uname eq node1 fake=1 params fake=2 op monitor interval=10s x=1"
    )
    assign_ids(element, {"d"})
    assert [child.get("id") for child in element.iter(etree.Element) if child.get("id")] == [
        "d",
        "d-instance_attributes",
        "d-instance_attributes-rule",
        "d-instance_attributes-rule-expression",
        "d-instance_attributes-fake",
        "d-instance_attributes-0",
        "d-instance_attributes-0-fake",
        "d-monitor-10s",
        "d-monitor-10s-instance_attributes",
        "d-monitor-10s-instance_attributes-x",
    ]


def test_an_id_that_is_taken_gets_a_number() -> None:
    element = element_of("location l a rule 1: x eq y")
    assign_ids(element, {"l", "l-rule"})
    assert element[0].get("id") == "l-rule-0"


def test_names_that_cannot_be_ids_are_sanitized() -> None:
    element = element_of("node n attributes #health-x=red")
    assign_ids(element, {"n"})
    assert element[0][0].get("id") == "n-instance_attributes-_health-x"


def test_elements_that_the_language_cannot_express_are_shown_as_xml() -> None:
    text = '<rsc_location id="l" rsc="a"><rule id="r" score="1"><rule id="s" score="2"/></rule></rsc_location>'
    element = etree.fromstring(text)
    line = render(ConfigObject(kind=KIND_BY_KEYWORD["location"], id="l", element=element), RenderOptions())
    assert line.startswith("xml <rsc_location")
    assert split_line(line.replace("\\\n", " "))[0] == "xml"


def test_passwords_are_obscured_in_both_forms() -> None:
    element = element_of("primitive f stonith:fence_x params password=secret")
    assign_ids(element, {"f"})
    config_object = ConfigObject(kind=KIND_BY_KEYWORD["primitive"], id="f", element=element)
    how = RenderOptions(is_hidden=lambda name, _: name == "password")
    assert 'password="******"' in render(config_object, how)
    element.set("unknown", "attribute")
    assert "secret" not in render(config_object, how)


def test_a_document_type_is_not_accepted() -> None:
    with pytest.raises(LanguageError, match=pattern_of("configuration.doctype")):
        parse(["xml", '<!DOCTYPE x [<!ENTITY e "y">]><primitive id="d"/>'], CONTEXT)


def test_a_pair_with_an_id_that_others_refer_to() -> None:
    line = "primitive d Dummy params $shared:state=1 op monitor interval=10s op_params $depth=2"
    element = element_of(line)
    assign_ids(element, {"d"})
    pairs = {pair.get("id"): (pair.get("name"), pair.get("value")) for pair in element.iter("nvpair")}
    assert pairs == {"shared": ("state", "1"), "depth": ("depth", "2")}
    config_object = ConfigObject(kind=KIND_BY_KEYWORD["primitive"], id="d", element=element)
    assert render(config_object, RenderOptions(referenced_ids={"shared"}), single_line=True).startswith(
        "primitive d Dummy params $shared:state=1 op"
    )


def test_an_id_that_loading_makes_again_is_not_shown() -> None:
    element = element_of("primitive d Dummy params state=1 fake=2")
    group = etree.Element("group", id="g")
    group.append(element)
    assign_ids(element, {"d"})
    config_object = ConfigObject(kind=KIND_BY_KEYWORD["primitive"], id="d", element=element)
    referenced = {"d-instance_attributes-state"}
    assert (
        render(config_object, RenderOptions(referenced_ids=referenced), single_line=True)
        == "primitive d Dummy params state=1 fake=2"
    )
    element[0].set("id", "other")
    assert "$d-instance_attributes-state:state=1 fake=2" in render(
        config_object, RenderOptions(referenced_ids=referenced), single_line=True
    )


@pytest.mark.parametrize(
    ("text", "source", "value"),
    [
        ("param{site}", "param", "site"),
        ("meta{a-b}", "meta", "a-b"),
        ("literal{x}", "literal", "x"),
        ('"param{a b}"', "param", "a b"),
        ('"other{x}"', None, "other{x}"),
    ],
)
def test_an_expression_may_name_the_source_of_its_value(text: str, source: str | None, value: str) -> None:
    line = f"location l a rule -inf: site ne {text}"
    (expression,) = element_of(line).iter("expression")
    assert (expression.get("value-source"), expression.get("value")) == (source, value)
    assert shown(line) == line


def test_a_stored_literal_that_looks_like_a_source_is_shown_as_xml() -> None:
    element = element_of("location l a rule -inf: site ne x")
    element[0][0].set("value", "param{x}")
    location = ConfigObject(kind=KIND_BY_KEYWORD["location"], id="l", element=element)
    assert render(location, RenderOptions(nodes=[]), single_line=True).startswith("xml ")
