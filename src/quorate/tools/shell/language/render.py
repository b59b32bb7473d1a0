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

from quorate.model.harmless import in_xml, one_line

from . import render_sets
from .kinds import RESOURCE_TAGS, Element, Object, members
from .lexer import LanguageError, lines_of, quoted, split, word
from .others import SHORTCUTS
from .parse import kind_for, parse
from .render_sets import Rendering
from .resources import CONTAINER_ENGINES, MEMBER
from .sets import Context

HIDDEN_VALUE = "******"


def render(found: Object, how: Rendering, *, single_line: bool = False) -> str:
    """Return the object's text, without a final newline."""
    plain = Rendering(referenced=how.referenced, nodes=how.nodes)
    first = found.element.find(".//rule//rule") if found.element.tag != "rule" else None
    says_all = first is None and (not how.checked or _says_all(found, _lines(found, plain), how.nodes))
    lines = _lines(found, how) if says_all else [_xml_line(found.element, how)]
    if says_all and not how.checked:
        lines = [one_line(line) for line in lines]
    joiner = " " if single_line else " \\\n\t"
    text = joiner.join(line for line in lines if line)
    comments = [line.strip() for c in found.element.iterchildren(etree.Comment) for line in (c.text or "").splitlines()]
    return "\n".join([*(one_line(line if line.startswith("#") else f"# {line}") for line in comments if line), text])


def is_xml(rendered: str) -> bool:
    """Return whether a rendered object had to fall back to XML."""
    return any(line.startswith("xml ") for line in rendered.split("\n"))


def obscure(root: Element, how: Rendering) -> None:
    """Mask the secrets under an element, in place."""
    for element in root.iter("nvpair", "recipient"):
        if (value := element.get("value")) is not None:
            is_hidden = element.tag == "nvpair" and how.hidden(element.get("name") or "")
            element.set("value", HIDDEN_VALUE if is_hidden else how.shown(value))


def _xml_line(element: Element, how: Rendering) -> str:
    copied = etree.fromstring(etree.tostring(element, with_tail=False))
    obscure(copied, how)
    # only the parent element shows whether these are rsc_defaults or op_defaults
    if copied.tag == "meta_attributes":
        holder = etree.Element(str(getattr(element.getparent(), "tag", "rsc_defaults")))
        holder.append(copied)
        copied = holder
    text = etree.tostring(copied, pretty_print=True, encoding="unicode").strip()
    return "xml " + " \\\n".join(in_xml(text).splitlines())


def _lines(found: Object, how: Rendering) -> list[str]:
    head, body = _RENDERERS[found.keyword](found.element, how)
    keyword = how.style.dress("keyword", found.keyword)
    lines = [f"{keyword} {head}".rstrip(), *body]
    return lines


def _id(element: Element, how: Rendering) -> str:
    return how.style.dress("id", word(element.get("id") or ""))


def _described(element: Element) -> list[str]:
    text = element.get("description")
    return [] if text is None else [f"description={quoted(text)}"]


def _primitive(element: Element, how: Rendering) -> tuple[str, list[str]]:
    if element.get("template") is not None:
        agent = f"@{element.get('template')}"
    else:
        agent = agent_name(element)
    body = _described(element)
    for child in element.iterchildren(etree.Element):
        if child.tag == "operations":
            body += _operations(child, element, how)
        else:
            body.append(render_sets.attribute_set(child, how))
    return f"{_id(element, how)} {agent}", body


def agent_name(element: Element) -> str:
    """Return the agent's name for display: just the type for ocf:heartbeat agents (`IPaddr2`), otherwise the full name."""
    standard, provider, kind = element.get("class") or "", element.get("provider"), element.get("type") or ""
    if standard == "ocf" and provider == "heartbeat":
        return kind
    return ":".join(part for part in (standard, provider, kind) if part)


def _operations(operations: Element, owner: Element, how: Rendering) -> list[str]:
    lines = []
    own, reference = operations.get("id"), operations.get("id-ref")
    if reference is not None:
        lines.append(f"operations $id-ref={reference}")
    elif own is not None and own != f"{owner.get('id')}-operations":
        lines.append(f"operations $id={own}")
    for each in operations.iterchildren("op"):
        pairs = [
            render_sets.pair_text(str(name), str(value), how)
            for name, value in each.attrib.items()
            if name not in ("id", "name")
        ]
        lines.append(" ".join(["op", each.get("name") or "", *pairs]))
        for child in each.iterchildren("instance_attributes", "meta_attributes"):
            text = render_sets.attribute_set(child, how)
            lines.append(re.sub(r"^(\S*?)(params|meta)", r"op_\2", text) if not how.style.color else "op_" + text)
    return lines


