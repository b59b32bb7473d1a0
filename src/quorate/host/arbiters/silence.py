"""The answer that stands for none. It is not in `__init__`, of which an earlier release may have loaded its own."""

from __future__ import annotations

from quorate.model.arbiters import ArbiterAnswer, Question, Verdict


def silent_answer(question: Question, detail: str) -> ArbiterAnswer:
    return ArbiterAnswer(arbiter=question.arbiter, key=question.key, verdict=Verdict.SILENT, detail=detail)
