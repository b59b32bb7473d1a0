"""Test that patch set paths resolve to the same elements as XPath, also after changes."""

from __future__ import annotations

import hypothesis.strategies as st
from hypothesis import given
from lxml import etree

from quorate.model.cib.patch_paths import INDEX_THRESHOLD, PathFinder, index_keys

NAMES = ("a", "b", "c")
TAGS = ("x", "y-z")


@st.composite
def trees(draw: st.DrawFn, depth: int = 3) -> etree._Element:
    element = etree.Element(draw(st.sampled_from(TAGS)))
    for name in ("id", "id-ref", "name"):
        if draw(st.booleans()):
            element.set(name, draw(st.sampled_from(NAMES)))
    for _ in range(draw(st.integers(0, 4)) if depth else 0):
        element.append(etree.Comment("n") if draw(st.integers(0, 9)) == 0 else draw(trees(depth - 1)))
    return element


TESTS = st.builds("[@{}='{}']".format, st.sampled_from(("id", "id-ref", "name")), st.sampled_from(NAMES)) | st.just(
    "[2]"
)
STEPS = st.builds(lambda tag, tests: f"/{tag}{''.join(tests)}", st.sampled_from(TAGS), st.lists(TESTS, max_size=2))
PATHS = st.lists(STEPS, min_size=1, max_size=3).map("".join)


def by_xpath(root: etree._Element, path: str) -> etree._Element | None:
    return next(iter(root.xpath(path)), None)


@given(
    trees(),
    st.lists(st.tuples(PATHS, st.sampled_from(("look", "remove", "rename"))), max_size=12),
    st.sampled_from(NAMES),
)
def test_paths_resolve_like_xpath(top: etree._Element, todo: list[tuple[str, str]], name: str) -> None:
    root = etree.Element("cib")
    root.append(top)
    finder = PathFinder(root)
    for _ in range(INDEX_THRESHOLD):
        finder.find("/cib")
    for path, then in todo:
        element = finder.find(f"/cib{path}")
        assert element is by_xpath(root, f"/cib{path}")
        if element is None or then == "look":
            continue
        if then == "remove":
            finder.on_remove(element)
            parent = element.getparent()
            assert parent is not None
            parent.remove(element)
        else:
            before = index_keys(element)
            element.set("id", name)
            finder.on_attributes_changed(element, before)
