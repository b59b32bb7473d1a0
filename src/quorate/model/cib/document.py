"""The CIB document: parsing of untrusted XML, sections, version, the index of IDs, and digests.

Text between elements is not part of a CIB and is dropped when parsing, as are processing instructions. Comments are
kept. Entities and document types are refused, which rules out entity expansion and the inclusion of other files.

Source: Pacemaker Explained, "Configuration"; digests as `cibadmin --md5-sum` and `--md5-sum-versioned` print them.
"""

from __future__ import annotations

import copy
import itertools
import re
from collections.abc import Callable, Iterator
from typing import TypeVar, cast

import msgspec
from lxml import etree

from quorate.model.dates.zones import Zone
from quorate.model.encoding.hashes import md5_hex, sha256_hex
from quorate.model.options import ParsedOptions
from quorate.model.reports import Diagnostic, ExitCode, Location
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.text.patterns import lazy_pattern
from quorate.model.words import LocalizedError

Element = etree._Element
# Maps an ID to an ordered set of elements. Thousands of elements may refer to one ID, so removal must be fast.
Index = dict[str, dict[Element, None]]
_Value = TypeVar("_Value")

BYTES_MAX = 256 * 1024 * 1024
VERSION_MAX = 2**31 - 1
SCHEMA_DEFAULT = "pacemaker-3.9"
REQUIRED_SECTIONS = ("crm_config", "nodes", "resources", "constraints")
OPTIONAL_SECTIONS = ("rsc_defaults", "op_defaults", "acls", "tags", "alerts", "fencing-topology")
CONFIGURATION_SECTIONS = REQUIRED_SECTIONS + OPTIONAL_SECTIONS
SECTIONS = ("all", "cib", "configuration", "status", *CONFIGURATION_SECTIONS)
REFERENCE_ATTRIBUTES = ("rsc", "with-rsc", "first", "then", "template", "id-ref", "reference", "ref")
# Omitted from the digest of patch sets, because they record who wrote the document and not its content.
_VOLATILE_ATTRIBUTES = (b"crm-debug-origin", b"cib-last-written", b"update-origin", b"update-client", b"update-user")

# Numbers the `Cib` objects. That number is the upper 32 bits of `Cib.configuration_changes`, so no two documents share
# a value.
_document_numbers = itertools.count(1)

_id_path = cast("Callable[..., list[Element]]", etree.XPath("//*[@id=$id]", smart_strings=False))
_text_path = cast("Callable[..., list[etree._ElementUnicodeResult]]", etree.XPath("//text()"))


class CibVersion(msgspec.Struct, frozen=True, order=True, array_like=True):
    admin_epoch: int
    epoch: int
    num_updates: int

    def __str__(self) -> str:
        return f"{self.admin_epoch}.{self.epoch}.{self.num_updates}"


class CibError(Exception):
    """A document or fragment cannot be used. `report` gives the location and the remedy."""

    def __init__(self, report: Diagnostic) -> None:
        super().__init__(report)
        self.report = report

    def __str__(self) -> str:
        return str(self.report)

    @property
    def localized_message(self) -> LocalizedText:
        """Return the error as a localized message."""
        return self.report.localized_message


def _error(
    code: str, message: Sentence, *, remedy: Sentence, line: int | None = None, element: str | None = None
) -> CibError:
    location = Location(element=element, line=line)
    return CibError(Diagnostic(code=code, problem=message, remedy=remedy, location=location, exit_code=ExitCode.CONFIG))


_PARSERS = tuple(  # The strict parser and the recovering one, indexed by `recover`.
    etree.XMLParser(
        resolve_entities=False,
        no_network=True,
        load_dtd=False,
        dtd_validation=False,
        huge_tree=False,
        remove_blank_text=True,
        remove_pis=True,
        strip_cdata=True,
        recover=recover,
    )
    for recover in (False, True)
)


