"""Masks secrets in XML, settings, logs and command lines, so that reports never show them.

Secrets are passwords in URLs, and values whose names look like a secret's; `quorate.model.secrets` defines these names.
This module finds the value that belongs to a name. If the end of a value is uncertain, it masks more rather than less.
Masked values are counted by name.
"""

from __future__ import annotations

import os
import re
import shlex
from collections import Counter
from collections.abc import Sequence

from lxml import etree

from quorate.model.masked_urls import mask_urls
from quorate.model.patterns import lazy_pattern
from quorate.model.secrets import MARK, MASKED, VALUE_BYTES_MAX, names_a_secret

HIDDEN = MASKED
PATTERN_CHARACTERS_MAX = 200
NAMES_MAX = 500  # the most names that are counted separately
NAME_CHARACTERS_MAX = 64
OTHERS = "others"

# name=value, name: value, name => value, with or without quotes; and --name value
_HEAD = lazy_pattern(
    r"""(?<![\w.-])(?:((?:pass[ ](?=phrase))?[\w.-]++)\\?["']?[ \t]*(?:=>|[=:])[ \t]*|(--[\w.-]++)[ \t]+(?!-))""",
    re.IGNORECASE | re.ASCII,
)
# The opening quotes of a value, each with the pattern for the rest. A quote after a backslash does not end the value.
_QUOTED = {
    '"""': lazy_pattern(r'[\s\S]*?"""'),
    "'''": lazy_pattern(r"[\s\S]*?'''"),
    '\\"': lazy_pattern(r'[\s\S]*?\\"'),  # a string within a string
    '"': lazy_pattern(r'(?:[^"\\]|\\[\s\S])*"|[^"]*"'),
    "'": lazy_pattern(r"(?:[^'\\]|\\[\s\S])*'|[^']*'"),
}
_BARE = lazy_pattern(r"\[[^\]\n]*(?:\]|$)|(?:Bearer|Basic|Digest)[ ]+\S+|\S+", re.IGNORECASE | re.MULTILINE)
_MASKED_IN_URL = (f"{HIDDEN}@", f"{HIDDEN}&")  # the rest of the URL stays readable
_QUOTES = "\"'\\"
_BEHIND = "\"',;:)]}>"  # trailing punctuation that is not part of an unquoted value
_TAG = lazy_pattern(r"<[A-Za-z][^<]*")  # an attribute value cannot contain "<"
_TAG_NAME = lazy_pattern(r"""\b(?:name|attribute)\s*=\s*\\?["']([^"'\\]*)""")
_TAG_VALUE = lazy_pattern(r"""\bvalue\s*=\s*(?:\\"(?:(?!\\").)*(?:\\")?|"[^"]*"|'[^']*'|["'][^\n]*)""")
# The form in which Pacemaker's log reports a changed value.
_CHANGED = lazy_pattern(r"(\[@id='(?:[^'\n]*attributes-)?([^'\n]*)'\]:?[ \t]*@value=)([^\n]+)")


class MaskError(ValueError):
    """A pattern is not a valid regular expression, or is too long."""


