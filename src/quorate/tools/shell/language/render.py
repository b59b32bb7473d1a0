"""Render a configuration object as lines of the crm configuration language.

An object that the language cannot express is rendered as `xml <...>`. To detect this, each rendering is parsed again
and compared with the original, so a listing never loses information. XML is also used for an object with characters
that could spoof terminal output, because XML can write them as character references.

The ids of attribute sets and rules are shown only if something refers to them.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence

from lxml import etree

from quorate.model.secrets import MASKED
from quorate.model.text.escaping import escape_one_line, escape_xml
from quorate.model.values import parse_digits

from . import render_sets
from .comments import comment_text
from .kinds import RESOURCE_TAGS, ConfigObject, Element, members
from .lexer import LanguageError, logical_lines, quote_if_needed, quote_value, split_line
from .others import ACL_SHORTCUTS
from .parse import parse, parsed_object_kind
from .render_sets import RenderOptions
from .resources import CONTAINER_ENGINES, MEMBER_PLACEHOLDER_TAG
from .sets import ParseContext

HIDDEN_VALUE = MASKED


def render(obj: ConfigObject, options: RenderOptions, *, single_line: bool = False) -> str:
    """Return the object's text, without a final newline."""
    plain_options = RenderOptions(referenced_ids=options.referenced_ids, nodes=options.nodes)
    nested_rule = obj.element.find(".//rule//rule") if obj.element.tag != "rule" else None
    is_lossless = nested_rule is None and (
        not options.checks_round_trip or _is_round_trip_safe(obj, _format_lines(obj, plain_options), options.nodes)
    )
    lines = _format_lines(obj, options) if is_lossless else [_format_xml(obj.element, options)]
    if is_lossless and not options.checks_round_trip:
        lines = [escape_one_line(line) for line in lines]
    joiner = " " if single_line else " \\\n\t"
    text = joiner.join(line for line in lines if line)
    comments = [
        line.strip()
        for comment in obj.element.iterchildren(etree.Comment)
        for line in comment_text(comment.text or "").splitlines()
    ]
    return "\n".join(
        [*(escape_one_line(line if line.startswith("#") else f"# {line}") for line in comments if line), text]
    )


def is_rendered_as_xml(text: str) -> bool:
    """Return whether a rendered object had to fall back to XML."""
    return any(line.startswith("xml ") for line in text.split("\n"))


def mask_secrets(root: Element, options: RenderOptions) -> None:
    """Mask the secrets under an element, in place."""
    for element in root.iter("nvpair"):
        if (value := element.get("value")) is not None:
            is_hidden = options.is_hidden(element.get("name") or "", value)
            element.set("value", HIDDEN_VALUE if is_hidden else options.display_value(value))
    for element in root.iterfind(".//expression[@value]"):
        element.set("value", render_sets.display_operand(element, options))
    for element in root.iter("recipient"):
        if (value := element.get("value")) is not None:
            element.set("value", options.display_recipient(value))
    for element in root.iter("*"):
        if (description := element.get("description")) is not None:
            element.set("description", options.display_description(description))
    for element in root.iter(*CONTAINER_ENGINES, "storage-mapping"):
        for name, text in element.items():
            element.set(name, options.display_value(str(text)))


def _format_xml(element: Element, options: RenderOptions) -> str:
    element_copy = etree.fromstring(etree.tostring(element, with_tail=False))
    mask_secrets(element_copy, options)
    # only the parent element shows whether these are rsc_defaults or op_defaults
    if element_copy.tag == "meta_attributes":
        wrapper = etree.Element(str(getattr(element.getparent(), "tag", "rsc_defaults")))
        wrapper.append(element_copy)
        element_copy = wrapper
    text = etree.tostring(element_copy, pretty_print=True, encoding="unicode").strip()
    return "xml " + " \\\n".join(escape_xml(text).splitlines())


def _format_lines(obj: ConfigObject, options: RenderOptions) -> list[str]:
    head, body = _RENDERERS[obj.keyword](obj.element, options)
    keyword = options.style.highlight("keyword", obj.keyword)
    lines = [f"{keyword} {head}".rstrip(), *body]
    return lines


def _format_id(element: Element, options: RenderOptions) -> str:
    return options.style.highlight("id", quote_if_needed(element.get("id") or ""))


def _format_description(element: Element, options: RenderOptions) -> list[str]:
    text = element.get("description")
    return [] if text is None else [f"description={quote_value(options.display_description(text))}"]


