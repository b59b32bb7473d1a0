"""Tests for `model/cib/paths`: which searches are quick, that they match XPath, and how a change names what was
found.
"""

from __future__ import annotations

import time

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from lxml import etree

from quorate.model.cib import Cib, Operation, apply, paths
from quorate.model.cib.document import Element

CIB = b"""<cib><configuration><crm_config/><nodes/><resources>
<group id="g"><primitive id="a" class="ocf"><meta_attributes id="am"><nvpair id="x" name="x" value="1"/></meta_attributes></primitive>
<primitive id="b" class="lsb"/></group><primitive id="c" class="ocf"/><!-- one --><!-- two --></resources>
<constraints><rsc_location id="l"><rule id="r" score="1"><rule id="s"><expression id="e" attribute="a" operation="defined"/></rule>
<expression id="f" attribute="b" operation="defined"/></rule></rsc_location></constraints></configuration>
<status><node_state id="1" uname="n1" crmd="online"><lrm id="1"><lrm_resources><lrm_resource id="a"><lrm_rsc_op id="a_last_0"/>
</lrm_resource></lrm_resources></lrm></node_state></status></cib>"""

QUICK = [
    "/cib/status",
    "//primitive",
    "//primitive[@id='a']",
    '//*[@id="a"]',
    "//primitive[@class='ocf' and @id='c']",
    "//primitive[@class='lsb' or @id='c']",
    "/cib/configuration/resources/group/primitive[2]",
    "//group/primitive[@class][1]",
    "//nvpair[@name='x']/@value",
    "//node_state[@crmd='online']//lrm_rsc_op",
    "//rule//expression",
    "//rule/expression",
    "//rule//rule/expression",
    "//resources//*",
    "//*//*//nvpair",
    "//nosuch",
]
SLOW = [
    "", "primitive", "//primitive[1]", "//comment()", "//a | //b", "count(//a)", "//a[b]", "//a[@x='1'", "//a[@x=1]", "//a/..",
    "//a[not(@x)]", "//a[@vendor @x]", "//a[@brand @x='1']", "//a[@vendor@x]",
    "//*[count(//*)>1]", "//@id", "//a[@b='1' and]", "//a//b//c//d//e", "//a" + "[@a]" * 20, "//a[@b='" + "x" * 5000 + "']",
]  # fmt: skip


def found(cib: Cib, search: str) -> list[Element]:
    result = []
    for match in etree.XPath(search)(cib.root):
        result.append(match if isinstance(match, etree._Element) else match.getparent())
    return result


@pytest.mark.parametrize("search", QUICK)
def test_a_quick_search_finds_what_xpath_finds(search: str) -> None:
    cib = Cib.parse(CIB)
    assert paths.is_quick_search(search) and paths.quick_search(cib.root, search) == found(cib, search)


steps = st.tuples(
    st.sampled_from(["/", "//"]),
    st.sampled_from(["cib", "configuration", "group", "primitive", "rule", "expression", "lrm_resource", "*"]),
    st.sampled_from(["", "[@id]", "[@id='a']", "[@class='ocf' or @id='r']"]),
)


@settings(max_examples=150, deadline=None)
@given(st.lists(steps.map("".join), min_size=1, max_size=4).map("".join), st.sampled_from(["", "/@id"]))
def test_every_quick_search_finds_the_same_as_xpath(path: str, end: str) -> None:
    cib = Cib.parse(CIB)
    assert paths.quick_search(cib.root, path + end) == found(cib, path + end)


@pytest.mark.parametrize("search", SLOW)
def test_all_other_searches_are_left_to_the_client(search: str) -> None:
    assert not paths.is_quick_search(search) and paths.quick_search(Cib.parse(CIB).root, search) is None


def test_a_descendant_search_is_not_quadratic_in_the_document_size() -> None:
    """The agent `rabbitmq-cluster` runs this search on a live cluster."""
    operations = "".join(f'<lrm_resource id="r{n}"><lrm_rsc_op id="o{n}"/></lrm_resource>' for n in range(20_000))
    cib = Cib.parse(
        f'<cib><configuration/><status><node_state id="1" crmd="online">{operations}</node_state></status></cib>'.encode()
    )
    began = time.process_time()
    assert paths.quick_search(cib.root, "//node_state[@crmd='online']//nvpair[@name='rmq-cookie']") == []
    assert time.process_time() - began < 1


def test_a_change_names_what_was_found_by_ids_and_by_what_was_asked() -> None:
    cib = Cib.parse(CIB)
    search = "//nvpair[@name='x' and @value='1']"
    path = paths.single_match_path(paths.affected_matches("modify", found(cib, search)), search)
    group = "/cib/configuration/resources/group[@id='g']/primitive[@id='a']"
    assert path == f"{group}/meta_attributes[@id='am']/nvpair[@id='x'][@name='x'][@value='1']"
    change = Operation(kind="modify", xpath=path, xml=b'<nvpair id="x" value="2"/>')
    assert apply(cib, change, validate=False).rc == 0
    assert apply(cib, change, validate=False).rc == 105  # somebody was faster


@pytest.mark.parametrize(
    "search", ["//primitive", "//*[@id]", "//comment()", "//rule | //lrm_resource", "//expression"]
)
def test_deletions_remove_what_was_found(search: str) -> None:
    ours, theirs = Cib.parse(CIB), Cib.parse(CIB)
    deletions = paths.deletion_patch(paths.affected_matches("delete-all", found(ours, search)), search)
    assert all(paths.is_absolute_path(deletion.get("path", "")) for deletion in etree.fromstring(deletions))
    assert apply(ours, Operation(kind="patch", xml=deletions), validate=False).rc == 0
    assert apply(theirs, Operation(kind="delete-all", xpath=search), validate=False).rc == 0
    assert etree.tostring(ours.root) == etree.tostring(theirs.root)