def parse_fragment(data: bytes, *, recover: bool = False) -> Element:
    """Parse XML into an element, dropping whitespace and keeping comments. Raises CibError for anything that is not
    plain XML.

    With `recover`, parsing continues after mismatched tags, as Pacemaker's tools do with a file. Use this only to
    inspect a document, never to store it.
    """
    if len(data) > BYTES_MAX:
        message, remedy = (
            # `say` builds a localized message (a `Sentence`) from its code and fields.
            say("configuration.too-large", size=len(data)),
            say("configuration.size-bound", most=BYTES_MAX),
        )
        raise _error("cib-too-large", message, remedy=remedy)
    try:
        root = etree.fromstring(data, _PARSERS[recover])
    except (etree.XMLSyntaxError, ValueError, LookupError) as error:
        line = getattr(error, "lineno", None)
        detail = (getattr(error, "msg", None) or str(error) or "no XML").strip()
        message, remedy = say("configuration.not-xml", error=detail), say("configuration.correct-xml")
        raise _error("cib-not-xml", message, remedy=remedy, line=line) from None
    if root is None:
        raise _error("cib-not-xml", say("configuration.no-element"), remedy=say("configuration.give-document"))
    if root.getroottree().docinfo.internalDTD is not None:
        raise _error("cib-doctype", say("configuration.doctype"), remedy=say("configuration.remove-doctype"), line=1)
    _strip_text(root)
    return root


def _strip_text(root: Element) -> None:
    """Drop the text between elements. Entity references are an error, because there is no DTD that could define them."""
    for node in root.iter(etree.Entity):
        message = say("configuration.entity", entity=str(node.text))
        raise _error("cib-entity", message, remedy=say("configuration.write-character"), line=line_of(node))
    for node in root.iter(etree.ProcessingInstruction):
        parent = node.getparent()
        if parent is not None:
            parent.remove(node)
    for text in _text_path(root):
        owner = text.getparent()
        if owner is None:
            continue
        if text.is_tail:
            owner.tail = None
        elif not is_comment(owner):
            owner.text = None
    root.tail = None


def _version_field(root: Element, name: str) -> int:
    text = root.get(name, "0")
    try:
        value = int(text)
    except ValueError:
        value = -1
    if not 0 <= value <= VERSION_MAX or not text.strip().isdecimal():
        remedy = say("configuration.set-version", name=name, most=VERSION_MAX)
        message = say("configuration.no-version", name=name, value=text)
        raise _error("cib-version", message, remedy=remedy, line=line_of(root), element="cib")
    return value


