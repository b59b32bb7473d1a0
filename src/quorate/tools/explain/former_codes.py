"""Repeats causes under the codes that 0.2.0 gave them, for the programs that read JSON.

0.3.0 put other codes in their place, and both are released. The repetitions are marked, and come last in their list.
"""

from __future__ import annotations

from collections.abc import Sequence

import msgspec
from msgspec.structs import replace

from .explanation import ExplainedCause, Explanation, with_detail
from .text import cause_message
from .trials import Trial


def explanation_for_programs(explanation: Explanation) -> Explanation:
    return replace(
        explanation,
        nodes=[replace(rating, causes=_causes_for_json(rating.causes)) for rating in explanation.nodes],
        not_running=_causes_for_json(explanation.not_running),
        not_promoted=_causes_for_json(explanation.not_promoted),
        prerequisites=_causes_for_json(explanation.prerequisites),
        blocked=_causes_for_json(explanation.blocked),
        failures=_causes_for_json(explanation.failures),
    )


def moves_for_programs(moves: Sequence[Trial]) -> list[Trial]:
    return [
        *moves,
        *(
            replace(move, cause=_as_former(move.cause))
            for move in moves
            if move.cause and _has_former_detail(move.cause)
        ),
    ]


def list_former_causes(causes: Sequence[ExplainedCause]) -> list[ExplainedCause]:
    """Return a repetition of each cause whose message had other codes in 0.2.0."""
    return [former for cause in causes if cause_message(former := _as_former(cause)) != cause_message(cause)]


def _causes_for_json(causes: Sequence[ExplainedCause]) -> list[ExplainedCause]:
    """Return the causes for `quorate explain --json`, which has the codes of their details only."""
    return [*causes, *(_as_former(cause) for cause in causes if _has_former_detail(cause))]


def _as_former(cause: ExplainedCause) -> ExplainedCause:
    if cause.former_detail is not msgspec.UNSET:
        cause = replace(with_detail(cause, cause.former_detail), former_detail=msgspec.UNSET)
    return replace(
        cause, is_former=True, underlying_cause=cause.underlying_cause and _as_former(cause.underlying_cause)
    )


def _has_former_detail(cause: ExplainedCause | None) -> bool:
    return cause is not None and (bool(cause.former_detail) or _has_former_detail(cause.underlying_cause))
