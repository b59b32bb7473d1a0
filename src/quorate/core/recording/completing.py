"""A manager from a checkpoint of an earlier release gets what that release did not have.

A manager that was just made stands beside it: what is missing is taken from there, and told to use the parts of the restored one. So most
recordings can be played after an upgrade; whether the same comes of them, their digests say.
"""

from __future__ import annotations

from collections.abc import Mapping
from types import MethodType
from typing import Any

import msgspec

from .reading import ROOMS

# Attributes that an earlier release had under another name, by today's name of the class. With a dot: it has moved into that part.
FORMER_ATTRIBUTES: Mapping[str, Mapping[str, str]] = {
    "Manager": {
        "_wire": "link_facts", "_requests": "requests", "_safety": "safety", "_members": "members", "_departure": "departure",
        "_losses": "losses", "_memory": "restart_facts", "_viewless_since": "no_view._since", "_no_view_at": "no_view._timer_at",
        "_turn_at": "option_dates._turn_at",
    },
}  # fmt: skip


def complete(restored: object, fresh: object) -> None:
    """`fresh` must not be used any more."""
    pairs: dict[int, tuple[object, object]] = {}  # by the fresh one, which is kept so that its number stays its own
    _pair(restored, fresh, pairs)
    for old, new in list(pairs.values()):
        for name, value in vars(new).items():
            if name not in vars(old):
                object.__setattr__(old, name, _joined(value, pairs, set()))
        for former, place in _former(old):
            part, _, name = place.partition(".")
            object.__setattr__(vars(old)[part], name, vars(old).pop(former))


def _former(restored: object) -> list[tuple[str, str]]:
    """The attributes that the object still has under a former name, each with its place of today."""
    return [(former, place) for former, place in FORMER_ATTRIBUTES.get(type(restored).__name__, {}).items() if former in vars(restored)]


def _is_part(value: object) -> bool:
    return type(value).__module__.startswith(ROOMS) and hasattr(value, "__dict__") and not isinstance(value, (msgspec.Struct, type))


def _pair(restored: object, fresh: object, pairs: dict[int, tuple[object, object]]) -> None:
    if id(fresh) in pairs or type(restored) is not type(fresh) or not _is_part(fresh):
        return
    pairs[id(fresh)] = restored, fresh
    for former, place in _former(restored):
        if "." not in place:
            vars(restored)[place] = vars(restored).pop(former)
    for name, value in vars(fresh).items():
        _pair(vars(restored).get(name), value, pairs)


def _joined(value: Any, pairs: dict[int, tuple[object, object]], seen: set[int]) -> Any:
    """A new part, which refers to the restored ones."""
    if id(value) in pairs:
        return pairs[id(value)][0]
    if isinstance(value, MethodType):
        return MethodType(value.__func__, _joined(value.__self__, pairs, seen))
    if _is_part(value) and id(value) not in seen:
        seen.add(id(value))
        for name, each in list(vars(value).items()):
            object.__setattr__(value, name, _joined(each, pairs, seen))
    return value
