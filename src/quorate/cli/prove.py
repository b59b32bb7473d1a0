"""`quorate prove [--config FILE] [--cib FILE] [-v | --json | --show CASE | --against OLD]`.

The command simulates faults on a cluster's configuration. The result is a `Proof`, with one verdict for each fault.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import click
import msgspec

from quorate.analysis.proof import pictures
from quorate.analysis.proof.cases import cases, pairs
from quorate.analysis.proof.children import carried_out
from quorate.analysis.proof.configured import guests
from quorate.analysis.proof.inputs import Inputs, NothingToProve, read, read_other
from quorate.analysis.proof.proof import NO_FAULT, Proof, formed, prove
from quorate.analysis.proof.remedies import Remedy, remedies
from quorate.analysis.proof.runs import CaseRun, decoded, encoded, play
from quorate.analysis.proof.text import comparison, differences, lines, remark, row
from quorate.analysis.proof.times import Times
from quorate.analysis.proof.verdicts import Verdict, Word, store_effects
from quorate.model.cib.remotes import remote_nodes
from quorate.model.harmless import one_line
from quorate.model.settings import SettingsError
from quorate.model.words import in_words

SOUND, WARNED, UNSAFE, UNSEEN = 0, 1, 2, 3  # exit codes, the same as those of `quorate doctor`


def exit_code(inputs: Inputs, proof: Proof) -> int:
    """Return the exit code for a proof.

    A single fault that ends badly, or would if the services ran on other nodes, is unsafe. A double fault that does is
    only a warning.
    """
    found = proof.verdicts
    if any(
        each.word is Word.UNSAFE or (each.count == 1 and (each.is_grave or each.worst.unfenced or each.worst.astray))
        for each in found
    ):
        return UNSAFE
    if inputs.not_simulated or any(each.problem for each in proof.verdicts):
        return UNSEEN
    return WARNED if inputs.crowded or any(each.word >= Word.AT_RISK for each in proof.verdicts) else SOUND


@click.command(
    context_settings={"help_option_names": ["-h", "--help"]},
    epilog="Exit codes, as of `quorate doctor`: 0 every fault is survived, perhaps after an outage; 1 two faults at once would stop "
    "services for good; 2 one fault does, or a service would run twice; 3 nothing like that was found, but not everything could be played.",
)
@click.option(
    "--config",
    type=click.Path(dir_okay=False),
    help="This node's quorate.toml. Default: $QUORATE_CONFIG, else the file in /etc/quorate.",
)
@click.option(
    "--cib",
    "file",
    metavar="FILE",
    help="Use the configuration in this file ('-': standard input) instead of the cluster's.",
)
@click.option("-v", "--verbose", is_flag=True, help="Show every fault.")
@click.option(
    "--pairs", "in_pairs", is_flag=True, help="Play pairs of faults, one soon after the other. This takes minutes."
)
@click.option("--show", "case", metavar="CASE", help="Play one fault again, and show its time line.")
@click.option(
    "--against",
    "old",
    metavar="OLD",
    help="Show which faults end better or worse than with the configuration in this file.",
)
@click.option(
    "--svg", "picture", metavar="FILE", help="Also write a picture: faults by services, or with --show a time line."
)
@click.option("--json", "is_json", is_flag=True, help="Print JSON.")
def command(
    config: str | None,
    file: str | None,
    verbose: bool,
    in_pairs: bool,
    case: str | None,
    old: str | None,
    picture: str | None,
    is_json: bool,
) -> int:
    """Simulate every single fault on this cluster's configuration, in virtual time.

    The command shows what each fault would do to the services, and how to avoid the worst. It changes nothing, and the
    cluster need not be running.
    """
    if sum((case is not None, old is not None, is_json)) > 1:
        raise click.UsageError("--show, --against and --json exclude each other")
    try:
        inputs = read(config, file)
        if case is not None:
            proof, run, told = story(inputs, case)
            _draw(picture, lambda: pictures.time_line(proof, run))
        elif old is not None:
            return _compared(inputs, read_other(inputs, old))
        else:
            proof = prove(inputs.settings, inputs.cib, in_pairs=in_pairs, recorded=inputs.recorded)
            found = {} if in_pairs else remedies(inputs, proof)
            _draw(picture, lambda: pictures.table(proof))
            told = (
                [as_json(inputs, proof, found, exit_code(inputs, proof))]
                if is_json
                else lines(inputs, proof, found, verbose=verbose)
            )
    except SettingsError as error:
        return _nothing(str(mistake) for mistake in error.mistakes)
    except NothingToProve as error:
        return _nothing(error.args)
    click.echo("\n".join(told) if is_json else "\n".join(map(one_line, told)))
    return exit_code(inputs, proof)


def _draw(file: str | None, made: Callable[[], bytes]) -> None:
    """Write the picture, if a file is given. Raises NothingToProve if it cannot be written."""
    if file is None:
        return
    try:
        with open(file, "wb") as target:
            target.write(made())
    except OSError as error:
        raise NothingToProve(f"{file}: {error.strerror}") from None


def _compared(new: Inputs, old: Inputs) -> int:
    proofs = [prove(each.settings, each.cib, recorded=each.recorded) for each in (old, new)]
    click.echo("\n".join(map(one_line, comparison(*proofs))))
    worse, _ = differences(*proofs)
    if any(each.is_grave and each.count == 1 for each in worse):
        return UNSAFE
    if not all(each.is_played for proof in proofs for each in proof.verdicts):
        return UNSEEN
    return WARNED if worse else SOUND


def _nothing(sentences: Iterable[str]) -> int:
    for sentence in sentences:
        click.echo(f"error: {one_line(sentence)}", err=True)
    return UNSEEN


def story(inputs: Inputs, case: str) -> tuple[Proof, CaseRun, list[str]]:
    """Simulate one case, and return its proof, its worst run and the output lines. Raises NothingToProve for an unknown
    case.
    """
    proof = prove(
        inputs.settings,
        inputs.cib,
        chosen=lambda fault: fault.id == case,
        in_pairs="-" in case,
        recorded=inputs.recorded,
    )
    found = [each for each in proof.verdicts if each.id == case]
    if not found:
        raise NothingToProve(f"there is no fault {case!r} here; `quorate prove --json` lists them")
    each = found[0]
    run = each.worst if each.text == NO_FAULT else _again(inputs, each)
    return proof, run, [*_told(inputs, each, run, proof)]


def _again(inputs: Inputs, each: Verdict) -> CaseRun:
    """Simulate the worst run of a verdict again, this time recording its timeline."""

    def work() -> bytes:
        cluster, _ = formed(inputs.settings, inputs.cib, inputs.recorded)
        known = cases(cluster)
        fault = next(
            fault for fault in (pairs(known, cluster.nodes) if "-" in each.id else known) if fault.id == each.id
        )
        return encoded(play(cluster, fault, each.worst.seed, traced=True))

    return next(decoded(data) for _, data in carried_out([work], 1))


def _told(inputs: Inputs, each: Verdict, run: CaseRun, proof: Proof) -> Iterator[str]:
    yield row(each, proof)
    digests = f"configuration {inputs.cib.config_digest()[:12]}, settings {inputs.settings.digest()[:12]}"
    yield f"{each.id}, seed {run.seed}, {digests}, run {run.digest:08x}"
    width = max((len(line.who) for line in run.story), default=0)
    for line in run.story:
        yield f"{line.ms / 1000:+8.1f} s  {line.who:<{width}}  {line.text}"


def as_json(inputs: Inputs, proof: Proof, remedies: dict[str, Remedy], exit_code: int) -> str:
    times = Times(inputs.cib, inputs.recorded)
    return json.dumps(
        {
            "cluster": inputs.settings.cluster,
            "nodes": [node.name for node in inputs.settings.nodes],
            "remote_nodes": [*remote_nodes(inputs.cib), *guests(inputs.cib).values()],
            "exit_code": exit_code,
            "services": [
                {"name": name, "times": "measured" if times.knows(name) else "assumed"} for name in proof.services
            ],
            "faults": [_fault(each, proof, remedies.get(each.id)) for each in proof.verdicts],
            "store": [
                {
                    "fault": each.fault.id,
                    "lost": each.lost,
                    "seconds": None if each.ms is None else round(each.ms / 1000, 1),
                }
                for each in store_effects(inputs.settings.store.nodes, proof.verdicts)
            ],
            "promises": msgspec.to_builtins(inputs.promises),
            "not_simulated": list(inputs.not_simulated),
            "too_full": [each.plain() for each in inputs.crowded],
            "powerless_devices": [{"devices": list(each.devices), "why": each.text} for each in inputs.powerless],
        },
        indent=2,
    )


def _fault(each: Verdict, proof: Proof, remedy: Remedy | None) -> dict[str, Any]:
    return {
        "id": each.id,
        "fault": each.text,
        "kind": each.kind,
        "faults_at_once": each.count,
        "verdict": each.word.name.lower().replace("_", "-") if each.is_played else "not-played",
        "seconds": round(each.seconds, 1),
        "services": list(each.services),
        "outages": {name: round(ms / 1000, 1) for name, ms in each.worst.away_ms.items()},
        "fenced": sorted(each.worst.fenced),
        "self_fenced": list(each.worst.struck),
        "runs": each.runs,
        "runs_so": each.times,
        "why": in_words(remark(each, proof)),
        "remedy": list(remedy.lines) if remedy is not None else [],
        "problem": each.problem,
    }
