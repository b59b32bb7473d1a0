"""The configuration from the disk: the last generation and the changes that the journal has after it. The status is not kept, but
for nodes that left the cluster while something ran on them.

Used by a manager that starts, by whoever looks at the configuration while none runs, and by the history.
"""

from __future__ import annotations

from collections.abc import Sequence

import msgspec
from lxml import etree

from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.cib.holdings import forget_all_but_holders
from quorate.model.entries import Position
from quorate.model.state.history import Reaches, in_comment, noted

from .apply import operation_of
from .guard import OWN, guarded


class Replayed(msgspec.Struct, frozen=True, kw_only=True):
    """The configuration after the journal was applied to the last generation. `reached` is the position of the last change that could be
    applied; None: there was none. `problem` says why it was the last, if there are more. `lineages` is what the configuration has behind
    it."""

    cib: Cib
    lineages: Reaches = ()
    reached: Position | None = None
    problem: str = ""


def replayed(xml: bytes, journal: Sequence[tuple[Position, bytes]]) -> Replayed:
    """Apply the journal to a generation of the configuration. Raises CibError for a generation that is no configuration."""
    cib = Cib.parse(xml)
    forget_all_but_holders(cib)
    cib.touch()
    reached: Position | None = None
    behind = in_comment(xml)
    for at, record in journal:
        try:
            change = entries.decode_change(record)
        except msgspec.MsgspecError as error:
            return Replayed(cib=cib, lineages=behind, reached=reached, problem=str(error))
        if problem := carry_out(cib, change):
            return Replayed(cib=cib, lineages=behind, reached=reached, problem=problem)
        reached = at if reached is None else max(reached, at)
        behind = noted(behind, at, change.request)
    forget_all_but_holders(cib)  # a change may have brought one along
    cib.touch()
    return Replayed(cib=cib, lineages=behind, reached=reached)


def carry_out(cib: Cib, change: entries.Change, *, is_new: bool = False) -> str:
    """Do to `cib` what the cluster has done for such a change, or would do for a new one, which it judges. Why that is refused; "" when
    it is not."""
    outcome = guarded(cib, operation_of(change, accepted=not is_new))
    return "" if outcome.rc == 0 else outcome.message or f"it is refused with {outcome.rc}"


def is_own(element: etree._Element) -> bool:
    """Whether it is one of the cluster's own sets, which stand in what is stored and which nobody is given to read."""
    return element.get("id") in OWN


def as_read(cib: Cib) -> Cib:
    """A stored configuration as the running cluster gives it to its readers."""
    shown = cib.copy()
    options = shown.section("crm_config")
    if options is not None:
        options[:] = [each for each in options if not is_own(each)]
    shown.touch()
    return shown
