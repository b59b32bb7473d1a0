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
from quorate.analysis.proof.cases import all_cases, pair_cases
from quorate.analysis.proof.children import run_forked
from quorate.analysis.proof.configured import guests
from quorate.analysis.proof.inputs import Inputs, NothingToProve, read_inputs, read_other
from quorate.analysis.proof.proof import NO_FAULT, Proof, form_cluster, prove
from quorate.analysis.proof.remedies import Remedy, find_remedies
from quorate.analysis.proof.runs import CaseRun, decode_run, encode_run, simulate_case
from quorate.analysis.proof.text import differences, format_comparison, format_proof, format_row, remark
from quorate.analysis.proof.times import Times
from quorate.analysis.proof.verdicts import FaultOutcome, Verdict, store_effects
from quorate.model.cib.remotes import remote_nodes
from quorate.model.escaping import one_line
from quorate.model.settings import SettingsError
from quorate.model.words import in_words

SOUND, WARNED, UNSAFE, UNSEEN = 0, 1, 2, 3  # exit codes, the same as those of `quorate doctor`


def exit_code(inputs: Inputs, proof: Proof) -> int:
    """Return the exit code for a proof.

    A single fault that ends badly, or would if the services ran on other nodes, is unsafe. A double fault that does is
    only a warning.
    """
    verdicts = proof.verdicts
    if any(
        verdict.word is FaultOutcome.UNSAFE
        or (verdict.count == 1 and (verdict.is_grave or verdict.worst.unfenced or verdict.worst.astray))
        for verdict in verdicts
    ):
        return UNSAFE
    if inputs.not_simulated or any(verdict.problem for verdict in proof.verdicts):
        return UNSEEN
    return (
        WARNED if inputs.crowded or any(verdict.word >= FaultOutcome.AT_RISK for verdict in proof.verdicts) else SOUND
    )


