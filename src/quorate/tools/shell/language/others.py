# Derived from crmsh (parse.py, constants.py): parse_fencing_topology, _parse_permissions, ACL_SHORTCUTS.
# Copyright 2008-2011 Dejan Muhamedagic, 2013-2016 Kristoffer Gronlund, GPL-2.0-or-later.
# Changed in 2026-2027. See NOTICE.
"""Parse the statements that are neither resources nor constraints into CIB elements.

These are node, property, rsc_defaults, op_defaults, fencing_topology, tag, role, user, acl_target, acl_group and alert.

Source: crm(8), "configure".
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence

from lxml import etree

from quorate.model.secrets import permission_xpath
from quorate.model.text.patterns import lazy_pattern

from .kinds import Element
from .lexer import TokenCursor
from .resources import bare_id, parse_description, parse_id_into
from .sets import ParseContext, nvpair, parse_attribute_set, parse_pair, split_pair, take_rules

PROPERTY_SET_ID, RSC_DEFAULTS_SET_ID, OP_DEFAULTS_SET_ID = "cib-bootstrap-options", "rsc-options", "op-options"
NODE_TYPES = ("normal", "member", "ping", "remote")
ACL_RIGHTS = ("read", "write", "deny")
# The prefixes that stand for each attribute of an acl_permission.
_ACL_PREFIXES = {
    "xpath": ("xpath:",),
    "reference": ("ref:", "reference:", "id:"),
    "object-type": ("tag:", "type:"),
    "attribute": ("attribute:", "attr:"),
}
_SET_ID = lazy_pattern(r"(?:\$id=(\S+)|([^\s=:]+):)")
_NODE = lazy_pattern(r"([^\s:=]+)(?::([^\s:=]+))?")

# An ACL shortcut that selects passwords and other secrets. It is accepted as input, but displayed as an XPath because
# crmsh does not know it.
SECRETS_SHORTCUT = "secrets"
# The names are from crm(8), "role". The XPaths are what the statement stores, and what a listing has to recognize.
# ACL shortcuts: name -> the XPath for zero, one and two arguments ({0}, {1}); None if that number is not allowed
ACL_SHORTCUTS: dict[str, tuple[str | None, str | None, str | None]] = {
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


def parse_property_set(cursor: TokenCursor, context: ParseContext) -> Element:
    return _parse_option_set(cursor, context, "cluster_property_set", PROPERTY_SET_ID)


def parse_rsc_defaults(cursor: TokenCursor, context: ParseContext) -> Element:
    return _parse_option_set(cursor, context, "meta_attributes", RSC_DEFAULTS_SET_ID)


def parse_op_defaults(cursor: TokenCursor, context: ParseContext) -> Element:
    return _parse_option_set(cursor, context, "meta_attributes", OP_DEFAULTS_SET_ID)


_SECTION_BY_SET_ID = {
    PROPERTY_SET_ID: "crm_config",
    RSC_DEFAULTS_SET_ID: "rsc_defaults",
    OP_DEFAULTS_SET_ID: "op_defaults",
}  # the values of crm_attribute's --type


def _parse_option_set(cursor: TokenCursor, context: ParseContext, tag: str, default_id: str) -> Element:
    cursor.require_tokens(1, "[SET-ID:] [rule ...] NAME=VALUE ...")
    element = etree.Element(tag, id=default_id)
    text = cursor.take_if(lambda word: _SET_ID.fullmatch(word) is not None)
    if text is not None:
        match = _SET_ID.fullmatch(text)
        assert match is not None
        element.set("id", match[1] or match[2])
    element.extend(take_rules(cursor, context))
    while (text := cursor.peek()) is not None:
        if text.startswith(("$", "@")) and (shared_pair := parse_pair(text, cursor)) is not None:
            cursor.take("a pair")
            element.append(shared_pair)
            continue
        name_value = split_pair(text)
        if name_value is None:
            break
        if name_value[0] == "id":
            raise cursor.error(
                "id is not an option", near=text, remedy=f"for the id of the set say '$id={name_value[1]}'"
            )
        if not name_value[1]:
            delete_command = f"crm_attribute --type {_SECTION_BY_SET_ID[default_id]} --name {name_value[0]} --delete"
            raise cursor.error(
                f"{name_value[0]} has no value", near=text, remedy=f"to remove the option, type `{delete_command}`"
            )
        cursor.take("a pair")
        element.append(nvpair(*name_value))
    cursor.expect_end()
    return element


def parse_node(cursor: TokenCursor, context: ParseContext) -> Element:
    cursor.require_tokens(1, "[ID:] NAME[:TYPE] [attributes ...] [utilization ...]")
    element = etree.Element("node")
    id = cursor.take_if(lambda word: word.startswith("$id=") or (word.endswith(":") and len(word) > 1))
    if id is not None:
        element.set("id", id[4:] if id.startswith("$id=") else id[:-1])
    name = cursor.take("the node's name")
    match = _NODE.fullmatch(name)
    if match is None or (match[2] and match[2] not in NODE_TYPES):
        raise cursor.error("expected NAME[:TYPE]", near=name, remedy=f"types are {', '.join(NODE_TYPES)}")
    element.set("uname", match[1])
    if match[2]:
        element.set("type", match[2])
    if "id" not in element.attrib:
        element.set("id", match[1])  # an existing node of that name keeps its id
    parse_description(cursor, element)
    section_keywords = ("attributes", "utilization")
    first_token = cursor.peek()
    if first_token is not None and first_token.lower() not in section_keywords:
        element.append(parse_attribute_set(cursor, "instance_attributes", context, section_keywords))
    while (section_keyword := cursor.take_keyword(*section_keywords)) is not None:
        tag = "utilization" if section_keyword == "utilization" else "instance_attributes"
        element.append(parse_attribute_set(cursor, tag, context, section_keywords))
    cursor.expect_end()
    return element


def parse_fencing_topology(cursor: TokenCursor, nodes: Sequence[str]) -> Element:
    """Parse `[DEVICES ...] [TARGET DEVICES ...] ...`. The levels before the first target apply to all `nodes`.

    Levels are numbered for each node, pattern or attribute name. A node's own levels are tried before the common ones.
    """
    common_devices = _take_device_lists(cursor)
    common_levels = [({"target": node}, devices) for node in nodes for devices in common_devices]
    own_levels = []
    while cursor:
        target = level_target_attributes(cursor.take("a target"))
        own_levels += [(target, devices) for devices in _take_device_lists(cursor)]
    counts = Counter[str]()
    elements = []
    for target, devices in own_levels + common_levels:
        name = next(iter(target.values()))
        counts[name] += 1
        elements.append(etree.Element("fencing-level", target | {"index": str(counts[name]), "devices": devices}))
    topology = etree.Element("fencing-topology")
    topology.extend(elements[len(own_levels) :] + elements[: len(own_levels)])  # in the order of the statement
    return topology


def _take_device_lists(cursor: TokenCursor) -> list[str]:
    """Consume the words up to the next target. Each is the devices of one level."""
    words = []
    while (word := cursor.take_if(lambda word: word == ":" or not level_target_attributes(word))) is not None:
        if word == ":":
            raise cursor.error("expected devices", near=word, remedy="the colon must directly follow the target")
        if ":" in word or not all(word.split(",")):
            raise cursor.error("expected devices, separated by commas only", near=word)
        words.append(word)
    return words


def level_target_attributes(text: str) -> dict[str, str]:
    """Return the XML attributes for the target of a fencing level. They are empty if the word is not a target."""
    if text.startswith("pattern:"):
        return {"target-pattern": text[8:]}
    if text.startswith("attr:") and "=" in text:
        name, _, value = text[5:].partition("=")
        return {"target-attribute": name, "target-value": value}
    return {"target": text[:-1]} if text.endswith(":") else {}


def parse_tag(cursor: TokenCursor, context: ParseContext) -> Element:
    cursor.require_tokens(2, "ID: OBJECT [OBJECT ...]")
    element = etree.Element("tag", id=bare_id(cursor.take("an id")).removesuffix(":"))
    if cursor.peek() == ":":
        raise cursor.error("expected an object", near=":", remedy="the colon must directly follow the id")
    for name in cursor.take_rest():
        etree.SubElement(element, "obj_ref", id=name)
    return element


def parse_role(cursor: TokenCursor, context: ParseContext) -> Element:
    cursor.require_tokens(2, "ID RIGHT SPECIFICATION [RIGHT SPECIFICATION ...]")
    element = etree.Element("acl_role")
    parse_id_into(element, cursor)
    parse_description(cursor, element)
    while cursor.peek() is not None:
        access = cursor.take_keyword(*ACL_RIGHTS)
        if access is None:
            raise cursor.error(f"expected {', '.join(ACL_RIGHTS)}", near=cursor.peek())
        for permission in _parse_permissions(cursor, access):
            element.append(permission)
    return element


def _parse_permissions(cursor: TokenCursor, access: str) -> list[Element]:
    """Parse the words up to the next right, and return a permission for each selector among them.

    The schema allows one selector in a permission. `attribute:` narrows the selectors of the last kind in the schema's order.
    """
    values: defaultdict[str, dict[str, None]] = defaultdict(dict)
    while cursor and not cursor.is_at(*ACL_RIGHTS):
        name, value = _parse_selector(cursor, cursor.take("a specification"))
        values[name][value] = None
    narrowings = [{"attribute": attribute} for attribute in values.pop("attribute", ())] or [{}]
    names = [name for name in _ACL_PREFIXES if name in values]
    if not names:
        raise cursor.error(f"{access} needs xpath:, ref:, tag: or a shortcut", near=cursor.peek())
    return [
        etree.Element("acl_permission", {"kind": access, name: value, **narrowing})
        for name in names
        for value in values[name]
        for narrowing in (narrowings if name == names[-1] else [{}])
    ]


def _parse_selector(cursor: TokenCursor, word: str) -> tuple[str, str]:
    """Return the attribute of acl_permission that a word sets, and its value."""
    head, *arguments = word.split(":")
    if word == SECRETS_SHORTCUT:
        return "xpath", permission_xpath()
    if head in ACL_SHORTCUTS:
        return "xpath", _expand_shortcut(cursor, head, arguments)
    for name, prefixes in _ACL_PREFIXES.items():
        if word.startswith(prefixes):
            return name, ":".join(arguments)
    remedy = f"xpath:, ref:, type:, attribute: or one of {', '.join((*ACL_SHORTCUTS, SECRETS_SHORTCUT))}"
    raise cursor.error("is not a specification of what may be accessed", near=word, remedy=remedy)


def _expand_shortcut(cursor: TokenCursor, shortcut: str, arguments: list[str]) -> str:
    forms = ACL_SHORTCUTS[shortcut]
    form = forms[len(arguments)] if len(arguments) < 3 else None
    if form is None:
        raise cursor.error(f"{shortcut} takes a different number of arguments", near=":".join([shortcut, *arguments]))
    return form.format(*arguments)


def parse_acl_target(cursor: TokenCursor, context: ParseContext) -> Element:
    return _parse_acl_subject(cursor, "acl_target")


def parse_acl_group(cursor: TokenCursor, context: ParseContext) -> Element:
    return _parse_acl_subject(cursor, "acl_group")


def _parse_acl_subject(cursor: TokenCursor, tag: str) -> Element:
    cursor.require_tokens(2, "NAME ROLE [ROLE ...]")
    element = etree.Element(tag)
    parse_id_into(element, cursor)
    for name in cursor.take_rest():
        etree.SubElement(element, "role", id=name)
    return element


def parse_user(cursor: TokenCursor, context: ParseContext) -> Element:
    """Parse a `user` statement, the legacy ACL syntax that gives a user roles and permissions."""
    cursor.require_tokens(2, "NAME role:ROLE ... | RIGHT SPECIFICATION ...")
    if not context.has_legacy_acls:
        raise cursor.error(
            "this configuration's schema does not support legacy ACL users", remedy="use acl_target NAME ROLE"
        )
    element = etree.Element("acl_user")
    parse_id_into(element, cursor)
    while (text := cursor.peek()) is not None:
        if text.startswith("role:"):
            etree.SubElement(element, "role_ref", id=cursor.take("a role")[5:])
            continue
        access = cursor.take_keyword(*ACL_RIGHTS)
        if access is None:
            raise cursor.error("expected role:ROLE or a right", near=text)
        for permission in _parse_permissions(cursor, access):
            legacy_permission = etree.SubElement(element, access)
            for name, value in permission.attrib.items():
                if name != "kind":
                    legacy_permission.set(
                        {"reference": "ref", "object-type": "tag"}.get(str(name), str(name)), str(value)
                    )
    return element


def parse_alert(cursor: TokenCursor, context: ParseContext) -> Element:
    cursor.require_tokens(2, "ID PATH [attributes ...] [meta ...] [select ...] [to { RECIPIENT ... }]")
    element = etree.Element("alert")
    parse_id_into(element, cursor)
    element.set("path", cursor.take("the path of the program"))
    parse_description(cursor, element)
    _parse_alert_sets(cursor, element, context)
    if cursor.take_keyword("select"):
        _parse_select(cursor, element)
        _parse_alert_sets(cursor, element, context)
    while cursor.take_keyword("to"):
        _parse_recipient(cursor, element, context)
        if cursor.peek() in ("attributes", "meta"):
            _parse_alert_sets(cursor, element, context)
    cursor.expect_end()
    return element


def _parse_alert_sets(cursor: TokenCursor, element: Element, context: ParseContext) -> None:
    while (section_keyword := cursor.take_keyword("attributes", "meta")) is not None:
        tag = "meta_attributes" if section_keyword == "meta" else "instance_attributes"
        element.append(parse_attribute_set(cursor, tag, context, ("attributes", "meta", "to", "select")))


def _parse_select(cursor: TokenCursor, element: Element) -> None:
    select = etree.SubElement(element, "select")
    while True:
        if (cursor.peek() or "").lower() == "attributes" and not (cursor.peek(1) or "").startswith("{"):
            break  # without a brace, these are the alert's own attributes
        kind = cursor.take_keyword("nodes", "fencing", "resources", "attributes")
        if kind is None:
            break
        selector = etree.SubElement(select, f"select_{kind}")
        for name in (cursor.take_braced() or ()) if kind == "attributes" else ():
            etree.SubElement(selector, "attribute", name=name)
    if not len(select):
        raise cursor.error("expected nodes, fencing, resources or attributes { NAME ... }", near=cursor.peek())


def _parse_recipient(cursor: TokenCursor, element: Element, context: ParseContext) -> None:
    is_braced = cursor.take_open_brace()
    recipient = etree.SubElement(element, "recipient")
    id_token = cursor.take_if(lambda word: word.startswith("$id="))
    if id_token is not None:
        recipient.set("id", id_token[4:])
    recipient.set("value", cursor.take("a recipient"))
    parse_description(cursor, recipient)
    _parse_alert_sets(cursor, recipient, context)
    if is_braced and cursor.take("the closing }") != "}":
        raise cursor.error("expected } after the recipient", near=cursor.peek())
