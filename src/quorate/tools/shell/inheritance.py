"""Keeps the constraints of resources in force when they join or leave a container, or get another id.

The functions change a `<configuration>` element in place, and return notes for the user. crmsh leaves a deleted group's
constraints to its first member only, and drops those between the members of a new group. Here every member keeps them.
"""

from __future__ import annotations

import copy
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import combinations, pairwise

from lxml import etree

from quorate.model.cib.resolved import resolve_resource
from quorate.model.posix import PatternError, compile_pattern
from quorate.model.values import INFINITY, is_true, score_or_zero

from .language.kinds import (
    CONSTRAINT_TAGS,
    REFERENCE_TAGS,
    Element,
    assign_ids,
    ids_in_use,
    kind_of,
    members,
    unique_id,
)
from .language.lexer import LanguageError

REFERENCE_ATTRIBUTES = ("rsc", "with-rsc", "first", "then")
CONSTRAINT_KEYWORDS = ("location", "colocation", "order", "rsc_ticket")
_RELATION_TAGS = ("rsc_colocation", "rsc_order")


def constraints(configuration: Element) -> Iterator[Element]:
    constraints_section = configuration.find("constraints")
    if constraints_section is not None:
        yield from constraints_section.iterchildren(*CONSTRAINT_TAGS)


def refers_to(constraint: Element, name: str) -> bool:
    return name in _named_ids(constraint)


def format_constraint(constraint: Element) -> str:
    kind = kind_of(constraint)
    return f"{kind.keyword if kind else constraint.tag}:{constraint.get('id')}"


def replace_references(constraint: Element, old_id: str, new_id: str) -> None:
    for attribute in REFERENCE_ATTRIBUTES:
        if constraint.get(attribute) == old_id:
            constraint.set(attribute, new_id)
    for reference in constraint.iter("resource_ref"):
        if reference.get("id") == old_id:
            reference.set("id", new_id)


def find_unmovable(candidates: Sequence[Element], member_ids: Collection[str]) -> set[Element]:
    """Return the orders and colocations that must go on naming the members of a new group.

    They relate members to each other, or put another resource between members. The group cannot stand for them.
    """
    unmovable: set[Element] = set()
    providers: dict[tuple[str, str], list[Element]] = {}
    dependents: dict[tuple[str, str], list[Element]] = {}
    for constraint in candidates if len(member_ids) > 1 else ():
        if constraint.tag in _RELATION_TAGS and all(name in member_ids for name in _named_ids(constraint)):
            unmovable.add(constraint)
        for earlier, later, _ in _related_pairs(constraint):
            if earlier in member_ids and later in member_ids:
                unmovable.add(constraint)
            elif earlier in member_ids or later in member_ids:
                table, outsider = (dependents, later) if earlier in member_ids else (providers, earlier)
                table.setdefault((str(constraint.tag), outsider), []).append(constraint)
    return unmovable.union(*(providers[key] + dependents[key] for key in providers.keys() & dependents.keys()))


def refuse_contradiction(constraint: Element, group: Element, member_ids: Sequence[str]) -> None:
    """Raise LanguageError if a constraint contradicts a group of these members. Even an optional order would block it."""
    positions = {name: position for position, name in enumerate(member_ids)}
    for earlier, later, action in _related_pairs(constraint):
        if earlier not in positions or later not in positions:
            continue
        if constraint.tag == "rsc_colocation":
            is_contrary = _score(constraint) == -INFINITY and _is_enabled(group, "collocated")
            problem = f"keeps {earlier} and {later} apart"
        else:
            is_reversed = action == ("start" if positions[earlier] > positions[later] else "stop")
            is_contrary = is_reversed and _is_enabled(group, "ordered")
            problem = f"{action}s {earlier} before {later}"
        if is_contrary:
            raise LanguageError(
                f"{group.get('id')}: {format_constraint(constraint)} {problem}, which contradicts the group",
                remedy=f"change the members, or first run `delete {constraint.get('id')}`",
            )


