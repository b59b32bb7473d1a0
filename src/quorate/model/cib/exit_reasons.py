"""Why an operation has failed, in its record in the status section: Pacemaker's `exit-reason` in English, and beside it the same with its
code, so that it can be told in other languages.

What an agent has written itself has no code. Nor has what members of earlier releases, or Pacemaker, have written.
"""

from __future__ import annotations

import msgspec

from quorate.model.decoding import decoded
from quorate.model.sentences import Said, Sentence
from quorate.model.words import readable

from .document import Element

REASON = "exit-reason"
SAID = "exit-reason-said"  # a `Sentence` as JSON

_decoder: msgspec.json.Decoder[Sentence] = msgspec.json.Decoder(Sentence)


def attribute(said: Sentence | msgspec.UnsetType) -> dict[str, str]:
    return {SAID: msgspec.json.encode(said).decode()} if isinstance(said, Sentence) else {}


def exit_reason(record: Element) -> Said:
    """Why the operation of an `lrm_rsc_op` failed: as a sentence, or as its text where the sentence cannot be read."""
    text, said = record.get(REASON) or "", record.get(SAID)
    if not text or said is None:
        return text
    try:
        return readable(decoded(_decoder, said.encode()), text)
    except (msgspec.MsgspecError, ValueError):
        return text
