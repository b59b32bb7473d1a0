"""Parse the statements that are neither resources nor constraints into CIB elements.

These are node, property, rsc_defaults, op_defaults, fencing_topology, tag, role, user, acl_target, acl_group and alert.

Source: crm(8), "configure".
"""

from __future__ import annotations

from collections.abc import Sequence

from lxml import etree

from quorate.model.patterns import lazy_pattern
from quorate.model.secrets import permission_xpath

from .kinds import Element
from .lexer import Words
from .resources import bare_id, description, set_id
from .sets import Context, attribute_set, nvpair, pair, pair_of, rule

PROPERTY_SET, RSC_DEFAULTS_SET, OP_DEFAULTS_SET = "cib-bootstrap-options", "rsc-options", "op-options"
NODE_TYPES = ("normal", "member", "ping", "remote")
RIGHTS = ("read", "write", "deny")
_SET_ID = lazy_pattern(r"(?:\$id=(\S+)|([^\s=:]+):)")
_NODE = lazy_pattern(r"([^\s:=]+)(?::([^\s:=]+))?")

# ACL shortcuts: name -> the XPath for zero, one and two arguments ({0}, {1}); None if that number is not allowed
# accepted as input but displayed as an XPath, because other shells do not know this shortcut
SECRETS = "secrets"
SHORTCUTS: dict[str, tuple[str | None, str | None, str | None]] = {
    "cib": ("/cib", None, None),
    "status": ("/cib/status", None, None),
    "property": (
        "//crm_config/cluster_property_set",
        "//crm_config/cluster_property_set/nvpair[@name='{0}']",
        None,
    ),
    "node": ("//nodes/node", "//nodes/node[@uname='{0}']", None),
    "nodeattr": ("//nodes/node/instance_attributes", "//nodes/node/instance_attributes/nvpair[@name='{0}']", None),
    "nodeutil": ("//nodes/node/utilization", "//nodes/node[@uname='{0}']/utilization", None),
    "location": (None, "//rsc_location[@id='cli-prefer-{0}' and @rsc='{0}']", None),
    "meta": (
        None,
        "//primitive[@id='{0}']/meta_attributes",
        "//primitive[@id='{0}']/meta_attributes/nvpair[@name='{1}']",
    ),
    "params": (
        None,
        "//primitive[@id='{0}']/instance_attributes",
        "//primitive[@id='{0}']/instance_attributes/nvpair[@name='{1}']",
    ),
    "utilization": (
        None,
        "//primitive[@id='{0}']/utilization",
        "//primitive[@id='{0}']/utilization/nvpair[@name='{1}']",
    ),
}


def property_set(words: Words, context: Context) -> Element:
    return _options(words, context, "cluster_property_set", PROPERTY_SET)


def rsc_defaults(words: Words, context: Context) -> Element:
    return _options(words, context, "meta_attributes", RSC_DEFAULTS_SET)


def op_defaults(words: Words, context: Context) -> Element:
    return _options(words, context, "meta_attributes", OP_DEFAULTS_SET)


_TYPES = {
    PROPERTY_SET: "crm_config",
    RSC_DEFAULTS_SET: "rsc_defaults",
    OP_DEFAULTS_SET: "op_defaults",
}  # the values of crm_attribute's --type


def _options(words: Words, context: Context, tag: str, default: str) -> Element:
    words.need(1, "[SET-ID:] [rule ...] NAME=VALUE ...")
    element = etree.Element(tag, id=default)
    text = words.take_if(lambda word: _SET_ID.fullmatch(word) is not None)
    if text is not None:
        match = _SET_ID.fullmatch(text)
        assert match is not None
        element.set("id", match[1] or match[2])
    while words.keyword("rule"):
        element.append(rule(words, context))
    while (text := words.peek()) is not None:
        if text.startswith(("$", "@")) and (shared := pair(text, words)) is not None:
            words.take("a pair")
            element.append(shared)
            continue
        found = pair_of(text)
        if found is None:
            break
        if found[0] == "id":
            raise words.error("id is no option", near=text, remedy=f"for the id of the set say '$id={found[1]}'")
        if not found[1]:
            way = f"crm_attribute --type {_TYPES[default]} --name {found[0]} --delete"
            raise words.error(f"{found[0]} has no value", near=text, remedy=f"to take the option out, type `{way}`")
        words.take("a pair")
        element.append(nvpair(*found))
    words.done()
    return element


