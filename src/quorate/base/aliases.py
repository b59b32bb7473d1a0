"""Makes the former names of attributes and keyword arguments work, as `quorate._former_names` lists them.

The aliases exist only at run time, so the type checker keeps quorate's own code from using them.
"""

from __future__ import annotations

import functools
import inspect
import sys
from collections.abc import Callable, Mapping, Sequence

from quorate._former_names import FORMER_ATTRIBUTES, FORMER_KEYWORDS


def add_former_names(module_name: str, *, submodules: Sequence[str] = ()) -> None:
    """Add the aliases of a module, of these submodules, and of their classes. All must be imported already."""
    module_names = {module_name, *(f"{module_name}.{name}" for name in submodules)}
    for row in sorted({*FORMER_ATTRIBUTES, *FORMER_KEYWORDS}):
        name, _, class_name = row.partition(":")
        if name not in module_names:
            continue
        module = sys.modules[name]
        if class_name:
            base = getattr(module, class_name)
            _add_to_class_tree(base, row)
            _add_to_future_subclasses(base, row)
        else:
            _add_aliases(module, row)
            getattr(module, "__all__", []).extend(FORMER_ATTRIBUTES.get(row, ()))


def _add_to_class_tree(base: type[object], row: str) -> None:
    _add_aliases(base, row)
    for subclass in base.__subclasses__():
        _add_to_class_tree(subclass, row)


def _add_to_future_subclasses(base: type, row: str) -> None:
    def on_subclass(subclass: type, /, **keywords: object) -> None:
        super(base, subclass).__init_subclass__(**keywords)  # type: ignore[arg-type]
        _add_aliases(subclass, row)

    base.__init_subclass__ = classmethod(on_subclass)  # type: ignore[assignment]


def _add_aliases(owner: object, row: str) -> None:
    """Give both names to whatever a module or class itself defines under one of them.

    So a subclass that overrides a method by its former name also overrides the one that quorate calls.
    """
    members, names = vars(owner), FORMER_ATTRIBUTES.get(row, {})
    for former, present in names.items():
        if former in members and present not in members:
            setattr(owner, present, members[former])
    for function_name, keywords in FORMER_KEYWORDS.get(row, {}).items():
        if inspect.isfunction(members.get(function_name)):
            setattr(owner, function_name, _accept_both_keywords(members[function_name], keywords))
    for former, present in names.items():
        if present in members and former not in members:
            setattr(owner, former, members[present])


def _accept_both_keywords(function: Callable[..., object], keywords: Mapping[str, str]) -> Callable[..., object]:
    """Wrap a function so that it takes each keyword under both names, whichever of them it declares.

    If a call has both, the alias wins, because `dataclasses.replace` adds the declared one with the old value.
    """
    declared = inspect.signature(function).parameters
    aliases = {former: present for former, present in keywords.items() if present in declared}
    aliases |= {present: former for former, present in keywords.items() if former in declared}
    if not aliases:
        return function

    @functools.wraps(function)
    def call(*arguments: object, **given: object) -> object:
        for alias in aliases.keys() & given.keys():
            given[aliases[alias]] = given.pop(alias)
        return function(*arguments, **given)

    vars(call)["keyword_aliases"] = aliases  # The list of public names reads this.
    return call