class Cib:
    """A CIB document with one owner. Change it through `Edit` or `apply`; after any other change, call
    `invalidate_caches`.

    The index holds only the IDs of the configuration section, where they are unique; the status section repeats the IDs
    of resources. It is built on first use and kept up to date by `Edit`.
    """

    __slots__ = (
        "_root",
        "_ids",
        "_references",
        "_configuration_changes",
        "_last_general_change",
        "_last_section_changes",
        "_digest_cache",
        "_text_cache",
        "history_cache",
        "options_cache",
        "derived_cache",
        "rule_time",
    )

    def __init__(self, root: Element, rule_time: int | None = None) -> None:
        self._root = root
        # The wall-clock second at which `resolved` evaluates date rules, unless its caller names one. Only a snapshot
        # that a tool examines has one. The replicated CIB never does, because all nodes must read it alike.
        self.rule_time = rule_time
        self._ids: Index | None = None
        self._references: Index | None = None
        self._configuration_changes = next(_document_numbers) << 32
        # The value of that counter after the last change that may have touched any section, and after the last change
        # of each section since then.
        self._last_general_change = self._configuration_changes
        self._last_section_changes: dict[str, int] = {}
        self._digest_cache: tuple[int, str] | None = None
        self._text_cache: tuple[int, bytes] | None = None
        # A cache for the `status` module: the element in which the history of (node, resource) was last found.
        self.history_cache: dict[tuple[str, str], Element] = {}
        # A cache for `parsed_options_at`: (change counter, (wall-clock second, time zone), options).
        self.options_cache: tuple[int, tuple[int, Zone], ParsedOptions] | None = None
        # Values that other modules derive from the configuration, each with the change counter for which it is valid.
        self.derived_cache: dict[object, tuple[int, object]] = {}

    @classmethod
    def parse(cls, data: bytes, *, recover: bool = False) -> Cib:
        """Parse a document that has at least a configuration and version numbers. Use `validate` to check the rest."""
        root = parse_fragment(data, recover=recover)
        if root.tag != "cib":
            message = say("configuration.other-root", element=str(root.tag))
            raise _error("cib-root", message, remedy=say("configuration.give-cib"), line=line_of(root))
        for name in ("admin_epoch", "epoch", "num_updates"):
            _version_field(root, name)
        if root.find("configuration") is None:
            message, remedy = say("configuration.no-configuration"), say("configuration.add-configuration")
            raise _error("cib-no-configuration", message, remedy=remedy, line=line_of(root), element="cib")
        if root.find("status") is None:
            etree.SubElement(root, "status")
        return cls(root)

    @classmethod
    def empty(cls, feature_set: str = "3.20.1", cluster_name: str | None = None) -> Cib:
        root = etree.Element("cib")
        attributes = {"crm_feature_set": feature_set, "validate-with": SCHEMA_DEFAULT}
        attributes |= {"epoch": "0", "num_updates": "0", "admin_epoch": "0"}
        for name, value in attributes.items():
            root.set(name, value)
        configuration = etree.SubElement(root, "configuration")
        for section in REQUIRED_SECTIONS:
            etree.SubElement(configuration, section)
        if cluster_name is not None:
            options = etree.SubElement(configuration[0], "cluster_property_set", id="cib-bootstrap-options")
            pair = etree.SubElement(options, "nvpair", id="cib-bootstrap-options-cluster-name")
            pair.set("name", "cluster-name")
            pair.set("value", cluster_name)
        etree.SubElement(root, "status")
        return cls(root)

    @classmethod
    def restore(cls, root: Element, change_counter: int) -> Cib:
        """Restore a document that was saved by another process.

        `change_counter` is the value that `configuration_changes` had there. It is kept, because that process used it
        as a cache key. Documents that are created later get greater values.
        """
        global _document_numbers
        cib = cls(root)
        cib._configuration_changes = cib._last_general_change = change_counter
        _document_numbers = itertools.count(max(next(_document_numbers), (change_counter >> 32) + 1))
        return cib

    def serialize(self, pretty: bool = False) -> bytes:
        """Return UTF-8 without an XML declaration: compact, or if `pretty`, indented by two spaces per level and with a
        final newline.
        """
        text: bytes = etree.tostring(self._root, encoding="utf-8", xml_declaration=False, pretty_print=pretty)
        return text

    def copy(self) -> Cib:
        return Cib(copy.deepcopy(self._root), self.rule_time)

    def at(self, now: int) -> Cib:
        """Return a view for reading, in which date rules are evaluated at this wall-clock second. It shares the XML."""
        return Cib(self._root, now)

    @property
    def root(self) -> Element:
        return self._root

    @property
    def configuration(self) -> Element:
        return self._child("configuration")

    @property
    def status(self) -> Element:
        return self._child("status")

    def _child(self, name: str) -> Element:
        child = next(self._root.iterchildren(name), None)
        if child is None:  # This happens only after a change that bypassed `Edit`.
            child = etree.SubElement(self._root, name)
        return child

    def section(self, name: str | None) -> Element | None:
        """Return the element for a scope name in `SECTIONS`, or None if an optional section is absent. Raises
        LocalizedError (a ValueError with a localized message) for an unknown name.
        """
        if name is None or name in ("all", "cib"):
            return self._root
        if name == "configuration" or name == "status":
            return self._child(name)
        if name not in CONFIGURATION_SECTIONS:
            raise LocalizedError(say("configuration.no-section", section=name, sections=SECTIONS))
        return next(self.configuration.iterchildren(name), None)

    @property
    def version(self) -> CibVersion:
        root = self._root
        return CibVersion(
            _version_field(root, "admin_epoch"), _version_field(root, "epoch"), _version_field(root, "num_updates")
        )

    @version.setter
    def version(self, version: CibVersion) -> None:
        for name in ("admin_epoch", "epoch", "num_updates"):
            self._root.set(name, str(getattr(version, name)))

    def invalidate_caches(self) -> None:
        """Invalidate everything derived from the document, after it was changed by other means than `Edit`."""
        self._ids = None
        self._references = None
        self.note_configuration_change()

    @property
    def configuration_changes(self) -> int:
        """Return a counter that grows with each change of the configuration section.

        No two documents share a value, so it is a cheap cache key for anything derived from the configuration.
        """
        return self._configuration_changes

    def section_changes(self, *sections: str) -> int:
        """Return a counter like `configuration_changes` that stays the same while only other sections change."""
        changes = self._last_general_change
        for section in self._last_section_changes:
            if section in sections:
                changes = max(changes, self._last_section_changes[section])
        return changes

    def derived(self, compute: Callable[[Cib], _Value], *sections: str) -> _Value:
        """Return `compute(self)`, cached until one of `sections` changes.

        `compute` must be a module-level function that reads only those sections of the configuration, and returns an
        immutable value.
        """
        changes, cached = self.section_changes(*sections), self.derived_cache.get(compute)
        if cached is None or cached[0] != changes:
            cached = self.derived_cache[compute] = (changes, compute(self))
        return cast("_Value", cached[1])

    def ids(self) -> Index:
        """Return every ID of the configuration with its elements. An ID has more than one only in an invalid document."""
        if self._ids is None:
            self._build_index()
        assert self._ids is not None
        return self._ids

    def references(self) -> Index:
        """Return, for each ID, the configuration elements that refer to it (`rsc`, `first`, `id-ref`, obj_ref, ...)."""
        if self._references is None:
            self._build_index()
        assert self._references is not None
        return self._references

    def find_id(self, id: str) -> Element | None:
        """Return the element with this ID in the configuration, or else the first one in the status section."""
        for element in self.ids().get(id, ()):
            if element.get("id") == id and self.contains(element):
                return element
        matches = _id_path(self._root, id=id)
        return matches[0] if matches else None

    def find_configured(self, id: str) -> Element | None:
        """Return the configuration element with this ID."""
        return next(iter(self.ids().get(id, ())), None)

    def contains(self, element: Element) -> bool:
        top = element
        while (parent := top.getparent()) is not None:
            top = parent
        return top is self._root

    def _build_index(self) -> None:
        self._ids = {}
        self._references = {}
        # Avoid `self.configuration`, which would create a missing section before validation can report it.
        for configuration in self._root.findall("configuration")[:1]:
            self.index_subtree(configuration)

    def index_subtree(self, top: Element) -> None:
        """Add a subtree that has joined the configuration to the index. `Edit` calls this."""
        if self._ids is None or self._references is None:
            return
        for element in top.iter(etree.Element):
            id, targets = id_and_references(element)
            if id is not None:
                self._ids.setdefault(id, {})[element] = None
            for target in targets:
                self._references.setdefault(target, {})[element] = None

    def unindex_subtree(self, top: Element) -> None:
        """Remove a subtree from the index, because it leaves the configuration or is about to be reindexed. `Edit`
        calls this.
        """
        if self._ids is None or self._references is None:
            return
        for element in top.iter(etree.Element):
            id, targets = id_and_references(element)
            if id is not None:
                _remove_from_index(self._ids, id, element)
            for target in targets:
                _remove_from_index(self._references, target, element)

    def note_configuration_change(self, section: str | None = None) -> None:
        """Count a change of one section of the configuration, or of any of them if `section` is None."""
        self._configuration_changes += 1
        if section is None:
            self._last_general_change = self._configuration_changes
            self._last_section_changes.clear()
        else:
            self._last_section_changes[section] = self._configuration_changes

    def digest(self) -> str:
        """Return the digest that Pacemaker puts on patch sets for this document (cibadmin --md5-sum-versioned)."""
        return document_digest(self._root)

    def disk_digest(self) -> str:
        """Return the digest that Pacemaker keeps beside a stored CIB (cibadmin --md5-sum)."""
        return md5_hex(b" " + serialize_compact(self._root) + b"\n")

    def config_digest(self) -> str:
        """Return a digest of the configuration section alone. It is cached until the section changes."""
        if self._digest_cache is None or self._digest_cache[0] != self._configuration_changes:
            self._digest_cache = (self._configuration_changes, sha256_hex(self.configuration_text()))
        return self._digest_cache[1]

    def configuration_text(self) -> bytes:
        """Return the serialized configuration section. It is cached, because serializing a large one is slow and
        several callers need it.
        """
        if self._text_cache is None or self._text_cache[0] != self._configuration_changes:
            text = etree.tostring(self.configuration, encoding="utf-8", xml_declaration=False)
            self._text_cache = (self._configuration_changes, text)
        return self._text_cache[1]


