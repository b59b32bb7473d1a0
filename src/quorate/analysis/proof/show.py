"""`--show CASE`: one fault again, with its time line."""

from __future__ import annotations

from collections.abc import Iterator

from .cases import cases, pairs
from .children import carried_out
from .inputs import Inputs, NothingToProve
from .proof import NO_FAULT, Proof, formed, prove
from .runs import Run, decoded, encoded, play
from .text import row
from .verdicts import Verdict


def story(inputs: Inputs, case: str) -> tuple[Proof, Run, list[str]]:
    """The proof of this fault alone, the run that counts, and lines. Raises NothingToProve for a case that there is not."""
    proof = prove(inputs.settings, inputs.cib, chosen=lambda fault: fault.id == case, in_pairs="-" in case, recorded=inputs.recorded)
    found = [each for each in proof.verdicts if each.id == case]
    if not found:
        raise NothingToProve(f"there is no fault {case!r} here; `quorate prove --json` lists them")
    each = found[0]
    run = each.worst if each.text == NO_FAULT else _again(inputs, each)
    return proof, run, [*_told(inputs, each, run, proof)]


def _again(inputs: Inputs, each: Verdict) -> Run:
    """Plays the run of a verdict again, with its time line."""

    def work() -> bytes:
        cluster, _ = formed(inputs.settings, inputs.cib, inputs.recorded)
        known = cases(cluster)
        fault = next(fault for fault in (pairs(known, cluster.nodes) if "-" in each.id else known) if fault.id == each.id)
        return encoded(play(cluster, fault, each.worst.seed, traced=True))

    return next(decoded(data) for _, data in carried_out([work], 1))


def _told(inputs: Inputs, each: Verdict, run: Run, proof: Proof) -> Iterator[str]:
    yield row(each, proof)
    digests = f"configuration {inputs.cib.config_digest()[:12]}, settings {inputs.settings.digest()[:12]}"
    yield f"{each.id}, seed {run.seed}, {digests}, run {run.digest:08x}"
    width = max((len(line.who) for line in run.story), default=0)
    for line in run.story:
        yield f"{line.ms / 1000:+8.1f} s  {line.who:<{width}}  {line.text}"
