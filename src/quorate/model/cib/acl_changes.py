"""Whether a restricted user may make a change: judged by what it did to the document, element by element.

What existed needs write before the change and after it, so that nobody gets at an element by making it look like one that he may write.
What is new has no before: the lists of before the change are laid over the finished document. And no change gives its author more than
he had: not by other lists, not by another value that an XPath of the lists looks at, and not by `enable-acl`, at whatever date. Only who
may write all of the lists could grant himself anything, and is not held up.

Pacemaker judges what existed in the same way. It lets authors widen their own rights.
"""

from __future__ import annotations

from collections.abc import Collection

from lxml import etree

from quorate.model.options import CLUSTER
from quorate.model.options.reading import BOOTSTRAP
from quorate.model.reports import ExitCode, Flaw, ReportPlace
from quorate.model.rules import IdIndex, PairSets
from quorate.model.sentences import Sentence, say

from .acl import CODE, Access, AclRule, Permissions, permissions_of
from .document import Cib, Element, ancestors, attributes_of, is_comment
from .edit import Edit
from .schema import REPORTS_MAX

_LEVELS = {Access.READ: 1, Access.WRITE: 2}  # what is denied is as much as nothing


class ChangeChecker:
    """Made before a change, asked once after it; the caller undoes the change when there are complaints. `within`: permissions that count
    in place of the lists'."""

    __slots__ = ("_before", "_governs", "_groups", "_rules", "_switch", "_user", "_within")

    def __init__(
        self, cib: Cib, user: str, groups: Collection[str] = (), within: Collection[AclRule] | None = None
    ) -> None:
        self._user, self._groups, self._within = user, groups, within
        self._rules = permissions_of(cib, user, groups) if within is None else list(within)
        self._before = Permissions(cib, self._rules)
        lists = cib.section("acls")
        self._governs = lists is not None and all(
            _writes_all_of(self._before, each) for each in lists.iter(etree.Element)
        )
        self._switch = _switch(cib)

    def complaints(self, edit: Edit) -> list[Flaw]:
        """What the user may not do of what was done; none: all is allowed."""
        after = Permissions(edit.cib, self._rules, _Others(edit))
        reports = [
            *self._removed(edit),
            *self._created(edit, after),
            *self._moved(edit, after),
            *self._modified(edit, after),
        ]
        return reports or self._widened(edit, after)

    def _removed(self, edit: Edit) -> list[Flaw]:
        return [
            self._refusal("configuration.acl-delete", gone)
            for _, _, gone in edit.removed
            if not self._may_remove(edit, gone)
        ]

    def _may_remove(self, edit: Edit, gone: Element) -> bool:
        if is_comment(gone):
            return self._before.may_write(gone, former=edit.former)
        for each in gone.iter(etree.Element):
            names = [None, *(name for name, _ in edit.modified.get(each, attributes_of(each)))]
            if not edit.is_new(each) and not all(self._before.may_write(each, name, edit.former) for name in names):
                return False
        return True

    def _created(self, edit: Edit, after: Permissions) -> list[Flaw]:
        created = (each for each in edit.inserted if edit.cib.contains(each))
        return [self._refusal("configuration.acl-create", each) for each in created if not _may_create(after, each)]

    def _moved(self, edit: Edit, after: Permissions) -> list[Flaw]:
        """Refusals for elements that the user may not move among their siblings, whose order counts."""
        parents = ((each, each.getparent()) for each in edit.moved if edit.cib.contains(each))
        return [
            self._refusal("configuration.acl-move", each)
            for each, parent in parents
            if parent is not None and not (self._before.may_write(parent) and after.may_write(parent))
        ]

    def _modified(self, edit: Edit, after: Permissions) -> list[Flaw]:
        reports: list[Flaw] = []
        for element, was in edit.modified.items():
            if not edit.cib.contains(element) or edit.is_new(element):
                continue
            if len(reports) >= REPORTS_MAX:
                break
            for name in sorted({name for name, _ in set(was) ^ set(attributes_of(element))}):
                if not (self._before.may_write(element, name) and after.may_write(element, name)):
                    reports.append(self._refusal("configuration.acl-set", element, name))
        return reports

    def _widened(self, edit: Edit, after: Permissions) -> list[Flaw]:
        if self._governs:
            return []
        if _switch(edit.cib) != self._switch:
            return [self._too_much("configuration.acl-restricts", edit.cib.configuration)]
        rules = permissions_of(edit.cib, self._user, self._groups) if self._within is None else self._rules
        if rules != self._rules:
            after = Permissions(edit.cib, rules)
        gained = next((each for each in self._differing(after) if self._gains(edit, after, each)), None)
        return [] if gained is None else [self._too_much("configuration.acl-more", gained)]

    def _differing(self, after: Permissions) -> list[Element]:
        """Elements that the lists speak of otherwise than before; all that stands below follows them."""
        before = self._before
        found = [
            each
            for each in {**before.elements, **after.elements}
            if before.elements.get(each) != after.elements.get(each)
        ]
        both = {**before.attributes, **after.attributes}
        return found + [each for each in both if before.attributes.get(each) != after.attributes.get(each)]

    def _gains(self, edit: Edit, after: Permissions, element: Element) -> bool:
        if not edit.cib.contains(element) or edit.is_new(element):
            return False
        names = [None, *self._before.attributes.get(element, ()), *after.attributes.get(element, ())]
        return any(_level(after, element, name) > _level(self._before, element, name) for name in names)

    def _refusal(self, code: str, element: Element, name: str | None = None) -> Flaw:
        what = say(code, user=self._user) if name is None else say(code, user=self._user, name=name)
        return _report(what, element, say("configuration.acl-permit"))

    def _too_much(self, code: str, element: Element) -> Flaw:
        return _report(say(code, user=self._user), element, say("configuration.acl-governors"))