def _container(element: Element, how: Rendering) -> tuple[str, list[str]]:
    names = " ".join(how.style.dress("id", word(member.get("id") or "")) for member in members(element))
    body = _described(element)
    body += [
        render_sets.attribute_set(child, how)
        for child in element.iterchildren("instance_attributes", "meta_attributes")
    ]
    return f"{_id(element, how)} {names}", body


def _bundle(element: Element, how: Rendering) -> tuple[str, list[str]]:
    body = _described(element)
    order = (*CONTAINER_ENGINES, "network", "storage", *RESOURCE_TAGS)
    children = sorted(
        element.iterchildren(etree.Element), key=lambda c: order.index(str(c.tag)) if c.tag in order else len(order)
    )
    for child in children:
        tag = str(child.tag)
        if tag in CONTAINER_ENGINES or tag in ("network", "storage"):
            words = [tag, *_plain(child, how)]
            for inner in child.iterchildren("port-mapping", "storage-mapping"):
                words += [str(inner.tag), *_plain(inner, how)]
            body.append(" ".join(words))
        elif tag in RESOURCE_TAGS:
            body.append(f"primitive {word(child.get('id') or '')}")
        else:
            body.append(render_sets.attribute_set(child, how))
    return _id(element, how), body


def _plain(element: Element, how: Rendering) -> list[str]:
    return [render_sets.pair_text(str(name), str(value), how) for name, value in element.attrib.items()]


def _node(element: Element, how: Rendering) -> tuple[str, list[str]]:
    name, id, kind = element.get("uname") or "", element.get("id") or "", element.get("type")
    shown = how.style.dress("id", word(name)) + (f":{kind}" if kind else "")
    head = shown if id == name else f"{id}: {shown}"
    body = _described(element)
    for child in element.iterchildren("instance_attributes", "utilization"):
        body.append(render_sets.attribute_set(child, how, params="attributes"))
    return head, body


def _options(element: Element, how: Rendering) -> tuple[str, list[str]]:
    body = [render_sets.rule(each, how) for each in element.iterchildren("rule")]
    body += [render_sets.nvpair(each, how) for each in element.iterchildren("nvpair")]
    return f"{_id(element, how)}:", body


def _topology(element: Element, how: Rendering) -> tuple[str, list[str]]:
    targets: dict[str, list[tuple[int, str]]] = {}
    for level in element.iterchildren("fencing-level"):
        if level.get("target") is not None:
            key = f"{level.get('target')}:"
        elif level.get("target-pattern") is not None:
            key = f"pattern:{level.get('target-pattern')}"
        else:
            key = f"attr:{level.get('target-attribute')}={level.get('target-value')}"
        index = level.get("index") or "1"
        targets.setdefault(key, []).append((int(index) if index.isdecimal() else 0, level.get("devices") or ""))
    rows = {key: " ".join(devices for _, devices in sorted(found)) for key, found in targets.items()}
    if len(rows) > 1 and len(set(rows.values())) == 1 and [f"{name}:" for name in how.nodes] == list(rows):
        return next(iter(rows.values())), []
    return "", [f"{word(key)} {devices}" for key, devices in rows.items()]


def _tag(element: Element, how: Rendering) -> tuple[str, list[str]]:
    names = " ".join(how.style.dress("id", word(each.get("id") or "")) for each in element.iterchildren("obj_ref"))
    return f"{_id(element, how)} {names}", []


def _role(element: Element, how: Rendering) -> tuple[str, list[str]]:
    body = _described(element)
    for permission in element.iterchildren("acl_permission"):
        words = [how.style.dress("right", permission.get("kind") or "")]
        if permission.get("attribute") is not None:
            words.append(f"attr:{permission.get('attribute')}")
        if permission.get("xpath") is not None:
            words.append(_shortcut_of(permission.get("xpath") or ""))
        if permission.get("reference") is not None:
            words.append(f"ref:{permission.get('reference')}")
        if permission.get("object-type") is not None:
            words.append(f"type:{permission.get('object-type')}")
        body.append(" ".join(words))
    return _id(element, how), body


def _shortcut_of(xpath: str) -> str:
    """Return the ACL shortcut for a well-known XPath, or else the XPath with the prefix `xpath:`."""
    for name, forms in SHORTCUTS.items():
        for form in forms:
            if form is None:
                continue
            pattern = re.escape(form)
            for number in (0, 1):
                mark = re.escape(f"{{{number}}}")
                pattern = pattern.replace(mark, f"(?P<p{number}>[^':]+)", 1).replace(mark, f"(?P=p{number})")
            match = re.fullmatch(pattern, xpath)
            if match is not None:
                return ":".join([name, *match.groups()])
    return f'xpath:"{xpath}"' if '"' not in xpath else f"xpath:{quoted(xpath)}"