def _format_primitive(element: Element, options: RenderOptions) -> tuple[str, list[str]]:
    if element.get("template") is not None:
        agent = f"@{element.get('template')}"
    else:
        agent = agent_name(element)
    body = _format_description(element, options)
    for child in element.iterchildren(etree.Element):
        if child.tag == "operations":
            body += _format_operations(child, element, options)
        else:
            body.append(render_sets.format_attribute_set(child, options))
    return f"{_format_id(element, options)} {agent}", body


def agent_name(element: Element) -> str:
    """Return the agent's name for display: just the type for ocf:heartbeat agents (`IPaddr2`), otherwise the full name."""
    standard, provider, agent_type = element.get("class") or "", element.get("provider"), element.get("type") or ""
    if standard == "ocf" and provider == "heartbeat":
        return agent_type
    return ":".join(part for part in (standard, provider, agent_type) if part)


def _format_operations(operations: Element, owner: Element, options: RenderOptions) -> list[str]:
    lines = []
    own_id, reference = operations.get("id"), operations.get("id-ref")
    if reference is not None:
        lines.append(f"operations $id-ref={reference}")
    elif own_id is not None and own_id != f"{owner.get('id')}-operations":
        lines.append(f"operations $id={own_id}")
    for op in operations.iterchildren("op"):
        pairs = [
            render_sets.format_pair(str(name), str(value), options)
            for name, value in op.attrib.items()
            if name not in ("id", "name")
        ]
        lines.append(" ".join(["op", op.get("name") or "", *pairs]))
        for child in op.iterchildren("instance_attributes", "meta_attributes"):
            text = render_sets.format_attribute_set(child, options)
            lines.append(re.sub(r"^(\S*?)(params|meta)", r"op_\2", text) if not options.style.color else "op_" + text)
    return lines


def _format_container(element: Element, options: RenderOptions) -> tuple[str, list[str]]:
    names = " ".join(
        options.style.highlight("id", quote_if_needed(member.get("id") or "")) for member in members(element)
    )
    body = _format_description(element, options)
    body += [
        render_sets.format_attribute_set(child, options)
        for child in element.iterchildren("instance_attributes", "meta_attributes")
    ]
    return f"{_format_id(element, options)} {names}", body


def _format_bundle(element: Element, options: RenderOptions) -> tuple[str, list[str]]:
    body = _format_description(element, options)
    order = (*CONTAINER_ENGINES, "network", "storage", *RESOURCE_TAGS)
    children = sorted(
        element.iterchildren(etree.Element), key=lambda c: order.index(str(c.tag)) if c.tag in order else len(order)
    )
    for child in children:
        tag = str(child.tag)
        if tag in CONTAINER_ENGINES or tag in ("network", "storage"):
            tokens = [tag, *_format_xml_attributes(child, options)]
            for mapping in child.iterchildren("port-mapping", "storage-mapping"):
                tokens += [str(mapping.tag), *_format_xml_attributes(mapping, options)]
            body.append(" ".join(tokens))
        elif tag in RESOURCE_TAGS:
            body.append(f"primitive {quote_if_needed(child.get('id') or '')}")
        else:
            body.append(render_sets.format_attribute_set(child, options))
    return _format_id(element, options), body


def _format_xml_attributes(element: Element, options: RenderOptions) -> list[str]:
    return [render_sets.format_pair(str(name), str(value), options) for name, value in element.attrib.items()]


def _format_node(element: Element, options: RenderOptions) -> tuple[str, list[str]]:
    name, id, kind = element.get("uname") or "", element.get("id") or "", element.get("type")
    name_text = options.style.highlight("id", quote_if_needed(name)) + (f":{kind}" if kind else "")
    head = name_text if id == name else f"{id}: {name_text}"
    body = _format_description(element, options)
    for child in element.iterchildren("instance_attributes", "utilization"):
        body.append(render_sets.format_attribute_set(child, options, instance_keyword="attributes"))
    return head, body


def _format_option_set(element: Element, options: RenderOptions) -> tuple[str, list[str]]:
    body = [render_sets.format_rule(child, options) for child in element.iterchildren("rule")]
    body += [render_sets.format_nvpair(child, options) for child in element.iterchildren("nvpair")]
    return f"{_format_id(element, options)}:", body