def pass_to_members(configuration: Element, container: Element, doomed_ids: Collection[str]) -> list[str]:
    """Give each member the constraints and tags of a container that is dissolved, and return notes.

    The first member gets the constraint itself, and the others get copies. `doomed_ids` are the resources and
    constraints that the caller is about to delete or define again. They get no copies.
    """
    name, member_ids = container.get("id", ""), [member.get("id", "") for member in members(container)]
    heirs = [member for member in member_ids if member not in doomed_ids] or member_ids[:1]
    if not heirs:
        return []
    notes = []
    for constraint in [constraint for constraint in constraints(configuration) if refers_to(constraint, name)]:
        label = format_constraint(constraint)
        if constraint.get("id") not in doomed_ids and _expand_in_sets(constraint, name, heirs):
            notes.append(f"modified {label} from {name} to {', '.join(heirs)}")
            continue
        # A ban that `crm resource ban` made for a member stays with it, because `clear` finds the ban by its id.
        first = next((heir for heir in heirs if constraint.get("id") == _move_id(constraint, heir)), heirs[0])
        others = [] if constraint.get("id") in doomed_ids else [heir for heir in heirs if heir != first]
        notes.append(f"modified {label} from {name} to {first}")
        notes += [_copy_for(configuration, constraint, name, heir) for heir in others]
        if others and _is_primary(constraint, name) and _is_enabled(container, "collocated"):
            notes += _keep_together(configuration, constraint, heirs)
        replace_references(constraint, name, first)
    for reference in configuration.findall("tags/tag/obj_ref"):
        if reference.get("id") == name:
            _add_references(reference, heirs)
    for member in members(container) if _is_top_level(container) else ():
        if member.get("id") not in doomed_ids or member.tag == "group":  # A group passes them on in its turn.
            notes += keep_pattern_locations(configuration, name, member.get("id", ""), doomed_ids=doomed_ids)
    return notes


def pass_to_leaver(
    configuration: Element, group: Element, member_id: str, restated_ids: Collection[str] = ()
) -> list[str]:
    """Give a member that leaves a group copies of the constraints that restricted it there, and return notes.

    What depends on the group does not come to depend on the member, which can therefore be stopped by itself.
    """
    containers = [group, *group.iterancestors("clone", "master")]
    notes = []
    for name in (container.get("id", "") for container in containers):
        tag_ids = [tag.get("id", "") for tag in configuration.iterfind("tags/tag") if name in _tagged_ids(tag)]
        for subject in (name, *tag_ids):
            for constraint in list(constraints(configuration)):
                if not refers_to(constraint, subject) or refers_to(constraint, member_id):
                    continue
                if constraint.get("id") in restated_ids:
                    continue  # The same edit says whom it covers.
                if _restricts(constraint, subject):
                    notes.append(_copy_for(configuration, constraint, subject, member_id))
                else:
                    notes.append(
                        f"{format_constraint(constraint)} stays with {subject}, and no longer covers {member_id}"
                    )
    return notes + keep_pattern_locations(
        configuration, containers[-1].get("id", ""), member_id, doomed_ids=restated_ids
    )


def list_memberships(configuration: Element) -> dict[str, str]:
    """Return the id of each group member with that of its group."""
    groups = configuration.iterfind("resources//group")
    return {member.get("id", ""): group.get("id", "") for group in groups for member in members(group)}


def pass_to_leavers(
    configuration: Element, old_memberships: Mapping[str, str], restated_ids: Collection[str]
) -> list[str]:
    """Call `pass_to_leaver` for each member that a new definition of its group has left by itself, and return notes."""
    groups = {group.get("id"): group for group in configuration.iterfind("resources//group")}
    notes = []
    for name in [primitive.get("id", "") for primitive in configuration.iterfind("resources/primitive")]:
        if (group := groups.get(old_memberships.get(name, ""))) is not None:
            notes += pass_to_leaver(configuration, group, name, restated_ids)
    return notes


def drop_leaver_copies(configuration: Element, member_id: str) -> list[str]:
    """Delete the unchanged copies that `pass_to_leaver` made for a resource that joins a group, and return notes.

    They would bind the whole new group to the rules of the old one, and could stop it.
    """
    by_id = {constraint.get("id"): constraint for constraint in constraints(configuration)}
    owners = ("resources//group", "resources/clone", "resources/master", "tags/tag")
    owner_ids = {owner.get("id", "") for path in owners for owner in configuration.iterfind(path)}
    notes = []
    for original in by_id.values():
        duplicate = by_id.get(_copy_id(original, member_id))
        if duplicate is None or duplicate is original:
            continue
        for name in sorted(owner_ids.intersection(_named_ids(original))):
            parent = duplicate.getparent()
            if parent is not None and _meaning(_bare_copy(original, name, member_id)) == _meaning(duplicate):
                parent.remove(duplicate)
                notes.append(f"deleted {format_constraint(duplicate)}, which {member_id} had from {name}")
    return notes


