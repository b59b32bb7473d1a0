"""How nodes stand in the parameters of fence devices: a list "n1 n2,n3", a map "n1:7;n2:vm\\ two".

A map's entries end at blanks and semicolons. A backslash before one of them keeps it in the value, and is itself no part of the value, as
in Pacemaker. A comma belongs to the value: plugs 2 and 3 are "n2:2,3".
"""

from __future__ import annotations

import re

from quorate.model.patterns import lazy_pattern

LIST_WORD = lazy_pattern(r"[^\s,;]+")
MAP_WORD = lazy_pattern(r"(?s:\\.|[^\s;\\])+")


def read_list(text: str) -> list[str]:
    return [found[0] for found in LIST_WORD.finditer(text)]


def read_map(text: str) -> dict[str, str]:
    """The port of each node in a host map. Entries that are none are passed over."""
    hosts = {}
    for found in MAP_WORD.finditer(text):
        node, *value = re.split("[:=]", found[0], maxsplit=1)
        if node and value and value[0]:
            hosts[node] = value[0].replace("\\", "")
    return hosts


def names(text: str, *, is_map: bool) -> list[str]:
    """The nodes of a list or a map."""
    return [re.split("[:=]", found[0])[0] for found in (MAP_WORD if is_map else LIST_WORD).finditer(text)]


def rename(text: str, former: str, name: str, *, is_map: bool) -> str:
    """A host list or map with a node's new name; all else stays as it was written."""
    own = re.compile(rf"\A{re.escape(former)}(?=[:=]|\Z)")
    return (MAP_WORD if is_map else LIST_WORD).sub(lambda found: own.sub(lambda _: name, found[0]), text)
