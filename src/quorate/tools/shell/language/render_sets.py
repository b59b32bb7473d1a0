"""Render attribute sets, rules, date expressions and constraints in the crm configuration language.

`RenderOptions` holds the output options. The constraint formatters return the rest of the first line and a list of
continuation lines, as `render` expects.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence

import msgspec

from quorate.model.masking.masks import HIDDEN
from quorate.model.values import is_true

from .kinds import Element, has_generated_id
from .lexer import quote_if_needed, quote_value

_KEYWORD_BY_SET_TAG = {"instance_attributes": "params", "meta_attributes": "meta", "utilization": "utilization"}
_MASKED_VALUE = f'"{HIDDEN}"'
_ANSI_CODES = {"keyword": "36", "id": "1", "name": "34", "value": "32", "score": "35", "right": "33"}


class HighlightStyle(msgspec.Struct, frozen=True, kw_only=True):
    """The highlighting of a listing: plain, in colour, or with keywords in upper case."""

    color: bool = False
    uppercase: bool = False

    def highlight(self, part: str, text: str) -> str:
        """Return `text` styled as the given syntax `part`: keyword, id, name, value, score or right (an ACL
        permission).
        """
        if self.uppercase and part == "keyword":
            text = text.upper()
        return f"\x1b[{_ANSI_CODES[part]}m{text}\x1b[0m" if self.color and text else text


PLAIN_STYLE = HighlightStyle()


def style_for(display: str) -> HighlightStyle:
    return HighlightStyle(color="color" in display, uppercase="uppercase" in display)


class RenderOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options for rendering objects as text."""

    is_hidden: Callable[[str, str], bool] = lambda name, value: False  # whether the whole value is masked
    referenced_ids: Collection[str] = ()  # ids that something refers to
    # node names, so that a fencing topology that is the same for all nodes is shown once
    nodes: Sequence[str] = ()
    style: HighlightStyle = msgspec.field(default=PLAIN_STYLE)
    checks_round_trip: bool = True  # parse the output again and compare; off if the text is only displayed
    display_value: Callable[[str], str] = str  # masks the secrets inside a value that is not hidden as a whole


def format_attribute_set(element: Element, options: RenderOptions, *, instance_keyword: str = "params") -> str:
    """Format an attribute set as in `params a=1 b=2`, with its id, score and rules where needed.

    `instance_keyword` is the keyword to use for instance attributes.
    """
    keyword = _KEYWORD_BY_SET_TAG.get(str(element.tag), str(element.tag))
    tokens = [options.style.highlight("keyword", instance_keyword if keyword == "params" else keyword)]
    if element.get("id-ref") is not None:
        return " ".join([*tokens, f"$id-ref={element.get('id-ref')}"])
    if element.get("id") in options.referenced_ids:
        tokens.append(f"$id={element.get('id')}")
    if element.get("score") is not None:
        tokens.append(options.style.highlight("score", f"{format_score(element.get('score') or '')}:"))
    tokens += [format_rule(child, options) for child in element.iterchildren("rule")]
    tokens += [format_nvpair(child, options) for child in element.iterchildren("nvpair")]
    return " ".join(tokens)


def format_nvpair(element: Element, options: RenderOptions) -> str:
    if element.get("id-ref") is not None:
        name = element.get("name")
        return f"@{element.get('id-ref')}" + (f":{name}" if name else "")
    name, value = element.get("name") or "", element.get("value")
    if value is None:
        return options.style.highlight("name", quote_if_needed(name))
    shows_id = element.get("id") in options.referenced_ids and not has_generated_id(element, options.referenced_ids)
    id_prefix = f"${element.get('id')}:" if shows_id else ""
    return id_prefix + format_pair(name, value, options)


def format_pair(name: str, value: str, options: RenderOptions) -> str:
    value_text = _MASKED_VALUE if options.is_hidden(name, value) else quote_value(options.display_value(value))
    return f"{options.style.highlight('name', quote_if_needed(name))}={options.style.highlight('value', value_text)}"


def format_score(score: str) -> str:
    """Return the score with INFINITY shortened to `inf`."""
    return score.replace("INFINITY", "inf")


def format_rule(element: Element, options: RenderOptions) -> str:
    tokens = [options.style.highlight("keyword", "rule")]
    if element.get("id-ref") is not None:
        return " ".join([*tokens, f"$id-ref={element.get('id-ref')}"])
    if element.get("id") in options.referenced_ids:
        tokens.append(f"$id={element.get('id')}")
    if element.get("role") is not None:
        tokens.append(f"$role={element.get('role')}")
    score = element.get("score")
    if element.get("score-attribute") is not None:
        tokens.append(f"{element.get('score-attribute')}:")
    elif score is not None and score != "INFINITY":
        tokens.append(options.style.highlight("score", f"{format_score(score)}:"))
    joiner = f" {element.get('boolean-op', 'and')} "
    parts = [_format_expression(child) for child in element.iterchildren("expression", "date_expression")]
    return " ".join([*tokens, joiner.join(parts)])


def _format_expression(element: Element) -> str:
    if element.tag == "date_expression":
        return _format_date_expression(element)
    operation, attribute = element.get("operation") or "", quote_if_needed(element.get("attribute") or "")
    if operation in ("defined", "not_defined"):
        return f"{operation} {attribute}"
    kind = element.get("type")
    comparison = operation if kind in (None, "string") else f"{kind}:{operation}"
    value, source = element.get("value", ""), element.get("value-source")
    operand = quote_if_needed(f"{source}{{{value}}}") if source else quote_value(value)
    return f"{attribute} {comparison} {operand}"


