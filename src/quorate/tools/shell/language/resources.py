"""primitive, rsc_template, group, clone, ms and bundle: words to elements.

Members of containers come back as empty elements that carry only the id (`<primitive id="x"/>` under a mark), because
the resource itself is moved by whoever puts the container into a document. Source: crm(8), "configure".
"""

from __future__ import annotations

from lxml import etree

from .kinds import Element
from .lexer import LanguageError, Words, did_you_mean
from .sets import Context, attribute_set, nvpair, pair, pair_of, resolve

MEMBER = "member"  # tag of a placeholder in a parsed container
CONTAINER_ENGINES = ("docker", "podman", "rkt")
OP_ATTRIBUTES = (
    "interval", "timeout", "requires", "enabled", "role", "on-fail", "start-delay", "interval-origin",
    "record-pending", "description", "disabled",
)  # fmt: skip
_SETS = {"params": "instance_attributes", "meta": "meta_attributes", "utilization": "utilization"}
_PARTS = ("params", "meta", "utilization", "operations", "op")
_OP_PARTS = ("op_params", "op_meta")
_ENDS = (*_PARTS, *_OP_PARTS)  # what ends a list of attributes: the words of operations are no names, wherever they stand


def primitive(words: Words, context: Context) -> Element:
    words.need(2, "ID [CLASS:[PROVIDER:]]TYPE|@TEMPLATE [params ...] [meta ...] [op ...]")
    element = etree.Element("primitive")
    set_id(element, words)
    spec = words.take("an agent")
    if spec.startswith("@"):
        element.set("template", spec[1:])
    else:
        _set_agent(element, spec, context)
    _body(words, element, context)
    return element


def template(words: Words, context: Context) -> Element:
    words.need(2, "ID [CLASS:[PROVIDER:]]TYPE [params ...] [meta ...] [op ...]")
    element = etree.Element("template")
    set_id(element, words)
    spec = words.take("an agent")
    if spec.startswith("@"):
        raise words.error("a template cannot be made of a template", near=spec)
    _set_agent(element, spec, context)
    _body(words, element, context)
    return element


def set_id(element: Element, words: Words) -> None:
    element.set("id", bare_id(words.take("an id")))


def bare_id(text: str) -> str:
    """`x` of `x`, `$id=x` and `id=x`, which is what a Unix shell leaves of the second, quoted or not."""
    return text.removeprefix("$").removeprefix("id=") if text.startswith(("$id=", "id=")) else text


def _set_agent(element: Element, spec: str, context: Context) -> None:
    standard, provider, kind = context.agent(spec)
    element.set("class", standard)
    if provider is not None:
        element.set("provider", provider)
    element.set("type", kind)


def description(words: Words, element: Element) -> None:
    text = words.take_if(lambda word: word.startswith("description="))
    if text is not None:
        element.set("description", text.partition("=")[2])


def _body(words: Words, element: Element, context: Context) -> None:
    description(words, element)
    first = words.peek()
    if first is not None and first.lower().removesuffix(":") not in _PARTS:
        element.append(attribute_set(words, "instance_attributes", context, _ENDS))
    operations: Element | None = None
    while (part := words.keyword(*_PARTS)) is not None:
        if part in _SETS:
            element.append(attribute_set(words, _SETS[part], context, _ENDS))
        elif part == "operations":
            operations = _operations(words, element, operations, context)
        else:
            if operations is None:
                operations = etree.SubElement(element, "operations")
            operations.append(operation(words, context))
    words.done()
    _raise_requirements(element)


def _raise_requirements(element: Element) -> None:
    """`requires` of an operation, an old spelling, is the resource's; what the resource says itself stays."""
    for each in element.iterfind("operations/op"):
        value = each.get("requires")
        if value is None:
            continue
        del each.attrib["requires"]
        if element.find("meta_attributes/nvpair[@name='requires']") is None:
            meta = next((m for m in element.iterchildren("meta_attributes") if m.get("id-ref") is None), None)
            if meta is None:
                meta = etree.SubElement(element, "meta_attributes")
            meta.append(nvpair("requires", value))


def _operations(words: Words, element: Element, known: Element | None, context: Context) -> Element:
    made = known if known is not None else etree.SubElement(element, "operations")
    own = words.take_if(lambda word: word.startswith(("$id=", "id=")))
    if own is not None:
        made.set("id", own.partition("=")[2])
    reference = words.take_if(lambda word: word.startswith(("$id-ref=", "id-ref=")))
    if reference is not None:
        made.set("id-ref", resolve(reference.partition("=")[2], "operations", context))
    return made


def operation(words: Words, context: Context) -> Element:
    """What stands behind `op`: name, attributes; others are instance attributes of the operation."""
    name = words.take("the name of an operation")
    if pair_of(name) or name.startswith("$"):
        raise words.error("expected the name of an operation", near=name)
    element = etree.Element("op", name=name)
    own = words.take_if(lambda word: word.startswith("$id="))
    if own is not None:
        element.set("id", own[4:])
    loose = etree.Element("instance_attributes")
    _operation_pairs(words, element, loose)
    while (part := words.keyword(*_OP_PARTS)) is not None:
        tag = "instance_attributes" if part == "op_params" else "meta_attributes"
        found = attribute_set(words, tag, context, (*_PARTS, *_OP_PARTS))
        if tag == "instance_attributes" and len(loose) and found.get("id-ref") is None and not len(found.attrib):
            loose.extend(list(found))
        else:
            element.append(found)
    if len(loose):
        element.insert(0, loose)
        if "interval" not in element.attrib:
            for nvpair_element in list(loose)[:100]:  # Each comparison is slow.
                if hint := did_you_mean(nvpair_element.get("name") or "", ("interval",)):
                    raise words.error(f"operation {name}: there is no option {nvpair_element.get('name')}{hint}")
            raise words.error(f"operation {name}: interval= must stand before instance attributes",
                              near=loose[0].get("name"))  # fmt: skip
    if "interval" not in element.attrib:
        element.set("interval", "0")
    return element


