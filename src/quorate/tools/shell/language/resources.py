"""Parse the resource statements (primitive, rsc_template, group, clone, ms and bundle) into CIB elements.

The members of a container are returned as empty placeholder elements that carry only an id (`<member id="x"/>`). The
code that inserts the container into a CIB moves the real resources into it.

Source: crm(8), "configure".
"""

from __future__ import annotations

from lxml import etree

from .kinds import Element
from .lexer import LanguageError, TokenCursor, did_you_mean
from .sets import ParseContext, nvpair, parse_attribute_set, parse_pair, resolve_set_id, split_pair

MEMBER_PLACEHOLDER_TAG = "member"
CONTAINER_ENGINES = ("docker", "podman", "rkt")
OP_ATTRIBUTES = (
    "interval",
    "timeout",
    "requires",
    "enabled",
    "role",
    "on-fail",
    "start-delay",
    "interval-origin",
    "record-pending",
    "description",
    "disabled",
)
_SET_TAG_BY_KEYWORD = {"params": "instance_attributes", "meta": "meta_attributes", "utilization": "utilization"}
_SECTION_KEYWORDS = ("params", "meta", "utilization", "operations", "op")
_OP_SECTION_KEYWORDS = ("op_params", "op_meta")
_LIST_END_KEYWORDS = (
    *_SECTION_KEYWORDS,
    *_OP_SECTION_KEYWORDS,
)  # keywords that end an attribute list; the operation keywords are never attribute names, wherever they appear


def parse_primitive(cursor: TokenCursor, context: ParseContext) -> Element:
    cursor.require_tokens(2, "ID [CLASS:[PROVIDER:]]TYPE|@TEMPLATE [params ...] [meta ...] [op ...]")
    element = etree.Element("primitive")
    parse_id_into(element, cursor)
    spec = cursor.take("an agent")
    if spec.startswith("@"):
        element.set("template", spec[1:])
    else:
        _set_agent(element, spec, context)
    _parse_resource_body(cursor, element, context)
    return element


def parse_template(cursor: TokenCursor, context: ParseContext) -> Element:
    cursor.require_tokens(2, "ID [CLASS:[PROVIDER:]]TYPE [params ...] [meta ...] [op ...]")
    element = etree.Element("template")
    parse_id_into(element, cursor)
    spec = cursor.take("an agent")
    if spec.startswith("@"):
        raise cursor.error("a template cannot be based on a template", near=spec)
    _set_agent(element, spec, context)
    _parse_resource_body(cursor, element, context)
    return element


def parse_id_into(element: Element, cursor: TokenCursor) -> None:
    element.set("id", bare_id(cursor.take("an id")))


def bare_id(text: str) -> str:
    """Return the id `x` from a token of the form `x`, `$id=x` or `id=x`.

    The last form is accepted because a Unix shell can turn `$id=x` into it.
    """
    return text.removeprefix("$").removeprefix("id=") if text.startswith(("$id=", "id=")) else text


def _set_agent(element: Element, spec: str, context: ParseContext) -> None:
    standard, provider, agent_type = context.resolve_agent(spec)
    element.set("class", standard)
    if provider is not None:
        element.set("provider", provider)
    element.set("type", agent_type)


def parse_description(cursor: TokenCursor, element: Element) -> None:
    text = cursor.take_if(lambda word: word.startswith("description="))
    if text is not None:
        element.set("description", text.partition("=")[2])


def _parse_resource_body(cursor: TokenCursor, element: Element, context: ParseContext) -> None:
    parse_description(cursor, element)
    first_token = cursor.peek()
    if first_token is not None and first_token.lower().removesuffix(":") not in _SECTION_KEYWORDS:
        element.append(parse_attribute_set(cursor, "instance_attributes", context, _LIST_END_KEYWORDS))
    operations: Element | None = None
    while (section_keyword := cursor.take_keyword(*_SECTION_KEYWORDS)) is not None:
        if section_keyword in _SET_TAG_BY_KEYWORD:
            element.append(
                parse_attribute_set(cursor, _SET_TAG_BY_KEYWORD[section_keyword], context, _LIST_END_KEYWORDS)
            )
        elif section_keyword == "operations":
            operations = _parse_operations_ids(cursor, element, operations, context)
        else:
            if operations is None:
                operations = etree.SubElement(element, "operations")
            operations.append(parse_operation(cursor, context))
    cursor.expect_end()
    _move_requires_to_meta(element)