def _format_date_expression(element: Element) -> str:
    operation = element.get("operation") or ""
    if operation in ("lt", "gt"):
        return f"date {operation} {quote_value(element.get('end' if operation == 'lt' else 'start') or '')}"
    tokens = ["date", "spec" if operation == "date_spec" else "in"]
    pairs = [(name, element.get(name)) for name in ("start", "end")]
    for child in element.iterchildren("duration", "date_spec"):
        pairs += [(str(name), str(value)) for name, value in child.attrib.items() if name != "id"]
    return " ".join([*tokens, *(f"{name}={quote_value(value)}" for name, value in pairs if value is not None)])


def _format_id(text: str | None, options: RenderOptions) -> str:
    return options.style.highlight("id", quote_if_needed(text or ""))


def format_location(element: Element, options: RenderOptions) -> tuple[str, list[str]]:
    tokens = [_format_id(element.get("id"), options)]
    sets = element.findall("resource_set")
    if element.get("rsc") is not None:
        tokens.append(_format_id(element.get("rsc"), options))
    elif sets:
        tokens += ["{", *(_format_resource_sets(sets, "role", options)), "}"]
    else:
        tokens.append(f"/{element.get('rsc-pattern')}/")
    for attribute in ("role", "resource-discovery"):
        if element.get(attribute) is not None:
            tokens.append(f"{attribute}={quote_value(element.get(attribute) or '')}")
    rules = [format_rule(child, options) for child in element.iterchildren("rule")]
    if not rules:
        tokens += [_format_constraint_score(element, options), quote_if_needed(element.get("node") or "")]
    return " ".join(tokens), rules


def _format_constraint_score(element: Element, options: RenderOptions) -> str:
    return options.style.highlight("score", f"{format_score(element.get('score') or '')}:")


def _format_resource_sets(sets: list[Element], attribute: str, options: RenderOptions) -> list[str]:
    """Return the tokens for a constraint's resource sets.

    A set with default options needs no brackets. But two such sets in a row with the same role or action would be
    parsed as one. They are therefore written in parentheses: `( a b sequential=true )`.
    """
    tokens: list[str] = []
    previous_set: str | None = None
    for position, resource_set in enumerate(sets):
        role = resource_set.get(attribute)
        next_set = sets[position + 1] if position + 1 < len(sets) else None
        would_merge_with_next = (
            next_set is not None and _has_default_options(next_set) and next_set.get(attribute) == role
        )
        member_tokens = [
            _format_id(member.get("id"), options) + (f":{role}" if role else "")
            for member in resource_set.iterchildren("resource_ref")
        ]
        is_sequential, requires_all = (
            is_true(resource_set.get("sequential"), True),
            is_true(resource_set.get("require-all"), True),
        )
        if not requires_all:
            tokens += ["[", *member_tokens, *(["sequential=true"] if is_sequential else []), "]"]
        elif not is_sequential:
            tokens += ["(", *member_tokens, ")"]
        elif would_merge_with_next or previous_set == f"plain {role}":
            tokens += ["(", *member_tokens, "sequential=true", ")"]
        else:
            tokens += member_tokens
        previous_set = (
            f"plain {role}" if requires_all and is_sequential and not (tokens and tokens[-1] == ")") else None
        )
    return tokens


def _has_default_options(resource_set: Element) -> bool:
    """Return whether a set has the default `sequential` and `require-all`, and so needs no brackets."""
    return is_true(resource_set.get("sequential"), True) and is_true(resource_set.get("require-all"), True)


def _format_resource_pair(element: Element, first: str, second: str, suffix: str, options: RenderOptions) -> list[str]:
    tokens = []
    for attribute in (first, second):
        role = element.get(f"{attribute}-{suffix}")
        tokens.append(_format_id(element.get(attribute), options) + (f":{role}" if role else ""))
    return tokens


def _format_trailing_attributes(element: Element, *names: str) -> list[str]:
    return [f"{name}={quote_value(element.get(name) or '')}" for name in names if element.get(name) is not None]


def format_colocation(element: Element, options: RenderOptions) -> tuple[str, list[str]]:
    sets = element.findall("resource_set")
    resource_tokens = (
        _format_resource_sets(sets, "role", options)
        if sets
        else _format_resource_pair(element, "rsc", "with-rsc", "role", options)
    )
    tokens = [_format_id(element.get("id"), options), _format_constraint_score(element, options), *resource_tokens]
    return " ".join([*tokens, *_format_trailing_attributes(element, "node-attribute", "influence")]), []


def format_order(element: Element, options: RenderOptions) -> tuple[str, list[str]]:
    sets = element.findall("resource_set")
    kind = element.get("kind")
    if kind is None and element.get("score") is not None:
        kind = "Optional" if (element.get("score") or "").strip("+-") == "0" else "Mandatory"
    resource_tokens = (
        _format_resource_sets(sets, "action", options)
        if sets
        else _format_resource_pair(element, "first", "then", "action", options)
    )
    tokens = [
        _format_id(element.get("id"), options),
        *([options.style.highlight("score", f"{kind}:")] if kind else []),
        *resource_tokens,
    ]
    return " ".join([*tokens, *_format_trailing_attributes(element, "symmetrical")]), []


def format_ticket(element: Element, options: RenderOptions) -> tuple[str, list[str]]:
    sets = element.findall("resource_set")
    if sets:
        resource_tokens = _format_resource_sets(sets, "role", options)
    else:
        role = element.get("rsc-role")
        resource_tokens = [_format_id(element.get("rsc"), options) + (f":{role}" if role else "")]
    tokens = [_format_id(element.get("id"), options), f"{element.get('ticket')}:", *resource_tokens]
    return " ".join([*tokens, *_format_trailing_attributes(element, "loss-policy")]), []