def node(words: Words, context: Context) -> Element:
    words.need(1, "[ID:] NAME[:TYPE] [attributes ...] [utilization ...]")
    element = etree.Element("node")
    id = words.take_if(lambda word: word.startswith("$id=") or (word.endswith(":") and len(word) > 1))
    if id is not None:
        element.set("id", id[4:] if id.startswith("$id=") else id[:-1])
    name = words.take("the node's name")
    match = _NODE.fullmatch(name)
    if match is None or (match[2] and match[2] not in NODE_TYPES):
        raise words.error("expected NAME[:TYPE]", near=name, remedy=f"types are {', '.join(NODE_TYPES)}")
    element.set("uname", match[1])
    if match[2]:
        element.set("type", match[2])
    if "id" not in element.attrib:
        element.set("id", match[1])  # an existing node of that name keeps its id
    description(words, element)
    stop = ("attributes", "utilization")
    first = words.peek()
    if first is not None and first.lower() not in stop:
        element.append(attribute_set(words, "instance_attributes", context, stop))
    while (part := words.keyword(*stop)) is not None:
        tag = "utilization" if part == "utilization" else "instance_attributes"
        element.append(attribute_set(words, tag, context, stop))
    words.done()
    return element


def fencing_topology(words: Words, nodes: Sequence[str]) -> Element:
    """Parse a fencing topology. Levels without a target apply to all of `nodes`."""
    element = etree.Element("fencing-topology")
    target: dict[str, str] | None = None
    counts: dict[str, int] = {}
    for_all: list[str] = []
    while (text := words.peek()) is not None:
        words.take("a device")
        if text == ":":
            raise words.error(
                "expected TARGET: or devices", near=text, remedy="the colon stands directly behind the target"
            )
        if text.startswith("pattern:"):
            target = {"target-pattern": text[8:]}
        elif text.startswith("attr:") and "=" in text:
            name, _, value = text[5:].partition("=")
            target = {"target-attribute": name, "target-value": value}
        elif text.endswith(":"):
            target = {"target": text[:-1]}
        else:
            _check_devices(words, text)
            if target is None:
                for_all.append(text)
            else:
                _level(element, target, text, counts)
    for place, node in enumerate(name for name in nodes for _ in for_all):
        level = _level(element, {"target": node}, for_all[place % len(for_all)], counts)
        element.insert(place, level)
    return element


def _check_devices(words: Words, text: str) -> None:
    if not all(part and ":" not in part for part in text.split(",")):
        raise words.error("expected devices, separated by commas only", near=text)


def _level(element: Element, target: dict[str, str], devices: str, counts: dict[str, int]) -> Element:
    key = next(iter(target.values()))
    counts[key] = counts.get(key, 0) + 1
    level = etree.SubElement(element, "fencing-level")
    for name, value in {**target, "index": str(counts[key]), "devices": devices}.items():
        level.set(name, value)
    return level


def tag(words: Words, context: Context) -> Element:
    words.need(2, "ID: OBJECT [OBJECT ...]")
    element = etree.Element("tag", id=bare_id(words.take("an id")).removesuffix(":"))
    if words.peek() == ":":
        raise words.error("expected an object", near=":", remedy="the colon stands directly behind the id")
    for name in words.rest():
        etree.SubElement(element, "obj_ref", id=name)
    return element


def role(words: Words, context: Context) -> Element:
    words.need(2, "ID RIGHT SPECIFICATION [RIGHT SPECIFICATION ...]")
    element = etree.Element("acl_role")
    set_id(element, words)
    description(words, element)
    while words.peek() is not None:
        right = words.keyword(*RIGHTS)
        if right is None:
            raise words.error(f"expected {', '.join(RIGHTS)}", near=words.peek())
        for permission in _permissions(words, right):
            element.append(permission)
    return element


