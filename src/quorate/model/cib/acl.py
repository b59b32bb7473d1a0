"""Access control lists: what a user may see of a CIB, and what each permission covers.

Pure functions of a document and a user (with the user's groups, which the caller looks up). `root` and `hacluster` are
not restricted, nor is the cluster itself, which names no user, nor anybody while `enable-acl` is false. For all others nothing is
allowed that no permission grants; where permissions of several roles meet on one element, deny wins over write and write over
read. What is said about an element holds for what stands inside it, until something deeper says otherwise. Whether a change is
allowed is decided in `acl_changes`.

Source: Pacemaker Explained, "Access Control Lists".
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager

import msgspec

from . import acl_searches
from .acl_view import Access as Access
from .acl_view import reduced
from .document import Cib, Element
from .options import options_at

CODE = "acl-denied"
UNRESTRICTED = frozenset({"root", "hacluster"})


class Rule(msgspec.Struct, frozen=True, kw_only=True):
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

    def __init__(self, cib: Cib, rules: Iterable[Rule], is_other: Callable[[Element], bool] | None = None) -> None:
        self.elements: dict[Element, Access] = {}
        self.attributes: dict[Element, dict[str, Access]] = {}
        for rule in rules:
            targets = _targets(cib, rule)
            if targets is None and rule.kind is Access.DENY:  # what was to be hidden is not known: no grant counts, wherever it stands
                self.elements, self.attributes = {cib.root: Access.DENY}, {}
                return
            by_id = rule.xpath is None and rule.tag is None and rule.kind is not Access.DENY
            for element in targets or ():
                if not (by_id and is_other is not None and is_other(element)):
                    self._lay(rule, element)

    def _lay(self, rule: Rule, element: Element) -> None:
        if rule.attribute is None:
            self.elements[element] = max(rule.kind, self.elements.get(element, Access.NOTHING))
        else:
            known = self.attributes.setdefault(element, {})
            known[rule.attribute] = max(rule.kind, known.get(rule.attribute, Access.NOTHING))

    def access(self, element: Element, attribute: str | None = None, former: Mapping[Element, Element] | None = None) -> Access:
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
        return self.access(element, attribute) in (Access.READ, Access.WRITE)

    def may_write(self, element: Element, attribute: str | None = None, former: Mapping[Element, Element] | None = None) -> bool:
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
        yield None if top is None else Cib(top)  # another one: nothing derived from the view is remembered of the document


def readable(cib: Cib, user: str | None, groups: Collection[str] = (), now: int = 0) -> Cib | None:
    """What is `shown`, as a document of its own for the restricted."""
    with shown(cib, user, groups, now) as seen:
        return seen if seen is None or seen is cib else seen.copy()


def permissions_of(cib: Cib, user: str, groups: Collection[str] = ()) -> list[Rule]:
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


def _rule(permission: Element) -> Rule | None:
    kind = _KINDS.get(permission.get("kind", str(permission.tag)))
    if kind is None:
        return None
    return Rule(
        kind=kind,
        xpath=permission.get("xpath"),
        reference=permission.get("reference", permission.get("ref")),
        tag=permission.get("object-type", permission.get("tag")),
        attribute=permission.get("attribute"),
    )


def _targets(cib: Cib, rule: Rule) -> Iterable[Element] | None:
    """The elements that a permission names; None: its XPath is not evaluated."""
    if rule.xpath is not None:
        return acl_searches.found(cib.root, rule.xpath)
    if rule.reference is not None:
        element = cib.find_id(rule.reference)
        return [] if element is None or (rule.tag is not None and element.tag != rule.tag) else [element]
    return [] if rule.tag is None else list(cib.root.iter(rule.tag))
