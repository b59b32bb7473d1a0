"""Parse one line of the crm configuration language into the CIB element that it describes.

`parse` dispatches on the first token, using the table `PARSER_BY_KEYWORD`. It generates no ids for elements that the
user did not name. The functions are pure: what they need to know about the configuration is passed in a `ParseContext`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from lxml import etree

from quorate.model.text.patterns import lazy_pattern
from quorate.model.text.xml_errors import describe_xml_refusal

from . import constraints, others, resources
from .kinds import KIND_BY_KEYWORD, REFERENCE_TAGS, Element, ObjectKind
from .lexer import LanguageError, TokenCursor
from .sets import ParseContext

_UNDECODABLE = lazy_pattern("[\udc80-\udcff]")  # surrogate escapes for bytes that could not be decoded
Parser = Callable[[TokenCursor, ParseContext], Element]
PARSER_BY_KEYWORD: dict[str, Parser] = {
    "node": others.parse_node,
    "rsc_template": resources.parse_template,
    "primitive": resources.parse_primitive,
    "bundle": resources.parse_bundle,
    "group": resources.parse_group,
    "ms": resources.parse_master,
    "clone": resources.parse_clone,
    "promotable": resources.parse_promotable,
    "tag": others.parse_tag,
    "location": constraints.parse_location,
    "colocation": constraints.parse_colocation,
    "order": constraints.parse_order,
    "rsc_ticket": constraints.parse_ticket,
    "property": others.parse_property_set,
    "rsc_defaults": others.parse_rsc_defaults,
    "op_defaults": others.parse_op_defaults,
    "role": others.parse_role,
    "user": others.parse_user,
    "acl_target": others.parse_acl_target,
    "acl_group": others.parse_acl_group,
    "alert": others.parse_alert,
}
KEYWORD_ALIASES = {"master": "ms", "collocation": "colocation"}


def keyword_of(token: str) -> str | None:
    """Return the canonical keyword for the first token of a line, or None if the token does not begin an object."""
    name = KEYWORD_ALIASES.get(token, token).replace("-", "_")
    return name if name in PARSER_BY_KEYWORD or name in ("fencing_topology", "xml") else None


def parse(tokens: Sequence[str], context: ParseContext, *, nodes: Sequence[str] = ()) -> Element:
    """Parse the tokens of a line into an element.

    `nodes` holds the node names for a fencing topology without targets. Raises LanguageError, which says what is wrong
    and at which token.
    """
    if not tokens:
        raise LanguageError("the line is empty")
    keyword = keyword_of(tokens[0])
    if keyword is None:
        raise LanguageError(f"{tokens[0]!r} does not begin a configuration object")
    undecodable_token = next((word for word in tokens if _UNDECODABLE.search(word)), None)
    if undecodable_token is not None:
        raise LanguageError(
            f"{keyword}: a character is not UTF-8", near=undecodable_token, remedy="save the file as UTF-8"
        )
    cursor = TokenCursor([keyword, *tokens[1:]])
    try:
        if keyword == "fencing_topology":
            return others.parse_fencing_topology(cursor, nodes)
        if keyword == "xml":
            return parse_xml(" ".join(tokens[1:]))
        return PARSER_BY_KEYWORD[keyword](cursor, context)
    except ValueError as error:  # raised by lxml for control characters and invalid names
        raise LanguageError(f"{keyword}: {describe_xml_refusal(error, tokens[1:]) or error}") from None


def parsed_object_kind(tokens: Sequence[str], element: Element) -> ObjectKind:
    """Return the kind of the object that `parse` built from `tokens`."""
    if element.tag == "meta_attributes":
        parent = element.getparent()
        name = str(parent.tag) if parent is not None else tokens[0].replace("-", "_")
        return KIND_BY_KEYWORD["op_defaults" if name == "op_defaults" else "rsc_defaults"]
    for kind in KIND_BY_KEYWORD.values():
        if kind.tag == element.tag:
            return kind
    raise LanguageError(f"<{element.tag}> is not a configuration object")


def parse_xml(text: str) -> Element:
    """Parse one object that is written as XML. Raises LanguageError if the text is not such an object."""
    parser = etree.XMLParser(resolve_entities=False, no_network=True, load_dtd=False, remove_blank_text=True)
    try:
        element = etree.fromstring(text.encode(), parser)
    except (etree.XMLSyntaxError, ValueError) as error:
        raise LanguageError(f"xml: this is not well-formed XML ({getattr(error, 'msg', error)})") from None
    if element.getroottree().docinfo.internalDTD is not None:
        raise LanguageError("xml: a document type declaration is not accepted")
    if element.tag in ("rsc_defaults", "op_defaults") and len(element) == 1:
        element = element[0]
    if not any(kind.tag == element.tag for kind in KIND_BY_KEYWORD.values()) or element.tag in REFERENCE_TAGS:
        raise LanguageError(f"xml: <{element.tag}> is not a configuration object")
    element.tail = None
    return element