def _report(what: Sentence, element: Element, remedy: Sentence) -> Flaw:
    place = ReportPlace(element=str(element.tag) if not is_comment(element) else "comment", id=element.get("id"))
    return Flaw(code=CODE, what=what, exit_code=ExitCode.INSUFFICIENT_PRIV, place=place, remedy=remedy)


def _level(permissions: Permissions, element: Element, attribute: str | None) -> int:
    return _LEVELS.get(permissions.access(element, attribute), 0)


def _writes_all_of(permissions: Permissions, element: Element) -> bool:
    """Whether the user may write the element and each of its attributes."""
    return permissions.may_write(element) and all(
        permissions.may_write(element, name) for name, _ in attributes_of(element)
    )


def may_remove(permissions: Permissions, element: Element) -> bool:
    """Whether the user may remove the element with all that is in it."""
    return all(_writes_all_of(permissions, each) for each in element.iter(etree.Element))


def _may_create(permissions: Permissions, element: Element) -> bool:
    """Whether the user may create the element. A new element around others may have an id and nothing else, as with Pacemaker: who may set
    a target role can do so for a resource without meta attributes. Not inside the lists themselves, and not where a word forbids it."""
    inner = list(element.iterchildren(etree.Element))
    if permissions.may_write(element):
        return _writes_all_of(permissions, element) and all(_may_create(permissions, each) for each in inner)
    if not inner or set(element.attrib) - {"id"} or permissions.access(element) is Access.DENY:
        return False
    return all(each.tag != "acls" for each in ancestors(element)) and all(
        _may_create(permissions, each) for each in inner
    )


class _Others:
    """New elements that only have the id of one that a permission names: a grant by id is for the element that has it, and for one that is
    put back in its place. Otherwise who may write one name-value pair could delete it and make a resource of that id."""

    __slots__ = ("_edit", "_places")

    def __init__(self, edit: Edit) -> None:
        self._edit = edit
        self._places = {
            (edit.former.get(gone), gone.tag, dict(edit.modified.get(gone, attributes_of(gone))).get("id"))
            for _, _, gone in edit.removed
            if not is_comment(gone)
        }

    def __call__(self, element: Element) -> bool:
        return self._edit.is_new(element) and (element.getparent(), element.tag, element.get("id")) not in self._places


def _switch(cib: Cib) -> list[tuple[object, ...]]:
    """All that decides at some date whether the lists count: values of the option, in their order, with the rules they depend on."""
    options = cib.section("crm_config")
    if options is None:
        return []
    names = CLUSTER["enable-acl"].names
    sets = PairSets(options.iterchildren("cluster_property_set"), IdIndex(cib.root).resolve, BOOTSTRAP).sets
    found = [
        (
            special,
            score,
            [etree.tostring(rule, with_tail=False) for rule in rules],
            [pair for pair in pairs if pair[0] in names],
        )
        for special, score, _, rules, pairs in sets
    ]
    return [each for each in found if each[-1]]