class Masks:
    """Masks the values of secrets in texts and documents.

    `names` are regular expressions for secret names in addition to the usual ones; each must match a whole name.
    `counts` holds the number of masked values by name.
    """

    def __init__(self, names: Sequence[str] = ()) -> None:
        patterns = []
        for name in names:
            if len(name) > PATTERN_CHARACTERS_MAX:
                raise MaskError(f"a pattern of {len(name)} characters; {PATTERN_CHARACTERS_MAX} are allowed")
            try:
                re.compile(name)
            except re.error as error:
                raise MaskError(f"{name!r} is no regular expression: {error}") from None
            patterns.append(f"(?:{name})")
        self._more = re.compile("|".join(patterns), re.IGNORECASE) if patterns else None
        self._known: dict[str, bool] = {}
        self.counts: Counter[str] = Counter()

    def hides(self, name: str) -> bool:
        """Return whether values with this name are masked."""
        found = self._known.get(name)
        if found is None:
            found = names_a_secret(name) or (self._more is not None and self._more.fullmatch(name) is not None)
            if len(self._known) < 10 * NAMES_MAX:
                self._known[name] = found
        return found

    def xml(self, data: bytes) -> bytes:
        """Return an XML document with its secrets masked. Data that is not XML is treated as text."""
        parser = etree.XMLParser(resolve_entities=False, no_network=True, load_dtd=False, huge_tree=True)
        try:
            root = etree.fromstring(data, parser)
        except etree.XMLSyntaxError:
            return self.text(data.decode(errors="replace")).encode()
        tree = root.getroottree()
        tree.docinfo.clear()
        for element in (*root.itersiblings(preceding=True), *root.itersiblings(), *root.iter()):
            if element.tag is not etree.Entity:
                self._element(element)
        return etree.tostring(tree, encoding="utf-8", xml_declaration=False, pretty_print=True)

    def _element(self, element: etree._Element) -> None:
        if (
            element.text is not None and not element.text.isspace()
        ):  # this includes comments, where people leave old fence devices
            element.text = self.text(element.text)
        if element.tail is not None and not element.tail.isspace():
            element.tail = self.text(element.tail)
        name = element.get("name") or element.get("attribute") or ""
        for attribute, value in ((str(key), str(value)) for key, value in element.attrib.items()):
            named = name if attribute == "value" and self.hides(name) else attribute.rpartition("}")[2]
            if self.hides(named):
                element.set(attribute, self._instead(named, value))
            elif (
                "=" in value or " " in value or "://" in value
            ):  # not an id or a reference, but perhaps a URL or several options in one string
                element.set(attribute, self.text(value))

    def text(self, text: str) -> str:
        """Return a text with its secrets masked."""
        text = mask_urls(_TAG.sub(self._tag, text), self.hides, self._instead)
        text = _CHANGED.sub(
            lambda found: found[1] + self._instead(found[2], found[3]) if self.hides(found[2]) else found[0], text
        )
        pieces: list[str] = []
        done = 0
        for head in _HEAD.finditer(text):  # an ordinary name may precede a secret one: "failed: passwd=x"
            name = head[1] or head[2]
            if head.start() >= done and self.hides(name) and not text.startswith(_MASKED_IN_URL, head.end()):
                end = _end_of_value(text, head.end())
                pieces += [text[done : head.end()], self._instead(name, text[head.end() : end])]
                done = end
        return "".join((*pieces, text[done:]))

    def _tag(self, found: re.Match[str]) -> str:
        name = _TAG_NAME.search(found[0])
        if name is None or not self.hides(name[1]):
            return found[0]

        def hide(value: re.Match[str]) -> str:
            given = value[0].partition("=")[2].strip()
            quote = '\\"' if given.startswith("\\") else '"'
            return f"value={quote}{self._instead(name[1], given.strip(_QUOTES))}{quote}"

        return _TAG_VALUE.sub(hide, found[0])

    def _instead(self, name: str, value: str) -> str:
        """Return the replacement for a value, and count it. An empty or masked value, or a marker that it is stored
        elsewhere, is kept.
        """
        bare = value.strip(_QUOTES)
        if bare in ("", HIDDEN) or bare.startswith(MARK):
            return value
        name = name.lstrip("-")[:NAME_CHARACTERS_MAX]
        self.counts[name if name in self.counts or len(self.counts) < NAMES_MAX else OTHERS] += 1
        return HIDDEN


def _end_of_value(text: str, start: int) -> int:
    """Return the index at which a value ends.

    A quoted value that is not closed on its line may extend to the maximum length of a secret. If it is not closed
    there either, it is the rest of the line.
    """
    longest = min(len(text), start + VALUE_BYTES_MAX)
    line = text.find("\n", start, longest)
    line = longest if line < 0 else line
    for opening, rest in _QUOTED.items():
        if text.startswith(opening, start):
            begin = start + len(opening)
            found = rest.match(text, begin, line) or rest.match(text, begin, longest)
            return line if found is None else found.end()
    found = _BARE.match(text, start, line)
    if found is None:
        return start
    return found.end() if found[0][0] == "[" else start + len(found[0].rstrip(_BEHIND))


# The command line of a change in the form that the configuration history stores: without values that look like secrets.


CHARACTERS_MAX = 1_000


def typed(name: str, args: Sequence[str]) -> str:
    """Return a command line with its secrets masked.

    If an argument is itself the name of a secret, the value is somewhere among the other arguments, so all of them are
    dropped.
    """
    masks, program = Masks(), os.path.basename(name)
    # file names need not be UTF-8, but the history must be
    args = [word.encode(errors="replace").decode() for word in args]
    if program == "cibsecret" or any(_names_a_secret(part, masks) for word in args for part in word.split()):
        return f"{program} {HIDDEN}"
    return " ".join((program, *(_masked(word, masks) for word in args)))[:CHARACTERS_MAX]


def _names_a_secret(word: str, masks: Masks) -> bool:
    """Return whether an argument names a secret, as `passwd`, `--parameter=passwd` and `-ppasswd` do, but
    `passwd=VALUE` does not.
    """
    option, equals, value = word.partition("=")
    if not equals:
        return masks.hides(word) or (word.startswith("-") and masks.hides(word[2:]))
    return option.startswith("-") and masks.hides(value)


def _masked(word: str, masks: Masks) -> str:
    name, equals, _ = mask_urls(word).partition("=")  # The password of a URL can hold a "=".
    if equals and masks.hides(name.lstrip("-")):
        return f"{masks.text(name)}={HIDDEN}"  # What precedes the first "=" can be a URL with a password.
    text = masks.text(word)
    return text if text != word else shlex.quote(word)
