"""Access control lists: what a user may see of a CIB, and what each permission covers.

Pure functions of a document and a user (with the user's groups, which the caller looks up). `root` and `hacluster` are
not restricted, nor is the cluster itself, which names no user, nor anybody while `enable-acl` is false. For all others nothing is
allowed that no permission grants; where permissions of several roles meet on one element, deny wins over write and write over
read. What is said about an element holds for what stands inside it, until something deeper says otherwise. Whether a change is
allowed is decided in `acl_changes`.

Source: Pacemaker Explained, "Access Control Lists".
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager

import msgspec
from lxml import etree

from quorate.model.patterns import lazy_pattern
from quorate.model.sentences import Said, Sentence, say

from . import paths
from .document import Cib, CibError, Element, attributes_of, parse_fragment
from .options import options_at

CODE = "acl-denied"
UNRESTRICTED = frozenset({"root", "hacluster"})


class Access(enum.IntEnum):
    """What is allowed; the order decides when several permissions name one element."""

    NOTHING = 0
    READ = 1
    WRITE = 2
    DENY = 3


READABLE = (Access.READ, Access.WRITE)


class AclRule(msgspec.Struct, frozen=True, kw_only=True):
    """A permission as it was written: what it says stays, whatever a change does to its element."""

    kind: Access
    xpath: str | None = None
    reference: str | None = None
    tag: str | None = None
    attribute: str | None = None


_KINDS = {"read": Access.READ, "write": Access.WRITE, "deny": Access.DENY}


class Permissions:
    """Rules laid over one document as it stands; what they cover is remembered when the document changes. `is_other`: of elements to
    which a grant by id alone does not extend (`acl_changes`)."""

    __slots__ = ("attributes", "elements")

    def __init__(self, cib: Cib, rules: Iterable[AclRule], is_other: Callable[[Element], bool] | None = None) -> None:
        self.elements: dict[Element, Access] = {}
        self.attributes: dict[Element, dict[str, Access]] = {}
        for rule in rules:
            targets = _targets(cib, rule)
            if (
                targets is None and rule.kind is Access.DENY
            ):  # what was to be hidden is not known: no grant counts, wherever it stands
                self.elements, self.attributes = {cib.root: Access.DENY}, {}
                return
            by_id = rule.xpath is None and rule.tag is None and rule.kind is not Access.DENY
            for element in targets or ():
                if not (by_id and is_other is not None and is_other(element)):
                    self._lay(rule, element)

    def _lay(self, rule: AclRule, element: Element) -> None:
        if rule.attribute is None:
            self.elements[element] = max(rule.kind, self.elements.get(element, Access.NOTHING))
        else:
            known = self.attributes.setdefault(element, {})
            known[rule.attribute] = max(rule.kind, known.get(rule.attribute, Access.NOTHING))

    def access(
        self, element: Element, attribute: str | None = None, former: Mapping[Element, Element] | None = None
    ) -> Access:
        """What is allowed for an element, or for one of its attributes: the nearest word above it counts. `former`: the parents of
        elements that were taken out since."""
        if attribute is not None and (own := self.attributes.get(element, {}).get(attribute)) is not None:
            return own
        current: Element | None = element
        while current is not None:
            if (found := self.elements.get(current)) is not None:
                return found
            above = current.getparent()
            current = former.get(current) if above is None and former else above
        return Access.NOTHING

    def may_read(self, element: Element, attribute: str | None = None) -> bool:
        return self.access(element, attribute) in READABLE

    def may_write(
        self, element: Element, attribute: str | None = None, former: Mapping[Element, Element] | None = None
    ) -> bool:
        return self.access(element, attribute, former) is Access.WRITE


def is_restricted(cib: Cib, user: str | None, now: int = 0) -> bool:
    """Whether access lists apply to the user, as of wall second `now`."""
    return bool(user) and user not in UNRESTRICTED and options_at(cib, now).enable_acl


@contextmanager
def shown(cib: Cib, user: str | None, groups: Collection[str] = (), now: int = 0) -> Iterator[Cib | None]:
    """The document as the user may see it; None when nothing of it may be seen. The given one for the unrestricted.

    An element that may not be read but holds one that may is shown without attributes other than its id; comments are not shown.
    Meanwhile the rest is missing in `cib`, which nobody else may use: a copy of a large document takes longer than all else here.
    """
    if not is_restricted(cib, user, now):
        yield cib
        return
    assert user is not None
    with reduced(cib.root, Permissions(cib, permissions_of(cib, user, groups))) as top:
        yield (
            None if top is None else Cib(top)
        )  # another one: nothing derived from the view is remembered of the document


def readable(cib: Cib, user: str | None, groups: Collection[str] = (), now: int = 0) -> Cib | None:
    """What is `shown`, as a document of its own for the restricted."""
    with shown(cib, user, groups, now) as seen:
        return seen if seen is None or seen is cib else seen.copy()


def permissions_of(cib: Cib, user: str, groups: Collection[str] = ()) -> list[AclRule]:
    """What the lists say about a user, in document order: by acl_permission, and by read, write and deny of old documents."""
    acls = cib.section("acls")
    if acls is None:
        return []
    roles = {role.get("id"): role for role in acls.iterchildren("acl_role")}
    found: list[Element] = []
    for holder in acls.iterchildren("acl_target", "acl_group", "acl_user"):
        names = groups if holder.tag == "acl_group" else (user,)
        if holder.get("name", holder.get("id")) not in names:
            continue
        found += holder.iterchildren("read", "write", "deny")
        for reference in holder.iterchildren("role", "role_ref"):
            role = roles.get(reference.get("id"))
            if role is not None:
                found += role.iterchildren("acl_permission", "read", "write", "deny")
    return [rule for permission in found if (rule := _rule(permission)) is not None]


def _rule(permission: Element) -> AclRule | None:
    kind = _KINDS.get(permission.get("kind", str(permission.tag)))
    if kind is None:
        return None
    return AclRule(
        kind=kind,
        xpath=permission.get("xpath"),
        reference=permission.get("reference", permission.get("ref")),
        tag=permission.get("object-type", permission.get("tag")),
        attribute=permission.get("attribute"),
    )


def _targets(cib: Cib, rule: AclRule) -> Iterable[Element] | None:
    """The elements that a permission names; None: its XPath is not evaluated."""
    if rule.xpath is not None:
        return found(cib.root, rule.xpath)
    if rule.reference is not None:
        element = cib.find_id(rule.reference)
        return [] if element is None or (rule.tag is not None and element.tag != rule.tag) else [element]
    return [] if rule.tag is None else list(cib.root.iter(rule.tag))


# The XPaths of access lists: every node evaluates them for each request and each change of a restricted user.
# Decided here: which of them are evaluated. Their time must grow with the document and no faster, and every node must come to the same
# result, so that a time limit is no way out. These are the quick searches of `paths`, whose tests may also have `not`, `!=`,
# `contains` and `starts-with`, and up to BRANCHES_MAX of them with `|` between.

BRANCHES_MAX = 8
PERMISSIONS = ("acl_permission", "read", "write", "deny")
_BRANCH = lazy_pattern(r"""(?:[^|'"]|'[^']*'|"[^"]*")+""")


def found(root: Element, xpath: str) -> list[Element] | None:
    """The elements that an XPath names; an attribute stands for the element that has it, as in Pacemaker. None: it is not evaluated."""
    if xpath.strip() == "/":
        return [root]
    elements: list[Element] = []
    for each in _branches(xpath):
        here = paths.quick(root, each, paths.TESTS_OF_LISTS)
        if here is None:
            return None
        elements += here
    return elements


def is_evaluated(xpath: str) -> bool:
    return xpath.strip() == "/" or all(paths.is_quick(each, paths.TESTS_OF_LISTS) for each in _branches(xpath))


def _branches(xpath: str) -> list[str]:
    """The searches that an XPath joins with `|`. Where they cannot be told apart, the result is one text that is no search."""
    branches = _BRANCH.findall(xpath)
    return (
        [each.strip() for each in branches]
        if "|".join(branches) == xpath and 0 < len(branches) <= BRANCHES_MAX
        else [""]
    )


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


# A document without what a user may not read: that is taken out, and put back when the view ends.
# Only elements of which the access lists speak, and those above them, are looked at one by one. Below all others everything has one
# right, and stays or goes as a whole. Nothing is copied: a copy of a large document takes longer than everything else that an answer
# needs.


@contextmanager
def reduced(root: Element, laid: Permissions) -> Iterator[Element | None]:
    """What may be read of the document, without comments; None: nothing. The document lacks the rest, or all, as long as it lasts."""
    plan = _Plan(laid)
    if not plan.look(root, Access.NOTHING):
        yield None
        return
    aside = _Aside()
    try:
        top = aside.carry_out(root, plan.steps)
        known = {each: set(each) for each in (top, *top.iterchildren("configuration"))}
        try:
            yield top
        finally:  # `Cib` makes a section that it misses
            for parent, children in known.items():
                for made in [child for child in parent if child not in children]:
                    parent.remove(made)
    finally:
        aside.put_back()


class _Plan:
    """The elements that go, each with None, and those that keep only some attributes, with their names."""

    __slots__ = ("_inner", "_laid", "steps")

    def __init__(self, laid: Permissions) -> None:
        self._laid = laid
        self._inner = _ways_down((*laid.elements, *laid.attributes))
        self.steps: list[tuple[Element, list[str] | None]] = []

    def look(self, element: Element, above: Access) -> bool:
        """Whether anything of it may be read. `above`: the right to its parent."""
        right = self._laid.elements.get(element, above)
        own = self._laid.attributes.get(element)
        is_readable = is_shown = right in READABLE
        begin = len(self.steps)
        if own is not None or not is_readable:
            words = own or {}
            names = [name for name, _ in attributes_of(element) if words.get(name, right) in READABLE]
            is_shown = is_shown or bool(names)
            if len(names) < len(element.attrib):
                self.steps.append((element, names))
        for child in self._inner.get(element, ()) if is_readable else element.iterchildren(etree.Element):
            if child in self._inner and self.look(child, right):
                is_shown = True
            else:
                self.steps.append((child, None))
        if not is_shown:
            del self.steps[begin:]  # it goes as a whole
        return is_shown


def _ways_down(elements: Iterable[Element]) -> dict[Element, list[Element]]:
    """The elements and those above them, each with its children among them."""
    inner: dict[Element, list[Element]] = {}
    for element in elements:
        child: Element | None = None
        current: Element | None = element
        while current is not None:
            is_known = current in inner
            children = inner.setdefault(current, [])
            if child is not None:
                children.append(child)
            if is_known:
                break
            child, current = current, current.getparent()
    return inner


class _Aside:
    """What was taken out, in that order; put back in the opposite one, every element and attribute is where it was."""

    __slots__ = ("_out",)

    def __init__(self) -> None:
        self._out: list[tuple[Element, Element | None, Element | None, list[tuple[str, str]]]] = []

    def carry_out(self, root: Element, steps: list[tuple[Element, list[str] | None]]) -> Element:
        """The element that holds what is left. Most of a document is its status, which takes long to move: where it goes, the others do."""
        status, top = next(root.iterchildren("status"), None), root
        for element, names in steps:
            if names is not None:
                self.strip(element, names)
            elif element is status:
                top = etree.Element(root.tag)
            else:
                self.take_out(element)
        if top is not root:
            top.attrib.update(attributes_of(root))
            for child in [each for each in root if each is not status]:
                self.take_out(child)
                top.append(child)
        for comment in list(top.iter(etree.Comment)):
            self.take_out(comment)
        return top

    def take_out(self, element: Element) -> None:
        parent = element.getparent()
        assert parent is not None
        self._out.append((element, parent, element.getnext(), []))
        parent.remove(element)

    def strip(self, element: Element, names: list[str]) -> None:
        """Reduce an element to the attributes of these names, and the id."""
        attributes = attributes_of(element)
        self._out.append((element, None, None, attributes))
        element.attrib.clear()
        element.attrib.update([(name, value) for name, value in attributes if name in names or name == "id"])

    def put_back(self) -> None:
        while self._out:
            element, parent, following, attributes = self._out.pop()
            if parent is None:
                element.attrib.clear()
                element.attrib.update(attributes)
            elif following is None:
                parent.append(element)
            else:
                following.addprevious(element)
