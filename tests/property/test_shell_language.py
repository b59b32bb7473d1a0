"""Test that every configuration object is unchanged after it is rendered, split into words and parsed again."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st
from lxml import etree

from quorate.tools.shell.language.kinds import KIND_BY_KEYWORD, ConfigObject
from quorate.tools.shell.language.lexer import logical_lines, quote_value, split_line
from quorate.tools.shell.language.parse import parse
from quorate.tools.shell.language.render import canonical_form, render
from quorate.tools.shell.language.render_sets import RenderOptions
from quorate.tools.shell.language.sets import ParseContext

TEXT = st.text(st.characters(exclude_categories=("Cs", "Cc"), exclude_characters="\x85\u2028\u2029"), max_size=12)
NAME = st.from_regex(r"[a-z_#][a-z0-9_.-]{0,8}", fullmatch=True)
ID = st.from_regex(r"[a-z_][a-z0-9_.-]{0,6}", fullmatch=True)
CONTEXT = ParseContext(find_element=lambda id: None, resolve_agent=lambda spec: ("ocf", "heartbeat", spec))


@given(TEXT)
def test_a_value_round_trips(value: str) -> None:
    assert split_line(f"x={quote_value(value)}") == [f"x={value}"]


def _pairs(parent: etree._Element, tag: str, pairs: dict[str, str]) -> None:
    if pairs:
        holder = etree.SubElement(parent, tag)
        for name, value in pairs.items():
            etree.SubElement(holder, "nvpair", name=name, value=value)


PAIRS = st.dictionaries(NAME, TEXT, max_size=3)


@given(ID, PAIRS, PAIRS, st.lists(st.tuples(st.sampled_from(["monitor", "start"]), TEXT), max_size=2), TEXT)
def test_a_primitive_round_trips(
    name: str, parameters: dict[str, str], meta: dict[str, str], operations: list[tuple[str, str]], about: str
) -> None:
    element = etree.Element("primitive", id=name, attrib={"class": "ocf", "provider": "heartbeat", "type": "Dummy"})
    element.set("description", about)
    _pairs(element, "instance_attributes", parameters)
    if operations:
        holder = etree.SubElement(element, "operations")
        for action, interval in operations:
            etree.SubElement(holder, "op", name=action, interval=interval)
    _pairs(element, "meta_attributes", meta)
    text = render(ConfigObject(kind=KIND_BY_KEYWORD["primitive"], id=name, element=element), RenderOptions())
    (line,) = logical_lines(text)
    words = ["xml", line.text[4:]] if line.text.startswith("xml ") else split_line(line.text)
    assert canonical_form(parse(words, CONTEXT)) == canonical_form(element)


@given(
    st.lists(
        st.tuples(
            st.lists(ID, min_size=1, max_size=3, unique=True),
            st.sampled_from(["", "start", "promote"]),
            st.sampled_from(
                [{}, {"sequential": "false"}, {"require-all": "false"}, {"sequential": "false", "require-all": "false"}]
            ),
        ),
        min_size=1,
        max_size=4,
    )
)
def test_resource_sets_round_trip(sets: list[tuple[list[str], str, dict[str, str]]]) -> None:
    element = etree.Element("rsc_order", id="o", kind="Mandatory")
    for members, action, attributes in sets:
        holder = etree.SubElement(element, "resource_set", attributes)
        if action:
            holder.set("action", action)
        for member in members:
            etree.SubElement(holder, "resource_ref", id=member)
    text = render(ConfigObject(kind=KIND_BY_KEYWORD["order"], id="o", element=element), RenderOptions())
    (line,) = logical_lines(text)
    words = ["xml", line.text[4:]] if line.text.startswith("xml ") else split_line(line.text)
    assert canonical_form(parse(words, CONTEXT)) == canonical_form(element)
