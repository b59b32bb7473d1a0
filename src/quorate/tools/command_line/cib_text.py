"""Parse a complete CIB that a command has read from a file or a pipe, with a one-line error if the input is not a CIB."""

from __future__ import annotations

from lxml import etree

from quorate.tools.failure import CommandFailed, Exit


def parse_cib_root(data: bytes, source: str) -> etree._Element:
    """Parse `data` and return its <cib> element. Any other input causes CommandFailed(DATAERR), with `source` in the
    message.
    """
    parser = etree.XMLParser(resolve_entities=False, no_network=True, huge_tree=True, remove_comments=True)
    try:
        root = etree.fromstring(data, parser)
    except etree.XMLSyntaxError as error:
        raise CommandFailed(Exit.DATAERR, f"{source} is not well-formed XML: {error}") from None
    if root.tag != "cib":
        raise CommandFailed(Exit.DATAERR, f"{source} holds <{root.tag}>, not <cib>")
    return root