def _permissions(words: Words, right: str) -> list[Element]:
    spec: dict[str, str] = {}
    while (text := words.peek()) is not None and text.lower() not in RIGHTS:
        word, colon, rest = text.partition(":")
        known = {
            "xpath": "xpath",
            "ref": "reference",
            "reference": "reference",
            "id": "reference",
            "tag": "object-type",
            "type": "object-type",
            "attribute": "attribute",
            "attr": "attribute",
        }.get(word)
        if known is not None and colon:
            spec[known] = rest
        elif text == SECRETS:
            spec["xpath"] = permission_xpath()
        elif word in SHORTCUTS:
            spec["xpath"] = _shortcut(words, word, rest.split(":") if colon else [])
        else:
            raise words.error(
                "is no specification of what may be accessed",
                near=text,
                remedy=f"xpath:, ref:, type:, attribute: or one of {', '.join((*SHORTCUTS, SECRETS))}",
            )
        words.take("a specification")
    places = [name for name in ("xpath", "reference", "object-type") if name in spec]
    if not places:
        raise words.error(f"{right} needs what it is about", near=words.peek())
    made = []
    for name in places:
        permission = etree.Element("acl_permission", kind=right)
        permission.set(name, spec[name])
        if "attribute" in spec and name == places[-1]:
            permission.set("attribute", spec["attribute"])
        made.append(permission)
    return made


def _shortcut(words: Words, word: str, arguments: list[str]) -> str:
    forms = SHORTCUTS[word]
    form = forms[len(arguments)] if len(arguments) < 3 else None
    if form is None:
        raise words.error(f"{word} takes another number of arguments", near=words.peek())
    return form.format(*arguments)


def acl_target(words: Words, context: Context) -> Element:
    return _target(words, "acl_target")


def acl_group(words: Words, context: Context) -> Element:
    return _target(words, "acl_group")


def _target(words: Words, tag: str) -> Element:
    words.need(2, "NAME ROLE [ROLE ...]")
    element = etree.Element(tag)
    set_id(element, words)
    for name in words.rest():
        etree.SubElement(element, "role", id=name)
    return element


def user(words: Words, context: Context) -> Element:
    """Parse a `user` statement, the legacy ACL syntax that gives a user roles and permissions."""
    words.need(2, "NAME role:ROLE ... | RIGHT SPECIFICATION ...")
    if not context.old_acls:
        raise words.error("this configuration's schema has no users of the old kind", remedy="use acl_target NAME ROLE")
    element = etree.Element("acl_user")
    set_id(element, words)
    while (text := words.peek()) is not None:
        if text.startswith("role:"):
            etree.SubElement(element, "role_ref", id=words.take("a role")[5:])
            continue
        right = words.keyword(*RIGHTS)
        if right is None:
            raise words.error("expected role:ROLE or a right", near=text)
        for permission in _permissions(words, right):
            old = etree.SubElement(element, right)
            for name, value in permission.attrib.items():
                if name != "kind":
                    old.set({"reference": "ref", "object-type": "tag"}.get(str(name), str(name)), str(value))
    return element


def alert(words: Words, context: Context) -> Element:
    words.need(2, "ID PATH [attributes ...] [meta ...] [select ...] [to { RECIPIENT ... }]")
    element = etree.Element("alert")
    set_id(element, words)
    element.set("path", words.take("the path of the program"))
    description(words, element)
    _alert_sets(words, element, context)
    if words.keyword("select"):
        _select(words, element)
        _alert_sets(words, element, context)
    while words.keyword("to"):
        _recipient(words, element, context)
        if words.peek() in ("attributes", "meta"):
            _alert_sets(words, element, context)
    words.done()
    return element


def _alert_sets(words: Words, element: Element, context: Context) -> None:
    while (part := words.keyword("attributes", "meta")) is not None:
        tag = "meta_attributes" if part == "meta" else "instance_attributes"
        element.append(attribute_set(words, tag, context, ("attributes", "meta", "to", "select")))


def _select(words: Words, element: Element) -> None:
    chosen = etree.SubElement(element, "select")
    while True:
        if (words.peek() or "").lower() == "attributes" and not (words.peek(1) or "").startswith("{"):
            break  # without a brace, these are the alert's own attributes
        kind = words.keyword("nodes", "fencing", "resources", "attributes")
        if kind is None:
            break
        made = etree.SubElement(chosen, f"select_{kind}")
        for name in (words.braced() or ()) if kind == "attributes" else ():
            etree.SubElement(made, "attribute", name=name)
    if not len(chosen):
        raise words.error("expected nodes, fencing, resources or attributes { NAME ... }", near=words.peek())


def _recipient(words: Words, element: Element, context: Context) -> None:
    braced = words.opens()
    made = etree.SubElement(element, "recipient")
    own = words.take_if(lambda word: word.startswith("$id="))
    if own is not None:
        made.set("id", own[4:])
    made.set("value", words.take("a recipient"))
    description(words, made)
    _alert_sets(words, made, context)
    if braced and words.take("the closing }") != "}":
        raise words.error("expected } behind the recipient", near=words.peek())