def keep_pattern_locations(
    configuration: Element, old_id: str, new_id: str, *, heir: str = "", doomed_ids: Collection[str] = ()
) -> list[str]:
    """Copy the locations whose pattern matches `old_id` but not `new_id` for `heir` or `new_id`, and return notes.

    A pattern sees only the ids of top-level resources. These two are a resource's before and after an edit.
    """
    notes = []
    for location in configuration.findall("constraints/rsc_location[@rsc-pattern]"):
        pattern = location.get("rsc-pattern", "")
        try:
            expression = compile_pattern(pattern.removeprefix("!"))
        except PatternError:
            continue  # It applies to nothing, and the checks report it.
        match, is_negated = expression.search(old_id), pattern.startswith("!")
        is_lost = bool(match) != is_negated and bool(expression.search(new_id)) == is_negated
        if is_lost and location.get("id") not in doomed_ids:
            template = copy.deepcopy(location)
            del template.attrib["rsc-pattern"]
            template.set("rsc", old_id)
            for element in template.iter("rule", "expression"):
                for attribute in ("score-attribute", "attribute"):
                    if match and (text := element.get(attribute)):
                        element.set(attribute, match.expand(text))
            note = _copy_for(configuration, template, old_id, heir or new_id)
            notes.append(f"{note}, because its pattern does not match {new_id}")
    return notes


def _copy_for(configuration: Element, constraint: Element, name: str, heir: str) -> str:
    """Add a copy of a constraint that names `heir` in place of `name`, and return a note."""
    duplicate, used_ids = _bare_copy(constraint, name, heir), ids_in_use(configuration)
    new_id = unique_id(_copy_id(constraint, heir), used_ids)
    duplicate.set("id", new_id)
    assign_ids(duplicate, used_ids | {new_id})
    _add_constraint(configuration, duplicate)
    return f"copied {format_constraint(constraint)} for {heir} as {new_id}"


def _bare_copy(constraint: Element, name: str, heir: str) -> Element:
    """Return a copy without ids of a constraint, which names `heir` in place of `name`."""
    duplicate = copy.deepcopy(constraint)
    replace_references(duplicate, name, heir)
    for element in duplicate.iter(etree.Element):
        if element.tag not in REFERENCE_TAGS:
            element.attrib.pop("id", "")
    return duplicate


def _meaning(constraint: Element) -> list[tuple[str, dict[str, str]]]:
    """Return a form of a constraint that can be compared, without its own ids."""
    return [
        (
            str(element.tag),
            {str(key): str(value) for key, value in element.items() if key != "id" or element.tag in REFERENCE_TAGS},
        )
        for element in constraint.iter(etree.Element)
    ]


def _copy_id(constraint: Element, heir: str) -> str:
    return _move_id(constraint, heir) or f"{constraint.get('id')}-{heir}"


def _move_id(constraint: Element, name: str) -> str:
    """Return the id that a constraint of `crm resource move` or `ban` has for this resource, or "" for any other."""
    id = constraint.get("id", "")
    if id.startswith("cli-ban-") and "-on-" in id:
        return f"cli-ban-{name}-on-{constraint.get('node') or id.rpartition('-on-')[2]}"
    return f"cli-prefer-{name}" if id.startswith("cli-prefer-") else ""


def _keep_together(configuration: Element, colocation: Element, heirs: Sequence[str]) -> Iterator[str]:
    """Colocate the former members of a group. If they moved apart, what must run with all of them would stop."""
    links = {
        (element.get("rsc"), element.get("with-rsc"))
        for element in configuration.iterfind("constraints/rsc_colocation")
        if _score(element) == INFINITY
    }
    for earlier, later in pairwise(heirs):
        if links.isdisjoint({(later, earlier), (earlier, later)}):
            id = unique_id(f"{later}-with-{earlier}", ids_in_use(configuration))
            attributes = {"id": id, "score": "INFINITY", "rsc": later, "with-rsc": earlier}
            _add_constraint(configuration, etree.Element("rsc_colocation", attributes))
            yield f"added colocation:{id}, because {format_constraint(colocation)} needs both on one node"


