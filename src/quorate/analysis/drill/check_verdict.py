"""Gives `quorate drill --check` the doctor's verdict on a failover, of which its comparison is only one part.

The conclusion says READY only if the verdict does. A doubt that is not about the comparison, such as a fence device that
was never tested, leaves the exit code alone, because scripts run the check before the drill that removes it.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path

from msgspec.structs import replace

from quorate.diagnosis.doctor import examine_cluster
from quorate.diagnosis.doctor.failover_verdict import FailoverVerdict
from quorate.diagnosis.doctor.verdict_gaps import Effect
from quorate.diagnosis.doctor.verdict_sentences import VerdictParagraph, arrange_verdict
from quorate.model.encoding.untrusted import decode_json
from quorate.model.masking.masks import mask_commands
from quorate.model.state.failover_verdict import FailoverAnswer
from quorate.model.words import in_words
from quorate.tools.doctor.gathering import gather_facts
from quorate.tools.doctor.verdict_text import failover_as_dict, format_heading

from . import text
from .check import ReadinessCheckResult
from .for_doctor import with_comparison_result, with_node_comparison
from .verdict import judge_and_publish

_REASONS_MAX = 5  # per line


def judge_checked_services(
    config: Path, environ: Mapping[str, str], comparison: ReadinessCheckResult, *, is_partial: bool
) -> FailoverVerdict:
    """Publish the verdict on all services, and return that on those of `comparison`. Raises SettingsError."""
    gathered = gather_facts(config, None, environ)
    if is_partial:  # A service also needs those that it follows.
        gathered = with_node_comparison(gathered, environ, is_polled=False)
    else:
        gathered = with_comparison_result(gathered, comparison)
    failover = judge_and_publish(gathered, examine_cluster(gathered.facts))
    names = {service.id for service in comparison.services}
    return replace(failover, services=tuple(entry for entry in failover.services if entry.service in names))


def exit_code(result: ReadinessCheckResult, failover: FailoverVerdict) -> int:
    is_blocked = any(entry.answer is FailoverAnswer.NOT_READY for entry in failover.services)
    return text.EXIT_NOT_READY if is_blocked else text.exit_code(result)


def format_check(result: ReadinessCheckResult, failover: FailoverVerdict) -> list[str]:
    *lines, _ = text.format_check(result)
    services_by_answer: dict[str, list[str]] = {}
    for paragraph in arrange_verdict(failover):
        services_by_answer.setdefault(_format_answer(paragraph), []).extend(paragraph.services)
    lines += (f"{'FAILOVER':<13} {', '.join(names)}: {answer}" for answer, names in services_by_answer.items())
    return [*lines, _format_summary(result, failover)]


def _format_answer(paragraph: VerdictParagraph) -> str:
    is_ready = paragraph.answer is FailoverAnswer.READY
    gaps = [gap for gap in paragraph.gaps if not is_ready and gap.effect is not Effect.CAVEAT]
    reasons = [mask_commands(in_words(gap.finding.problem)) for gap in gaps[:_REASONS_MAX]]
    if len(gaps) > _REASONS_MAX:
        reasons.append(f"`quorate doctor --json` has {len(gaps) - _REASONS_MAX} more")
    return ". ".join((format_heading(paragraph), *reasons))


def format_json(result: ReadinessCheckResult, failover: FailoverVerdict) -> str:
    fields = decode_json(text.format_json(result).encode(), dict[str, object])
    fields |= {
        "exit_code": exit_code(result, failover),
        "verdict": _format_summary(result, failover),
        "failover": failover_as_dict(failover),
    }
    return json.dumps(fields, indent=2, ensure_ascii=False)


def _format_summary(result: ReadinessCheckResult, failover: FailoverVerdict) -> str:
    """Return the comparison's conclusion, unless that of the verdict is worse."""
    worst, own_code = next(iter(failover.services), None), text.exit_code(result)
    if worst is None or worst.answer is FailoverAnswer.READY or own_code == text.EXIT_NOT_READY:
        return text.format_summary(result)
    names = ", ".join(entry.service for entry in failover.services if entry.answer is worst.answer)
    if worst.answer is FailoverAnswer.NOT_READY:
        return f"NOT READY: the cluster would not fail {names} over; `quorate doctor` says what to do"
    if own_code == text.EXIT_READY:
        return (
            f"UNKNOWN: nothing was found that would keep {' and '.join(result.nodes)} from starting {names}, but the "
            "failover is in doubt; `quorate doctor` says what to do"
        )
    return text.format_summary(result)