@click.command(
    context_settings={"help_option_names": ["-h", "--help"]},
    epilog="Exit codes, as of `quorate doctor`: 0 every fault is survived, perhaps after an outage; 1 two faults at once would stop "
    "services for good; 2 one fault does, or a service would run twice; 3 nothing like that was found, but not everything could be simulated.",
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
    "--pairs", "in_pairs", is_flag=True, help="Simulate pairs of faults, one soon after the other. This takes minutes."
)
@click.option("--show", "case", metavar="CASE", help="Simulate one fault again, and show its timeline.")
@click.option(
    "--against",
    "old",
    metavar="OLD",
    help="Show which faults end better or worse than with the configuration in this file.",
)
@click.option(
    "--svg", "picture", metavar="FILE", help="Also write a picture: faults by services, or with --show a timeline."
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
        inputs = read_inputs(config, file)
        if case is not None:
            proof, run, output = show_case(inputs, case)
            _write_picture(picture, lambda: pictures.time_line(proof, run))
        elif old is not None:
            return _compare(inputs, read_other(inputs, old))
        else:
            proof = prove(inputs.settings, inputs.cib, in_pairs=in_pairs, recorded=inputs.recorded)
            fixes = {} if in_pairs else find_remedies(inputs, proof)
            _write_picture(picture, lambda: pictures.table(proof))
            output = (
                [as_json(inputs, proof, fixes, exit_code(inputs, proof))]
                if is_json
                else format_proof(inputs, proof, fixes, verbose=verbose)
            )
    except SettingsError as error:
        return _report_errors(str(problem) for problem in error.mistakes)
    except NothingToProve as error:
        return _report_errors(error.args)
    click.echo("\n".join(output) if is_json else "\n".join(map(one_line, output)))
    return exit_code(inputs, proof)


def _write_picture(file: str | None, render: Callable[[], bytes]) -> None:
    """Write the picture, if a file is given. Raises NothingToProve if it cannot be written."""
    if file is None:
        return
    try:
        with open(file, "wb") as target:
            target.write(render())
    except OSError as error:
        raise NothingToProve(f"{file}: {error.strerror}") from None


def _compare(new: Inputs, old: Inputs) -> int:
    proofs = [prove(inputs.settings, inputs.cib, recorded=inputs.recorded) for inputs in (old, new)]
    click.echo("\n".join(map(one_line, format_comparison(*proofs))))
    worse, _ = differences(*proofs)
    if any(verdict.is_grave and verdict.count == 1 for verdict in worse):
        return UNSAFE
    if not all(verdict.is_simulated for proof in proofs for verdict in proof.verdicts):
        return UNSEEN
    return WARNED if worse else SOUND


def _report_errors(messages: Iterable[str]) -> int:
    for message in messages:
        click.echo(f"error: {one_line(message)}", err=True)
    return UNSEEN


def show_case(inputs: Inputs, case: str) -> tuple[Proof, CaseRun, list[str]]:
    """Simulate one case, and return its proof, its worst run and the output lines. Raises NothingToProve for an unknown
    case.
    """
    proof = prove(
        inputs.settings,
        inputs.cib,
        select=lambda fault: fault.id == case,
        in_pairs="-" in case,
        recorded=inputs.recorded,
    )
    matching = [verdict for verdict in proof.verdicts if verdict.id == case]
    if not matching:
        raise NothingToProve(f"there is no fault {case!r} here; `quorate prove --json` lists them")
    verdict = matching[0]
    run = verdict.worst if verdict.text == NO_FAULT else _again(inputs, verdict)
    return proof, run, [*_told(inputs, verdict, run, proof)]


def _again(inputs: Inputs, verdict: Verdict) -> CaseRun:
    """Simulate the worst run of a verdict again, this time recording its timeline."""

    def work() -> bytes:
        cluster, _ = form_cluster(inputs.settings, inputs.cib, inputs.recorded)
        single_faults = all_cases(cluster)
        fault = next(
            fault
            for fault in (pair_cases(single_faults, cluster.nodes) if "-" in verdict.id else single_faults)
            if fault.id == verdict.id
        )
        return encode_run(simulate_case(cluster, fault, verdict.worst.seed, traced=True))

    return next(decode_run(data) for _, data in run_forked([work], 1))


def _told(inputs: Inputs, verdict: Verdict, run: CaseRun, proof: Proof) -> Iterator[str]:
    yield format_row(verdict, proof)
    digests = f"configuration {inputs.cib.config_digest()[:12]}, settings {inputs.settings.digest()[:12]}"
    yield f"{verdict.id}, seed {run.seed}, {digests}, run {run.digest:08x}"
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
                {"name": name, "times": "measured" if times.is_measured(name) else "assumed"} for name in proof.services
            ],
            "faults": [_fault(verdict, proof, remedies.get(verdict.id)) for verdict in proof.verdicts],
            "store": [
                {
                    "fault": effect.fault.id,
                    "lost": effect.lost,
                    "seconds": None if effect.ms is None else round(effect.ms / 1000, 1),
                }
                for effect in store_effects(inputs.settings.store.nodes, proof.verdicts)
            ],
            "promises": msgspec.to_builtins(inputs.promises),
            "not_simulated": list(inputs.not_simulated),
            "too_full": [node.to_dict() for node in inputs.crowded],
            "powerless_devices": [{"devices": list(broken.devices), "why": broken.text} for broken in inputs.powerless],
        },
        indent=2,
    )


def _fault(verdict: Verdict, proof: Proof, remedy: Remedy | None) -> dict[str, Any]:
    return {
        "id": verdict.id,
        "fault": verdict.text,
        "kind": verdict.kind,
        "faults_at_once": verdict.count,
        "verdict": verdict.word.name.lower().replace("_", "-") if verdict.is_simulated else "not-played",
        "seconds": round(verdict.seconds, 1),
        "services": list(verdict.services),
        "outages": {name: round(ms / 1000, 1) for name, ms in verdict.worst.away_ms.items()},
        "fenced": sorted(verdict.worst.fenced),
        "self_fenced": list(verdict.worst.struck),
        "runs": verdict.runs,
        "runs_so": verdict.times,
        "why": in_words(remark(verdict, proof)),
        "remedy": list(remedy.lines) if remedy is not None else [],
        "problem": verdict.problem,
    }
