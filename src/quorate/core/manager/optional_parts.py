"""Keeps a bug in a non-essential component, such as the alerts, from crashing the manager.

An exception normally makes the manager exit. If it is raised in an *optional part*, only that component is disabled.
This is safe because such a part reads the replicated state, but changes it only through the replicated log. So the
node's copy of the state stays identical to the others' without it. docs/decisions/0600-optional-parts.md gives the
reasons.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import ParamSpec, TypeVar

from quorate.core import effects as fx
from quorate.model.state.optional_parts import LOG_CODE, OptionalPart, format_error

_P = ParamSpec("_P")
_T = TypeVar("_T")
_D = TypeVar("_D")


class OptionalParts:
    """The optional parts of one manager. A part that has raised an exception stays disabled, because its state may be
    half changed.
    """

    def __init__(self) -> None:
        self.disabled: dict[OptionalPart, str] = {}  # the error that disabled each part
        self._reports: list[fx.Effect] = []

    def call(
        self, part: OptionalPart, default: _D, function: Callable[_P, _T], *arguments: _P.args, **keywords: _P.kwargs
    ) -> _T | _D:
        """Return the result of a part's function, or `default` if the part is disabled or fails now."""
        if part in self.disabled:
            return default
        try:
            return function(*arguments, **keywords)
        except Exception as error:
            self.disabled[part] = format_error(error)
            self._reports.append(
                fx.Report(severity="error", code=LOG_CODE, fields={"part": part, "error": self.disabled[part]})
            )
            return default

    def take_reports(self) -> list[fx.Effect]:
        """Return the reports of the parts that were disabled since the last call."""
        reports, self._reports = self._reports, []
        return reports