def _format_topology(element: Element, options: RenderOptions) -> tuple[str, list[str]]:
    """Format the levels with a line for each target, or without targets if every node has the same levels."""
    levels = element.findall("fencing-level")
    words_by_target: dict[str, list[str]] = {format_level_target(level): [] for level in levels}
    for level in sorted(levels, key=_level_sort_key):
        words_by_target[format_level_target(level)].append(level.get("devices", ""))
    common_words = next(iter(words_by_target.values()), [])
    expansion = [(f"{node}:", common_words) for node in options.nodes]  # what the short form would be parsed as
    if len(expansion) > 1 and list(words_by_target.items()) == expansion:
        return " ".join(common_words), []
    return "", [" ".join([quote_if_needed(target), *words]) for target, words in words_by_target.items()]


def _level_sort_key(level: Element) -> tuple[int, str]:
    index = level.get("index") or "1"
    return parse_digits(index) if index.isdecimal() else 0, level.get("devices", "")


def format_level_target(level: Element) -> str:
    if level.get("target") is not None:
        return f"{level.get('target')}:"
    if level.get("target-pattern") is not None:
        return f"pattern:{level.get('target-pattern')}"
    return f"attr:{level.get('target-attribute')}={level.get('target-value')}"


def _format_tag(element: Element, options: RenderOptions) -> tuple[str, list[str]]:
    names = " ".join(
        options.style.highlight("id", quote_if_needed(reference.get("id") or ""))
        for reference in element.iterchildren("obj_ref")
    )
    return f"{_format_id(element, options)} {names}", []


def _format_role(element: Element, options: RenderOptions) -> tuple[str, list[str]]:
    body = _format_description(element, options)
    for permission in element.iterchildren("acl_permission"):
        tokens = [options.style.highlight("right", permission.get("kind") or "")]
        if permission.get("attribute") is not None:
            tokens.append(f"attr:{permission.get('attribute')}")
        if permission.get("xpath") is not None:
            tokens.append(_shortcut_of(permission.get("xpath") or ""))
        if permission.get("reference") is not None:
            tokens.append(f"ref:{permission.get('reference')}")
        if permission.get("object-type") is not None:
            tokens.append(f"type:{permission.get('object-type')}")
        body.append(" ".join(tokens))
    return _format_id(element, options), body


def _shortcut_of(xpath: str) -> str:
    """Return the ACL shortcut for a well-known XPath, or else the XPath with the prefix `xpath:`."""
    for name, forms in ACL_SHORTCUTS.items():
        for form in forms:
            if form is None:
                continue
            pattern = re.escape(form)
            for number in (0, 1):
                placeholder = re.escape(f"{{{number}}}")
                pattern = pattern.replace(placeholder, f"(?P<p{number}>[^':]+)", 1).replace(
                    placeholder, f"(?P=p{number})"
                )
            match = re.fullmatch(pattern, xpath)
            if match is not None:
                return ":".join([name, *match.groups()])
    return f'xpath:"{xpath}"' if '"' not in xpath else f"xpath:{quote_value(xpath)}"


def _format_acl_subject(element: Element, options: RenderOptions) -> tuple[str, list[str]]:
    return _format_id(element, options), [
        quote_if_needed(role.get("id") or "") for role in element.iterchildren("role")
    ]


def _format_user(element: Element, options: RenderOptions) -> tuple[str, list[str]]:
    body = []
    for child in element.iterchildren(etree.Element):
        if child.tag == "role_ref":
            body.append(f"role:{child.get('id')}")
            continue
        names = {"xpath": "xpath", "ref": "ref", "tag": "tag", "attribute": "attr"}
        specs = [
            f"{names[str(name)]}:{quote_value(str(value))}" for name, value in child.attrib.items() if name in names
        ]
        body.append(" ".join([str(child.tag), *specs]))
    return _format_id(element, options), body


def _format_alert(element: Element, options: RenderOptions) -> tuple[str, list[str]]:
    body = _format_description(element, options)
    for child in element.iterchildren(etree.Element):
        if child.tag == "select":
            body.append(
                " ".join(["select", *(_format_selector(selector) for selector in child.iterchildren(etree.Element))])
            )
        elif child.tag == "recipient":
            sets = [
                render_sets.format_attribute_set(attribute_set, options, instance_keyword="attributes")
                for attribute_set in child.iterchildren(etree.Element)
            ]
            tokens = [
                _format_path(options.display_recipient(child.get("value") or "")),
                *_format_description(child, options),
                *sets,
            ]
            body.append(f"to {' '.join(tokens)}")
        else:
            body.append(render_sets.format_attribute_set(child, options, instance_keyword="attributes"))
    return f"{_format_id(element, options)} {_format_path(element.get('path') or '')}", body


