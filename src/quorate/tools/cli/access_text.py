"""What `cibadmin --show-access` prints: the configuration, marked with what a user may read and write.

A mark stands where the access changes; what stands inside an element has the element's.
"""

from __future__ import annotations

from collections.abc import Iterator

from lxml import etree

from quorate.model.cib.acl import Access, Permissions
from quorate.model.cib.document import attributes_of

FORMS = ("auto", "color", "text", "namespace")
_NAMES = {Access.READ: "readable", Access.WRITE: "writable"}
_HEADINGS = {"readable": "READABLE", "writable": "WRITABLE", "denied": "~DENIED~"}
_COLORS = {"readable": "\033[34m", "writable": "\033[32m", "denied": "\033[31m"}
_PLAIN = "\033[0m"
_SPACE = "http://clusterlabs.org/ns/pacemaker/access/"


def access_text(top: etree._Element, permissions: Permissions, form: str) -> str:
    """The CIB as a text that shows a user's access to each part. `form`: color, text or namespace."""
    if form == "namespace":
        marked = _in_namespaces(top, permissions, "")
        text: str = etree.tostring(marked, encoding="unicode", pretty_print=True)
        return text
    lines = _colored(top, permissions, "") if form == "color" else _headed(top, permissions, "", "")
    return "".join(f"{line}\n" for line in lines)


def _access(element: etree._Element, permissions: Permissions) -> str:
    return _NAMES.get(permissions.access(element), "denied")


def _tags(element: etree._Element) -> tuple[str, str]:
    """The element's first and last line; the last is empty where it has no children. Comments have one line too."""
    if not isinstance(element.tag, str):
        return etree.tostring(element, encoding="unicode", with_tail=False), ""
    alone = etree.Element(element.tag, dict(attributes_of(element)))
    text = etree.tostring(alone, encoding="unicode")
    return (text.removesuffix("/>") + ">", f"</{element.tag}>") if len(element) else (text, "")


def _headed(element: etree._Element, permissions: Permissions, indent: str, above: str) -> Iterator[str]:
    first, last = _tags(element)
    access = _access(element, permissions) if isinstance(element.tag, str) else above
    if access != above:
        yield f"{indent}vvv---[ {_HEADINGS[access]} ]---vvv"
    yield indent + first
    for child in element:
        yield from _headed(child, permissions, indent + "  ", access)
    if last:
        yield indent + last


def _colored(element: etree._Element, permissions: Permissions, indent: str) -> Iterator[str]:
    first, last = _tags(element)
    color = _COLORS[_access(element, permissions)]
    yield f"{indent}{color}{first}" + ("" if last else _PLAIN)
    for child in element:
        yield from _colored(child, permissions, indent + "  ")
    if last:
        yield f"{indent}{color}{last}{_PLAIN}"


def _in_namespaces(element: etree._Element, permissions: Permissions, above: str) -> etree._Element:
    if not isinstance(element.tag, str):
        return etree.Comment(element.text or "")
    access = _access(element, permissions)
    tag = element.tag if access == above else f"{{{_SPACE}{access}}}{element.tag}"
    spaces = {f"pcmk-access-{name}": _SPACE + name for name in _HEADINGS}
    made = etree.Element(tag, dict(attributes_of(element)), nsmap=spaces)
    made.extend(_in_namespaces(child, permissions, access) for child in element)
    return made
