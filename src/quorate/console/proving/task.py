"""What the worker is given, and what it gives back."""

from __future__ import annotations

import msgspec

from quorate.model.sentences import Said
from quorate.model.settings import Settings
from quorate.model.words import in_words

from ..values import Fault


class Task(msgspec.Struct, frozen=True, kw_only=True):
    """What a proof's process is asked. `cib`: what is proved. `present`: with what it is compared; b"": with nothing."""

    settings: Settings
    cib: bytes
    present: bytes = b""


class ProofResult(msgspec.Struct, frozen=True, kw_only=True):
    """What a proof's process answers. `powerless`: a sentence for each cause by which fence devices cannot work. `problem`: why nothing
    could be proved."""

    faults: tuple[Fault, ...] = ()
    not_simulated: tuple[str, ...] = ()
    powerless: tuple[str, ...] = ()
    is_maintained: bool = False
    problem: str = ""
    said_problem: Said | None = None


def failed(why: Said) -> ProofResult:
    return ProofResult(problem=in_words(why), said_problem=why)