def _move_requires_to_meta(element: Element) -> None:
    """Move the legacy `requires` attribute of operations to the resource's meta attributes, unless the resource sets it
    already.
    """
    for op in element.iterfind("operations/op"):
        value = op.get("requires")
        if value is None:
            continue
        del op.attrib["requires"]
        if element.find("meta_attributes/nvpair[@name='requires']") is None:
            meta = next(
                (
                    attribute_set
                    for attribute_set in element.iterchildren("meta_attributes")
                    if attribute_set.get("id-ref") is None
                ),
                None,
            )
            if meta is None:
                meta = etree.SubElement(element, "meta_attributes")
            meta.append(nvpair("requires", value))


def _parse_operations_ids(
    cursor: TokenCursor, element: Element, existing_operations: Element | None, context: ParseContext
) -> Element:
    operations = existing_operations if existing_operations is not None else etree.SubElement(element, "operations")
    id_token = cursor.take_if(lambda word: word.startswith(("$id=", "id=")))
    if id_token is not None:
        operations.set("id", id_token.partition("=")[2])
    reference = cursor.take_if(lambda word: word.startswith(("$id-ref=", "id-ref=")))
    if reference is not None:
        operations.set("id-ref", resolve_set_id(reference.partition("=")[2], "operations", context))
    return operations


def parse_operation(cursor: TokenCursor, context: ParseContext) -> Element:
    """Parse what follows `op`: the operation's name and attributes.

    Unknown attributes become its instance attributes.
    """
    name = cursor.take("the name of an operation")
    if split_pair(name) or name.startswith("$"):
        raise cursor.error("expected the name of an operation", near=name)
    element = etree.Element("op", name=name)
    id_token = cursor.take_if(lambda word: word.startswith("$id="))
    if id_token is not None:
        element.set("id", id_token[4:])
    extra_attributes = etree.Element("instance_attributes")
    _parse_operation_pairs(cursor, element, extra_attributes)
    while (section_keyword := cursor.take_keyword(*_OP_SECTION_KEYWORDS)) is not None:
        tag = "instance_attributes" if section_keyword == "op_params" else "meta_attributes"
        parsed_set = parse_attribute_set(cursor, tag, context, (*_SECTION_KEYWORDS, *_OP_SECTION_KEYWORDS))
        if (
            tag == "instance_attributes"
            and len(extra_attributes)
            and parsed_set.get("id-ref") is None
            and not len(parsed_set.attrib)
        ):
            extra_attributes.extend(list(parsed_set))
        else:
            element.append(parsed_set)
    if len(extra_attributes):
        element.insert(0, extra_attributes)
        if "interval" not in element.attrib:
            for attribute in list(extra_attributes)[:100]:  # Limited, because fuzzy matching is slow.
                if hint := did_you_mean(attribute.get("name") or "", ("interval",)):
                    raise cursor.error(f"operation {name}: there is no option {attribute.get('name')}{hint}")
            raise cursor.error(
                f"operation {name}: interval= must come before instance attributes",
                near=extra_attributes[0].get("name"),
            )
    if "interval" not in element.attrib:
        element.set("interval", "0")
    return element


def _parse_operation_pairs(cursor: TokenCursor, element: Element, extra_attributes: Element) -> None:
    stop_keywords = (*_SECTION_KEYWORDS, *_OP_SECTION_KEYWORDS)
    while (text := cursor.peek()) is not None and text.lower().removesuffix(":") not in stop_keywords:
        name_value = split_pair(text)
        if name_value is None or name_value[0] not in OP_ATTRIBUTES:
            shared_pair = parse_pair(text, cursor) if text.startswith(("$", "@")) else None
            cursor.take("a pair")
            extra_attributes.append(shared_pair if shared_pair is not None else nvpair(*(name_value or (text, None))))
            continue
        cursor.take("a pair")
        element.set(*name_value)


def parse_group(cursor: TokenCursor, context: ParseContext) -> Element:
    cursor.require_tokens(2, "ID MEMBER [MEMBER ...] [description=...] [meta ...]")
    element = etree.Element("group")
    parse_id_into(element, cursor)
    member_names: set[str] = set()
    while (name := cursor.peek()) is not None and not split_pair(name) and name.lower() not in ("params", "meta"):
        cursor.take("a member")
        if name in member_names:
            raise cursor.error("is named twice in the group", near=name)
        member_names.add(name)
        etree.SubElement(element, MEMBER_PLACEHOLDER_TAG, id=name)
    if not member_names:
        raise cursor.error("a group needs a member")
    _parse_container_body(cursor, element, context)
    return element


def parse_clone(cursor: TokenCursor, context: ParseContext) -> Element:
    return _parse_clone_as(cursor, context, "clone")


