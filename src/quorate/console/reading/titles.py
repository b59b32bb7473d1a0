"""Names a change of the configuration after the objects in its difference. A title contains no values."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping

from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.tools.shell.language.kinds import KIND_BY_KEYWORD

# For these kinds, the id of a set would tell the reader nothing.
_SECTION_NAMES: Mapping[str, Sentence] = {
    "property": say("forms.the-properties"),
    "rsc_defaults": say("forms.the-resource-defaults"),
    "op_defaults": say("forms.the-operation-defaults"),
    "fencing_topology": say("forms.the-levels"),
}
_XML_ID = re.compile(r' id="([^"]{1,200})"')


def changed_objects(difference: Iterable[str]) -> dict[tuple[str, str], str]:
    """Return "+" for each created object, "-" for each deleted one and " " for each changed one, by keyword and id.

    All sets of one kind of defaults count as one object.
    """
    signs: dict[tuple[str, str], str] = {}
    for line in difference:
        keyword, name, next_word, *_ = (*line[2:].split(" ", 3), "", "")  # Only an object's first line is not indented.
        if keyword == "xml" and (match := _XML_ID.search(line)):
            name = match[1]
        elif keyword not in KIND_BY_KEYWORD:
            continue
        elif keyword == "node" and name.endswith(":"):
            name = next_word
        elif keyword in _SECTION_NAMES and keyword != "property":
            name = ""
        key = keyword, name.partition(":")[0]
        signs[key] = " " if key in signs or keyword in _SECTION_NAMES else line[0]
    return signs


def object_names(keys: Iterable[tuple[str, str]]) -> tuple[LocalizedText, ...]:
    return tuple(dict.fromkeys(_SECTION_NAMES.get(keyword, name) for keyword, name in keys))


def format_title(difference: Iterable[str]) -> Sentence:
    """Return a title such as "Create vip; change web and the resource defaults"."""
    signs = changed_objects(difference)
    clauses = tuple(
        say(code, names=names)
        for sign, code in (("+", "forms.creates"), (" ", "forms.changes"), ("-", "forms.deletes"))
        if (names := object_names(key for key in signs if signs[key] == sign))
    )
    if not clauses:
        return say("forms.untitled")
    return say("forms.title", text=say("forms.clauses", clauses=clauses))
