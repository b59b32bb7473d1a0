"""Reduces constraints, with their sets, tags and templates, to relations between primitives.

Source: Pacemaker Explained, "Resource Constraints", "Collective Resources" and "Multi-Site Clusters and Tickets".
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import combinations, pairwise, product

import msgspec

from quorate.model.cib.document import Element
from quorate.model.cib.resolved import Resolver
from quorate.model.posix import Match, PatternError, compile_pattern
from quorate.model.values import INFINITY, is_true, parse_score

from .resources import Chain, Inventory, Subject
from .state import ROLE_TAKEN_BY, Role

UNPROMOTED = "unpromoted"
_ROLE_NAMES = {"master": Role.PROMOTED, "slave": UNPROMOTED}
_OPPOSITE = {"start": "stop", "stop": "start", "promote": "demote", "demote": "promote"}


class Dependency(msgspec.Struct, frozen=True, kw_only=True):
    """A resource may take a role only while enough providers are ready in theirs."""

    source: str  # The ID of the constraint or group.
    dependent: str
    role: Role = Role.STARTED
    providers: tuple[str, ...]
    provider_role: Role = Role.STARTED
    minimum: int = 1
    is_local: bool = False  # Only a provider on the dependent's node counts.
    is_lasting: bool = True  # The order is symmetrical, so the dependent must give up its role first.


class Ordering(msgspec.Struct, frozen=True, kw_only=True):
    """If a plan has both operations, the first ends before the other begins."""

    source: str
    first: tuple[str, ...]
    first_operation: str
    then: tuple[str, ...]
    then_operation: str
    kind: str = "Mandatory"  # With "Serialize", either may be the first.
    is_local: bool = False


class Colocation(msgspec.Struct, frozen=True, kw_only=True):
    """A resource follows or avoids the nodes of the primaries. A role is a `Role` or `UNPROMOTED`."""

    source: str
    dependent: str
    role: str = Role.STARTED
    primaries: tuple[str, ...]
    primary_role: str = Role.STARTED
    score: int = INFINITY
    attribute: str = "#uname"

    @property
    def is_mandatory(self) -> bool:
        return abs(self.score) >= INFINITY


class Reference(msgspec.Struct, frozen=True):
    """A location or ticket constraint, as it applies to one resource."""

    xml: Element
    role: str
    match: Match | None = None


class _Set(msgspec.Struct, frozen=True):
    """A resource set, or one side of a constraint without sets."""

    subjects: list[Subject]
    role: str
    action: str
    is_sequential: bool = False
    requires_all: bool = True
    score: str | None = None


def parse_role(text: str | None) -> str:
    name = (text or Role.STARTED).lower()
    return _ROLE_NAMES.get(name, name)


def base_role(role: str) -> Role:
    return Role.PROMOTED if role == Role.PROMOTED else Role.STARTED


class Constraints:
    """All relations of a configuration, including those that groups, guests and bundles imply."""

    def __init__(self, resolver: Resolver, inventory: Inventory) -> None:
        self.dependencies: list[Dependency] = []
        self.orderings: list[Ordering] = []
        self.colocations: list[Colocation] = []
        self.locations: dict[str, list[Reference]] = {}
        self.tickets: dict[str, list[Reference]] = {}
        self.invalid_count = 0
        self._resolver, self._inventory = resolver, inventory
        for chain in inventory.chains:
            self._add_chain(chain)
        for element in resolver.root.iterfind("configuration/constraints/*"):
            if element.tag == "rsc_order":
                self._read_order(element)
            elif element.tag == "rsc_colocation":
                self._read_colocation(element)
            else:
                table = self.locations if element.tag == "rsc_location" else self.tickets
                for subject, reference in self._read_references(element):
                    for id in subject.ids(base_role(reference.role)):
                        table.setdefault(id, []).append(reference)

    def _add_chain(self, chain: Chain) -> None:
        for first, then in pairwise(chain.ids):
            if chain.is_colocated:
                self.colocations.append(Colocation(source=chain.source, dependent=then, primaries=(first,)))
            resource = self._inventory.resources[then]
            for role in resource.roles if chain.is_ordered else ():
                self.dependencies.append(
                    Dependency(
                        source=chain.source,
                        dependent=then,
                        role=role,
                        providers=(first,),
                        provider_role=role,
                        is_local=resource.is_anonymous,
                    )
                )

    def _find_subjects(self, id: str) -> list[Subject]:
        subjects = self._inventory.subjects
        ids = [id] if id in subjects else self._inventory.aliases.get(id, [id])
        self.invalid_count += any(id not in subjects for id in ids)
        return [subjects[id] for id in ids if id in subjects and subjects[id].members]

    def _read_sets(self, constraint: Element) -> list[_Set]:
        return [
            _Set(
                [
                    subject
                    for reference in element.iterfind("resource_ref")
                    for subject in self._find_subjects(reference.get("id", ""))
                ],
                parse_role(element.get("role")),
                element.get("action", "start"),
                is_true(element.get("sequential"), True),
                is_true(element.get("require-all"), True),
                element.get("score"),
            )
            for element in self._resolver.children(constraint, "resource_set")
        ]

    def _read_side(self, constraint: Element, name: str) -> _Set:
        return _Set(
            self._find_subjects(constraint.get(name, "")),
            parse_role(constraint.get(f"{name}-role") or constraint.get("role")),
            constraint.get(f"{name}-action") or constraint.get("first-action") or "start",
        )

    def _read_references(self, constraint: Element) -> Iterator[tuple[Subject, Reference]]:
        rule = constraint.find("rule[@role]")
        rule_role = "" if rule is None else parse_role(rule.get("role"))
        text = constraint.get("rsc-pattern")
        if text is None:
            for side in self._read_sets(constraint) or [self._read_side(constraint, "rsc")]:
                yield from ((subject, Reference(constraint, rule_role or side.role)) for subject in side.subjects)
            return
        try:
            pattern = compile_pattern(text.removeprefix("!"))
        except PatternError:
            self.invalid_count += 1
            return
        for id in self._inventory.top_ids:
            match = pattern.search(id)
            if (match is None) == text.startswith("!"):
                reference = Reference(constraint, rule_role or parse_role(constraint.get("role")), match)
                yield from ((subject, reference) for subject in self._find_subjects(id))

    def _read_order(self, constraint: Element) -> None:
        sets = self._read_sets(constraint) or [self._read_side(constraint, name) for name in ("first", "then")]
        if any(side.action not in _OPPOSITE for side in sets):
            self.invalid_count += 1
            return
        for side in sets:
            for first, then in pairwise(side.subjects) if side.is_sequential else ():
                self._add_order(constraint, [first], side.action, then, side.action)
        for earlier, later in pairwise(sets):
            firsts = earlier.subjects[-1:] if earlier.is_sequential else earlier.subjects
            choices = [[first] for first in firsts] if earlier.requires_all else [earlier.subjects]
            for choice, then in product(choices, later.subjects[:1] if later.is_sequential else later.subjects):
                if choice:
                    self._add_order(constraint, choice, earlier.action, then, later.action)

    def _add_order(
        self, constraint: Element, firsts: list[Subject], first_action: str, then: Subject, then_action: str
    ) -> None:
        """Order `then` after any one of `firsts`, and add the reverse order if the constraint is symmetrical."""
        if first_action == then_action and len(firsts) == 1 and set(then.ids()) < set(firsts[0].ids()):
            self.invalid_count += 1  # No member can wait for the whole of its own group.
            return
        kind = constraint.get("kind") or ("Optional" if parse_score(constraint.get("score"), 1) == 0 else "Mandatory")
        is_symmetrical = kind != "Serialize" and is_true(constraint.get("symmetrical"), True)
        directions = [(firsts, first_action, then, then_action)]
        if is_symmetrical:
            directions += [([then], _OPPOSITE[then_action], first, _OPPOSITE[first_action]) for first in firsts]
        source = constraint.get("id", "")
        for choice, earlier_action, later, later_action in directions:
            earlier = choice[0]
            is_any_enough = earlier_action in ROLE_TAKEN_BY and (
                len(choice) > 1 or earlier.clone_min > 0 or not is_true(constraint.get("require-all"), True)
            )
            dependent = later if earlier_action in ROLE_TAKEN_BY else earlier
            is_local = earlier.is_clone and later.is_clone and dependent.is_interleaved and not is_any_enough
            earlier_role, later_role = _role_changed_by(earlier_action), _role_changed_by(later_action)
            if not is_any_enough:
                self.orderings.append(
                    Ordering(
                        source=source,
                        first=earlier.service_ids(),
                        first_operation=earlier_action,
                        then=later.service_ids(),
                        then_operation=later_action,
                        kind=kind,
                        is_local=is_local,
                    )
                )
            if (
                kind not in ("Optional", "Serialize")
                and earlier_action in ROLE_TAKEN_BY
                and later_action in ROLE_TAKEN_BY
            ):
                self.dependencies += [
                    Dependency(
                        source=source,
                        dependent=id,
                        role=later_role,
                        providers=providers,
                        provider_role=earlier_role,
                        minimum=max(1, earlier.clone_min),
                        is_local=is_local
                        and providers != (earlier.inner,)
                        and not self._inventory.resources[id].is_in_bundle,
                        is_lasting=is_symmetrical,
                    )
                    for id, providers in product(later.service_ids(), _provider_sets(choice, earlier_role))
                ]

    def _read_colocation(self, constraint: Element) -> None:
        sets = self._read_sets(constraint) or [self._read_side(constraint, name) for name in ("rsc", "with-rsc")]
        score = parse_score(constraint.get("score")) or 0
        if all(constraint.get(name) in self._inventory.aliases for name in ("rsc", "with-rsc")):
            self.invalid_count += 1  # Only one side may be a template or tag.
            return
        for side in sets:
            own_score = parse_score(side.score, score) or 0
            pairs = pairwise(side.subjects) if own_score > 0 else combinations(side.subjects, 2)
            for primary, dependent in pairs if side.is_sequential else ():
                self._add_colocation(constraint, own_score, (dependent, side.role), (primary, side.role))
        # Within a set, each member follows the one before. Between sets, each follows the next.
        for earlier, later in pairwise(sets):
            dependents = earlier.subjects[:1] if earlier.is_sequential else earlier.subjects
            for dependent, primary in product(
                dependents, later.subjects[-1:] if later.is_sequential else later.subjects
            ):
                self._add_colocation(constraint, score, (dependent, earlier.role), (primary, later.role))

    def _add_colocation(
        self, constraint: Element, score: int, dependent: tuple[Subject, str], primary: tuple[Subject, str]
    ) -> None:
        (follower, role), (leader, primary_role) = dependent, primary
        if not any(self._inventory.resources[id].promoted_max for id in leader.service_ids()):
            primary_role = Role.STARTED  # A role means something only for a promotable clone.
        self.colocations += [
            Colocation(
                source=constraint.get("id", ""),
                dependent=id,
                role=role,
                primaries=primaries,
                primary_role=primary_role,
                score=score,
                attribute=constraint.get("node-attribute", "#uname"),
            )
            for id, primaries in product(follower.ids(base_role(role)), leader.members_in(base_role(primary_role)))
            if score and id not in primaries
        ]


def _role_changed_by(action: str) -> Role:
    return Role.STARTED if action in ("start", "stop") else Role.PROMOTED


def _provider_sets(choice: list[Subject], role: Role) -> tuple[tuple[str, ...], ...]:
    """Return the sets of which each must have a ready resource, so that one subject of the choice has the role."""
    if len(choice) > 1:
        return (tuple(id for subject in choice for id in subject.members_in(role)[-1]),)
    return choice[0].members_in(role)
