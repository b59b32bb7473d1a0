"""The input and output of the worker process that computes a proof (a simulation of every single fault)."""

from __future__ import annotations

import msgspec

from quorate.model.sentences import Sentence
from quorate.model.settings import Settings
from quorate.model.words import in_words

from ..values import Fault


class Task(msgspec.Struct, frozen=True, kw_only=True):
    """The input of the proof worker."""

    settings: Settings
    cib: bytes  # The CIB to prove.
    present: bytes = b""  # The CIB to compare it with, or b"" for no comparison.


class ProofResult(msgspec.Struct, frozen=True, kw_only=True):
    """The output of the proof worker."""

    faults: tuple[Fault, ...] = ()
    not_simulated: tuple[str, ...] = ()
    fencing_problems: tuple[str, ...] = msgspec.field(
        default=(), name="powerless"
    )  # One sentence for each reason why fence devices cannot work.
    is_maintained: bool = False  # The cluster is in maintenance mode, and was simulated as if it were not.
    problem: str = ""  # Why nothing could be proved.
    localized_problem: Sentence | str | None = msgspec.field(
        default=None, name="said_problem"
    )  # `problem` as a localized message.


def failed_result(reason: Sentence | str) -> ProofResult:
    return ProofResult(problem=in_words(reason), localized_problem=reason)