def parse_master(cursor: TokenCursor, context: ParseContext) -> Element:
    return _parse_clone_as(cursor, context, "master")


def parse_promotable(cursor: TokenCursor, context: ParseContext) -> Element:
    """Parse `promotable`, the shorthand for a clone with `promotable=true`."""
    element = _parse_clone_as(cursor, context, "clone")
    meta = element.find("meta_attributes")
    if meta is None:
        meta = etree.Element("meta_attributes")
        element.insert(0, meta)
    if meta.find("nvpair[@name='promotable']") is None:
        meta.append(nvpair("promotable", "true"))
    return element


def _parse_clone_as(cursor: TokenCursor, context: ParseContext, tag: str) -> Element:
    cursor.require_tokens(2, "ID RESOURCE [description=...] [meta ...]")
    element = etree.Element(tag)
    parse_id_into(element, cursor)
    etree.SubElement(element, MEMBER_PLACEHOLDER_TAG, id=cursor.take("a resource"))
    _parse_container_body(cursor, element, context)
    return element


def _parse_container_body(cursor: TokenCursor, element: Element, context: ParseContext) -> None:
    """Parse a group's or clone's description and attribute sets. The sets go before the members, as older schemas
    require.
    """
    parse_description(cursor, element)
    position = 0
    first_token = cursor.peek()
    if first_token is not None and first_token.lower().removesuffix(":") not in ("params", "meta"):
        element.insert(position, parse_attribute_set(cursor, "instance_attributes", context, ("params", "meta")))
        position += 1
    while (section_keyword := cursor.take_keyword("params", "meta")) is not None:
        element.insert(
            position, parse_attribute_set(cursor, _SET_TAG_BY_KEYWORD[section_keyword], context, ("params", "meta"))
        )
        position += 1
    cursor.expect_end()


def parse_bundle(cursor: TokenCursor, context: ParseContext) -> Element:
    cursor.require_tokens(2, "ID docker|podman IMAGE... [network ...] [storage ...] [primitive RESOURCE] [meta ...]")
    element = etree.Element("bundle")
    parse_id_into(element, cursor)
    parse_description(cursor, element)
    engine = cursor.take_keyword(*CONTAINER_ENGINES)
    if engine is None:
        raise cursor.error(f"expected one of {', '.join(CONTAINER_ENGINES)}", near=cursor.peek())
    _parse_xml_attributes(cursor, etree.SubElement(element, engine))
    if cursor.take_keyword("network"):
        network = etree.SubElement(element, "network")
        _parse_xml_attributes(cursor, network)
        while cursor.take_keyword("port-mapping"):
            _parse_xml_attributes(cursor, etree.SubElement(network, "port-mapping"))
    if cursor.take_keyword("storage"):
        storage = etree.SubElement(element, "storage")
        while cursor.take_keyword("storage-mapping"):
            _parse_xml_attributes(cursor, etree.SubElement(storage, "storage-mapping"))
    while (section_keyword := cursor.take_keyword("primitive", "meta", "params")) is not None:
        if section_keyword == "primitive":
            etree.SubElement(element, MEMBER_PLACEHOLDER_TAG, id=cursor.take("a resource"))
        else:
            element.append(
                parse_attribute_set(
                    cursor, _SET_TAG_BY_KEYWORD[section_keyword], context, ("primitive", "meta", "params")
                )
            )
    cursor.expect_end()
    return element


def _parse_xml_attributes(cursor: TokenCursor, element: Element) -> None:
    while (text := cursor.peek()) is not None and (name_value := split_pair(text)) is not None:
        cursor.take("a pair")
        try:
            element.set(*name_value)
        except ValueError:
            raise LanguageError("is not the name of an attribute", near=text) from None


def parse_monitor(cursor: TokenCursor) -> tuple[str, Element]:
    """Parse `monitor RSC[:ROLE] INTERVAL[:TIMEOUT]`, and return the resource id and the `op` element."""
    cursor.require_tokens(2, "RSC[:ROLE] INTERVAL[:TIMEOUT]")
    name, colon, role = cursor.take("a resource").partition(":")
    interval = cursor.take("an interval")
    cursor.expect_end()
    parts = interval.split(":")
    if len(parts) > 2 or not parts[0] or (colon and not role):
        raise cursor.error("expected INTERVAL[:TIMEOUT]", near=interval)
    element = etree.Element("op", name="monitor")
    if role:
        element.set("role", role)
    element.set("interval", parts[0])
    if len(parts) == 2:
        element.set("timeout", parts[1])
    return name, element