def line_of(element: Element) -> int | None:
    """Return the element's line number in the text that it was parsed from, or None if it was not parsed."""
    return cast("int | None", element.sourceline)


def detach(element: Element) -> None:
    """Remove the element from its parent, if it has one."""
    parent = element.getparent()
    if parent is not None:
        parent.remove(element)


def is_comment(node: Element) -> bool:
    return cast(object, node.tag) is etree.Comment


def attributes_of(element: Element) -> list[tuple[str, str]]:
    """Return the attributes of an element in order.

    lxml looks up each value by name, which takes quadratic time with thousands of attributes, so an XPath is used for
    large elements.
    """
    attributes = element.attrib
    if len(attributes) > _XPATH_ATTRIBUTE_THRESHOLD:
        return list(zip(cast("list[str]", attributes.keys()), _attribute_values(element), strict=True))
    return cast("list[tuple[str, str]]", attributes.items())


_XPATH_ATTRIBUTE_THRESHOLD = 64
_attribute_values = cast("Callable[..., list[str]]", etree.XPath("@*", smart_strings=False))


def element_xpath(expression: str) -> Callable[..., list[Element]]:
    """Compile an XPath that selects elements. Its variables are passed as keyword arguments."""
    return cast("Callable[..., list[Element]]", etree.XPath(expression, smart_strings=False))