def _target(element: Element, how: Rendering) -> tuple[str, list[str]]:
    return _id(element, how), [word(each.get("id") or "") for each in element.iterchildren("role")]


def _user(element: Element, how: Rendering) -> tuple[str, list[str]]:
    body = []
    for each in element.iterchildren(etree.Element):
        if each.tag == "role_ref":
            body.append(f"role:{each.get('id')}")
            continue
        names = {"xpath": "xpath", "ref": "ref", "tag": "tag", "attribute": "attr"}
        specs = [f"{names[str(n)]}:{quoted(str(v))}" for n, v in each.attrib.items() if n in names]
        body.append(" ".join([str(each.tag), *specs]))
    return _id(element, how), body


def _alert(element: Element, how: Rendering) -> tuple[str, list[str]]:
    body = _described(element)
    for child in element.iterchildren(etree.Element):
        if child.tag == "select":
            body.append(" ".join(["select", *(_selected(each) for each in child.iterchildren(etree.Element))]))
        elif child.tag == "recipient":
            sets = [
                render_sets.attribute_set(each, how, params="attributes") for each in child.iterchildren(etree.Element)
            ]
            words = [_path(how.shown(child.get("value") or "")), *_described(child), *sets]
            body.append(f"to {' '.join(words)}")
        else:
            body.append(render_sets.attribute_set(child, how, params="attributes"))
    return f"{_id(element, how)} {_path(element.get('path') or '')}", body


def _path(text: str) -> str:
    return quoted(text)


def _selected(element: Element) -> str:
    name = str(element.tag).removeprefix("select_")
    if name != "attributes":
        return name
    return " ".join([name, "{", *(word(each.get("name") or "") for each in element.iterchildren("attribute")), "}"])


# Keyword -> formatter. Each formatter returns the rest of the first line, and the continuation lines.
_RENDERERS: dict[str, Callable[[Element, Rendering], tuple[str, list[str]]]] = {
    "node": _node,
    "rsc_template": _primitive,
    "primitive": _primitive,
    "bundle": _bundle,
    "group": _container,
    "ms": _container,
    "clone": _container,
    "tag": _tag,
    "location": render_sets.location,
    "colocation": render_sets.colocation,
    "order": render_sets.order,
    "rsc_ticket": render_sets.ticket,
    "fencing_topology": _topology,
    "property": _options,
    "rsc_defaults": _options,
    "op_defaults": _options,
    "role": _role,
    "user": _user,
    "acl_target": _target,
    "acl_group": _target,
    "alert": _alert,
}


def _says_all(found: Object, lines: list[str], nodes: Sequence[str]) -> bool:
    """Return whether the lines are safe to print and parse back into an equivalent object."""
    if any(one_line(line) != line for line in lines):
        return False
    context = Context(find=lambda id: None, agent=_agent_as_written, old_acls=True)
    try:
        texts = list(lines_of(" ".join(lines)))
        if len(texts) != 1:
            return False
        words = split(texts[0].text)
        back = parse(words, context, nodes=nodes)
    except LanguageError:
        return False
    return kind_for(words, back) == found.kind and meaning(back) == meaning(found.element)


def _agent_as_written(spec: str) -> tuple[str, str | None, str]:
    parts = spec.split(":")
    if len(parts) == 1:
        return "ocf", "heartbeat", spec
    return parts[0], (parts[1] if len(parts) == 3 else None), parts[-1]


def meaning(element: Element) -> tuple[object, ...]:
    """Return a form of an element for comparing meanings.

    It leaves out the ids of inner elements, attributes that only spell out a default, and the definitions of a
    container's members.
    """
    return _meaning(element, top=True)


def _meaning(element: Element, *, top: bool) -> tuple[object, ...]:
    tag = str(element.tag)
    attributes = {str(name): str(value) for name, value in element.attrib.items()}
    if not top and tag not in ("resource_ref", "obj_ref", "role", "role_ref", MEMBER, *RESOURCE_TAGS):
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
    if not top and tag in (MEMBER, *RESOURCE_TAGS):
        return (MEMBER, attributes.get("id"))
    found = [child for child in element.iterchildren(etree.Element) if not _says_nothing(child)]
    children = sorted((_meaning(child, top=False) for child in found), key=lambda each: str(each[0]))
    return (tag, tuple(sorted(attributes.items())), tuple(children))


def _says_nothing(element: Element) -> bool:
    return element.tag == "operations" and not len(element) and "id-ref" not in element.attrib
