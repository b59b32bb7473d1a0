"""The XPaths of access lists: every node evaluates them for each request and each change of a restricted user.

Decided here: which of them are evaluated. Their time must grow with the document and no faster, and every node must come to the same
result, so that a time limit is no way out. These are the quick searches of `searches`, whose tests may also have `not`, `!=`, `contains`
and `starts-with`, and up to BRANCHES_MAX of them with `|` between.
"""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.patterns import lazy_pattern
from quorate.model.sentences import Said, Sentence, say

from . import searches
from .document import Cib, CibError, Element, parse_fragment

BRANCHES_MAX = 8
PERMISSIONS = ("acl_permission", "read", "write", "deny")
_BRANCH = lazy_pattern(r"""(?:[^|'"]|'[^']*'|"[^"]*")+""")


def found(root: Element, xpath: str) -> list[Element] | None:
    """The elements that an XPath names; an attribute stands for the element that has it, as in Pacemaker. None: it is not evaluated."""
    if xpath.strip() == "/":
        return [root]
    elements: list[Element] = []
    for each in _branches(xpath):
        here = searches.quick(root, each, searches.TESTS_OF_LISTS)
        if here is None:
            return None
        elements += here
    return elements


def is_evaluated(xpath: str) -> bool:
    return xpath.strip() == "/" or all(searches.is_quick(each, searches.TESTS_OF_LISTS) for each in _branches(xpath))


def _branches(xpath: str) -> list[str]:
    """The searches that an XPath joins with `|`. Where they cannot be told apart, the result is one text that is no search."""
    branches = _BRANCH.findall(xpath)
    return [each.strip() for each in branches] if "|".join(branches) == xpath and 0 < len(branches) <= BRANCHES_MAX else [""]


def not_evaluated(top: Element) -> Iterator[tuple[str, Sentence]]:
    """(id of the permission, what is wrong) for each XPath at or below `top` that counts for nothing. `top`: also a patch set."""
    for element in top.iter(*PERMISSIONS, "change-attr"):
        is_patch = element.tag == "change-attr"
        xpath = element.get("value" if is_patch else "xpath")
        if xpath is not None and not (is_patch and element.get("name") != "xpath") and not is_evaluated(xpath):
            yield element.get("id", "xpath"), say("configuration.slow-list", xpath=xpath[:200])


def objection(cib: Cib, xml: bytes | None) -> Said:
    """Why a change must not bring this in; "" when it may. What the lists have already is no news."""
    if xml is None or b"xpath" not in xml:
        return ""
    try:
        top = parse_fragment(xml)
    except CibError:
        return ""  # who applies it says what is wrong with it
    lists = cib.section("acls")
    known = {text for _, text in not_evaluated(lists)} if lists is not None else set()
    return next((say("flaws.at", place=id, problem=text) for id, text in not_evaluated(top) if text not in known), "")