def _format_path(text: str) -> str:
    return quote_value(text)


def _format_selector(element: Element) -> str:
    name = str(element.tag).removeprefix("select_")
    if name != "attributes":
        return name
    return " ".join(
        [
            name,
            "{",
            *(quote_if_needed(attribute.get("name") or "") for attribute in element.iterchildren("attribute")),
            "}",
        ]
    )


# Keyword -> formatter. Each formatter returns the rest of the first line, and the continuation lines.
_RENDERERS: dict[str, Callable[[Element, RenderOptions], tuple[str, list[str]]]] = {
    "node": _format_node,
    "rsc_template": _format_primitive,
    "primitive": _format_primitive,
    "bundle": _format_bundle,
    "group": _format_container,
    "ms": _format_container,
    "clone": _format_container,
    "tag": _format_tag,
    "location": render_sets.format_location,
    "colocation": render_sets.format_colocation,
    "order": render_sets.format_order,
    "rsc_ticket": render_sets.format_ticket,
    "fencing_topology": _format_topology,
    "property": _format_option_set,
    "rsc_defaults": _format_option_set,
    "op_defaults": _format_option_set,
    "role": _format_role,
    "user": _format_user,
    "acl_target": _format_acl_subject,
    "acl_group": _format_acl_subject,
    "alert": _format_alert,
}


def _is_round_trip_safe(obj: ConfigObject, lines: list[str], nodes: Sequence[str]) -> bool:
    """Return whether the lines are safe to print and parse back into an equivalent object."""
    if any(escape_one_line(line) != line for line in lines):
        return False
    context = ParseContext(find_element=lambda id: None, resolve_agent=_agent_as_written, has_legacy_acls=True)
    try:
        texts = list(logical_lines(" ".join(lines)))
        if len(texts) != 1:
            return False
        tokens = split_line(texts[0].text)
        reparsed = parse(tokens, context, nodes=nodes)
    except LanguageError:
        return False
    return parsed_object_kind(tokens, reparsed) == obj.kind and canonical_form(reparsed) == canonical_form(obj.element)


def _agent_as_written(spec: str) -> tuple[str, str | None, str]:
    """Split an agent name into (class, provider, type) without looking the agent up."""
    parts = spec.split(":")
    if len(parts) == 1:
        return "ocf", "heartbeat", spec
    return parts[0], (parts[1] if len(parts) == 3 else None), parts[-1]


def canonical_form(element: Element) -> tuple[object, ...]:
    """Return a form of an element in which equivalent definitions compare equal.

    It leaves out the ids of inner elements, attributes that only spell out a default, and the definitions of a
    container's members.
    """
    return _canonical_form(element, is_top_level=True)


def _canonical_form(element: Element, *, is_top_level: bool) -> tuple[object, ...]:
    tag = str(element.tag)
    attributes = {str(name): str(value) for name, value in element.attrib.items()}
    if not is_top_level and tag not in (
        "resource_ref",
        "obj_ref",
        "role",
        "role_ref",
        MEMBER_PLACEHOLDER_TAG,
        *RESOURCE_TAGS,
    ):
        attributes.pop("id", None)
    if tag == "rule":
        if attributes.get("score") == "INFINITY":
            del attributes["score"]
        if attributes.get("boolean-op") == "and":
            del attributes["boolean-op"]
    if tag == "expression" and attributes.get("type") == "string":
        del attributes["type"]
    if tag == "resource_set":
        for name in ("sequential", "require-all"):
            if attributes.get(name) == "true":
                del attributes[name]
    if tag == "rsc_order" and "score" in attributes and "kind" not in attributes:
        attributes["kind"] = "Optional" if attributes.pop("score").strip("+-") == "0" else "Mandatory"
    if not is_top_level and tag in (MEMBER_PLACEHOLDER_TAG, *RESOURCE_TAGS):
        return (MEMBER_PLACEHOLDER_TAG, attributes.get("id"))
    relevant_children = [child for child in element.iterchildren(etree.Element) if not _is_empty_operations(child)]
    children = sorted(
        (_canonical_form(child, is_top_level=False) for child in relevant_children), key=lambda form: str(form[0])
    )
    return (tag, tuple(sorted(attributes.items())), tuple(children))


def _is_empty_operations(element: Element) -> bool:
    return element.tag == "operations" and not len(element) and "id-ref" not in element.attrib