def id_and_references(element: Element) -> tuple[str | None, list[str]]:
    """Return the ID that a configuration element defines, and the IDs that it refers to."""
    tag = element.tag
    if tag in _REFERRING_BY_ID:
        target = element.get("id")
        return None, [target] if target is not None else []
    if _REFERENCE_NAMES.isdisjoint(element.keys()):  # Most elements refer to nothing.
        return element.get("id"), []
    return element.get("id"), [value for name in REFERENCE_ATTRIBUTES if (value := element.get(name)) is not None]


_REFERENCE_NAMES = frozenset(REFERENCE_ATTRIBUTES)
# In these elements, `id` refers to another element instead of defining an ID.
_REFERRING_BY_ID = frozenset({"obj_ref", "resource_ref", "role", "role_ref"})


def _remove_from_index(index: Index, key: str, element: Element) -> None:
    entries = index.get(key)
    if entries is None:
        return
    entries.pop(element, None)
    if not entries:
        del index[key]


def ancestors(element: Element) -> Iterator[Element]:
    """Yield the element itself, and then its ancestors up to the root."""
    current: Element | None = element
    while current is not None:
        yield current
        current = current.getparent()


_VOLATILE_PATTERN = lazy_pattern(rb' (?:%s)="[^"]*"' % b"|".join(_VOLATILE_ATTRIBUTES))
_TAG_OR_COMMENT_PATTERN = lazy_pattern(rb"<!--.*?-->|<[^<>]*>", re.DOTALL)


def serialize_compact(root: Element) -> bytes:
    r"""Serialize XML on one line as Pacemaker does: like libxml, but with apostrophes in attributes escaped too.

    Line breaks and tabs in attributes become \n, \r and four spaces. libxml leaves an apostrophe inside double quotes
    alone, so every apostrophe in a tag is in an attribute value.
    """
    text: bytes = etree.tostring(root, encoding="utf-8", xml_declaration=False)
    if b"'" not in text and b"&#" not in text and b"\x7f" not in text:
        return text
    return _TAG_OR_COMMENT_PATTERN.sub(_escape_tag, text)


def _escape_tag(match: re.Match[bytes]) -> bytes:
    tag = match.group()
    if tag.startswith(b"<!--"):
        return tag
    for plain, escaped in _PACEMAKER_ESCAPES:
        tag = tag.replace(plain, escaped)
    return tag


_PACEMAKER_ESCAPES = (
    (b"'", b"&apos;"),
    (b"&#10;", b"\\n"),
    (b"&#13;", b"\\r"),
    (b"&#9;", b"    "),
    (b"\x7f", b"\\177"),
)


def document_digest(root: Element) -> str:
    """Return the MD5 of the compact text without the volatile attributes of any element. Comments are included."""
    text = serialize_compact(root)
    if any(name in text for name in _VOLATILE_ATTRIBUTES):
        text = _TAG_OR_COMMENT_PATTERN.sub(_without_volatile, text)
    return md5_hex(text)


def _without_volatile(match: re.Match[bytes]) -> bytes:
    tag = match.group()
    return tag if tag.startswith(b"<!--") else _VOLATILE_PATTERN.sub(b"", tag)