def _operation_pairs(words: Words, element: Element, loose: Element) -> None:
    stop = (*_PARTS, *_OP_PARTS)
    while (text := words.peek()) is not None and text.lower().removesuffix(":") not in stop:
        found = pair_of(text)
        if found is None or found[0] not in OP_ATTRIBUTES:
            shared = pair(text, words) if text.startswith(("$", "@")) else None
            words.take("a pair")
            loose.append(shared if shared is not None else nvpair(*(found or (text, None))))
            continue
        words.take("a pair")
        element.set(*found)


# ---- containers -----------------------------------------------------------------------------------------------------


def group(words: Words, context: Context) -> Element:
    words.need(2, "ID MEMBER [MEMBER ...] [description=...] [meta ...]")
    element = etree.Element("group")
    set_id(element, words)
    seen: set[str] = set()
    while (name := words.peek()) is not None and not pair_of(name) and name.lower() not in ("params", "meta"):
        words.take("a member")
        if name in seen:
            raise words.error("is named twice in the group", near=name)
        seen.add(name)
        etree.SubElement(element, MEMBER, id=name)
    if not seen:
        raise words.error("a group needs a member")
    _container_body(words, element, context)
    return element


def clone(words: Words, context: Context) -> Element:
    return _clone(words, context, "clone")


def master(words: Words, context: Context) -> Element:
    return _clone(words, context, "master")


def promotable(words: Words, context: Context) -> Element:
    """Today's way to a promotable clone in one word."""
    element = _clone(words, context, "clone")
    meta = element.find("meta_attributes")
    if meta is None:
        meta = etree.Element("meta_attributes")
        element.insert(0, meta)
    if meta.find("nvpair[@name='promotable']") is None:
        meta.append(nvpair("promotable", "true"))
    return element


def _clone(words: Words, context: Context, tag: str) -> Element:
    words.need(2, "ID RESOURCE [description=...] [meta ...]")
    element = etree.Element(tag)
    set_id(element, words)
    etree.SubElement(element, MEMBER, id=words.take("a resource"))
    _container_body(words, element, context)
    return element


def _container_body(words: Words, element: Element, context: Context) -> None:
    """Sets go in front of the members, as the schema of old has it."""
    description(words, element)
    place = 0
    first = words.peek()
    if first is not None and first.lower().removesuffix(":") not in ("params", "meta"):
        element.insert(place, attribute_set(words, "instance_attributes", context, ("params", "meta")))
        place += 1
    while (part := words.keyword("params", "meta")) is not None:
        element.insert(place, attribute_set(words, _SETS[part], context, ("params", "meta")))
        place += 1
    words.done()


def bundle(words: Words, context: Context) -> Element:
    words.need(2, "ID docker|podman IMAGE... [network ...] [storage ...] [primitive RESOURCE] [meta ...]")
    element = etree.Element("bundle")
    set_id(element, words)
    description(words, element)
    engine = words.keyword(*CONTAINER_ENGINES)
    if engine is None:
        raise words.error(f"expected one of {', '.join(CONTAINER_ENGINES)}", near=words.peek())
    _plain(words, etree.SubElement(element, engine))
    if words.keyword("network"):
        network = etree.SubElement(element, "network")
        _plain(words, network)
        while words.keyword("port-mapping"):
            _plain(words, etree.SubElement(network, "port-mapping"))
    if words.keyword("storage"):
        storage = etree.SubElement(element, "storage")
        while words.keyword("storage-mapping"):
            _plain(words, etree.SubElement(storage, "storage-mapping"))
    while (part := words.keyword("primitive", "meta", "params")) is not None:
        if part == "primitive":
            etree.SubElement(element, MEMBER, id=words.take("a resource"))
        else:
            element.append(attribute_set(words, _SETS[part], context, ("primitive", "meta", "params")))
    words.done()
    return element


def _plain(words: Words, element: Element) -> None:
    while (text := words.peek()) is not None and (found := pair_of(text)) is not None:
        words.take("a pair")
        try:
            element.set(*found)
        except ValueError:
            raise LanguageError("is not the name of an attribute", near=text) from None


def monitor(words: Words) -> tuple[str, Element]:
    """`monitor RSC[:ROLE] INTERVAL[:TIMEOUT]`: the resource and the operation for it."""
    words.need(2, "RSC[:ROLE] INTERVAL[:TIMEOUT]")
    name, colon, role = words.take("a resource").partition(":")
    interval = words.take("an interval")
    words.done()
    parts = interval.split(":")
    if len(parts) > 2 or not parts[0] or (colon and not role):
        raise words.error("expected INTERVAL[:TIMEOUT]", near=interval)
    element = etree.Element("op", name="monitor")
    if role:
        element.set("role", role)
    element.set("interval", parts[0])
    if len(parts) == 2:
        element.set("timeout", parts[1])
    return name, element