def _add_constraint(configuration: Element, constraint: Element) -> None:
    section = configuration.find("constraints")
    assert section is not None
    section.append(constraint)


def _expand_in_sets(constraint: Element, name: str, heirs: Sequence[str]) -> bool:
    """List the heirs in place of `name` in the sets of a location or ticket, and return whether it has such a set."""
    references = [reference for reference in constraint.iter("resource_ref") if reference.get("id") == name]
    if constraint.tag in _RELATION_TAGS or not references:
        return False
    for reference in references:
        _add_references(reference, heirs)
        parent = reference.getparent()
        assert parent is not None
        parent.remove(reference)
    return True


def _add_references(reference: Element, names: Sequence[str]) -> None:
    """Put references to `names` before a reference in a set or tag, unless they are there already."""
    siblings = {
        sibling.get("id") for preceding in (True, False) for sibling in reference.itersiblings(preceding=preceding)
    }
    for name in names:
        if name not in siblings:
            reference.addprevious(etree.Element(str(reference.tag), id=name))


def _named_ids(constraint: Element) -> list[str]:
    names = [constraint.get(attribute) for attribute in REFERENCE_ATTRIBUTES]
    return [*filter(None, names), *(reference.get("id", "") for reference in constraint.iter("resource_ref"))]


def _tagged_ids(tag: Element) -> list[str]:
    return [reference.get("id", "") for reference in tag.iterchildren("obj_ref")]


def _related_pairs(constraint: Element) -> Iterator[tuple[str, str, str]]:
    """Yield each resource of an order or colocation with each that depends on it, and the action that both share."""
    if constraint.get("with-rsc") is not None:
        yield constraint.get("with-rsc", ""), constraint.get("rsc", ""), ""
    elif constraint.get("first") is not None:
        action = constraint.get("first-action", "start")
        shared_action = action if constraint.get("then-action", action) == action else ""
        yield constraint.get("first", ""), constraint.get("then", ""), shared_action
    sets = constraint.findall("resource_set") if constraint.tag in _RELATION_TAGS else []
    if constraint.tag == "rsc_colocation":
        sets.reverse()  # A colocation's sets depend on the later ones.
    for resource_set in sets:
        if is_true(resource_set.get("sequential", "true")):
            action = resource_set.get("action", "start")
            yield from ((earlier, later, action) for earlier, later in combinations(_named_ids(resource_set), 2))
    for earlier_set, later_set in combinations(sets, 2):
        action = earlier_set.get("action", "start")
        shared_action = action if later_set.get("action", "start") == action else ""
        for earlier in _named_ids(earlier_set):
            yield from ((earlier, later, shared_action) for later in _named_ids(later_set))


def _is_primary(constraint: Element, name: str) -> bool:
    """Return whether another resource must run with this one."""
    is_mandatory = constraint.tag == "rsc_colocation" and _score(constraint) == INFINITY
    return is_mandatory and any(primary == name for primary, _, _ in _related_pairs(constraint))


def _restricts(constraint: Element, name: str) -> bool:
    """Return whether a constraint limits where or when this resource runs, or keeps others away from it."""
    if constraint.tag not in _RELATION_TAGS or (constraint.tag == "rsc_colocation" and _score(constraint) < 0):
        return True
    return any(dependent == name for _, dependent, _ in _related_pairs(constraint))


def _score(colocation: Element) -> int:
    """Return the score of a colocation, or else that of its first set."""
    scores = (element.get("score") for element in colocation.iter("rsc_colocation", "resource_set"))
    return score_or_zero(next(filter(None, scores), "0"))


def _is_enabled(group: Element, attribute: str) -> bool:
    return is_true(resolve_resource(group).own_values("meta_attributes").get(attribute, "true"))


def _is_top_level(resource: Element) -> bool:
    parent = resource.getparent()
    return parent is not None and parent.tag == "resources"
