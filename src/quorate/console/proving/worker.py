"""The process that computes a proof (a simulation of every single fault) for the console.

`python -m quorate.console.proving.worker` reads a task from standard input and writes the result to standard output. It
runs on one CPU at idle priority, and is killed first when memory runs out.
"""

from __future__ import annotations

import os
import pickle
import resource
import sys

import msgspec

from quorate.analysis.proof.inputs import NothingToProve, ProofInputs, inputs_for_node
from quorate.analysis.proof.proof import NO_FAULT_KEY, Proof, prove
from quorate.analysis.proof.remedies import find_remedies
from quorate.analysis.proof.text import changed_verdicts, detail_message, format_outcome
from quorate.analysis.proof.times import read_recorded_durations
from quorate.analysis.proof.verdicts import FaultVerdict
from quorate.host.process import realtime
from quorate.model.cib import Cib
from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words

from ..values import Fault
from .task import ProofResult, Task

MEMORY_BYTES_MAX = 2 * 1024**3
_OOM_SCORE = 1000


def run_task(task: Task) -> ProofResult:
    """Simulate every single fault on `task.cib`.

    If `task.present` holds a second CIB, report which outcomes are better or worse than with that CIB. Otherwise,
    suggest remedies for the bad outcomes.
    """
    try:
        inputs = inputs_for_node(task.settings, Cib.parse(task.cib), "the configuration", is_local_cluster=True)
        current_inputs = (
            inputs_for_node(task.settings, Cib.parse(task.present), "the present configuration", is_local_cluster=True)
            if task.present
            else None
        )
    except NothingToProve as error:
        return ProofResult(problem=" ".join(map(str, error.args)))
    durations = read_recorded_durations(task.settings.state_dir, task.settings.node)
    inputs = msgspec.structs.replace(inputs, recorded_durations=durations)
    proof = prove(inputs.settings, inputs.cib, jobs=1, recorded_durations=durations)
    if current_inputs is None:
        remedy_commands = {name: remedy.lines for name, remedy in find_remedies(inputs, proof, jobs=1).items()}
        return _result(
            inputs,
            proof,
            [
                _fault_of_verdict(verdict, proof, remedy=remedy_commands.get(verdict.id, ()))
                for verdict in proof.verdicts
            ],
        )
    current_proof = prove(current_inputs.settings, current_inputs.cib, jobs=1, recorded_durations=durations)
    worse_keys, better_keys = (
        {verdict.key for verdict in verdicts} for verdicts in changed_verdicts(current_proof, proof)
    )
    previous_outcomes = {verdict.key: format_outcome(verdict) for verdict in current_proof.verdicts}
    faults = [
        msgspec.structs.replace(
            _fault_of_verdict(verdict, proof),
            change="worse" if verdict.key in worse_keys else "better" if verdict.key in better_keys else "",
            previous_verdict=previous_outcomes.get(verdict.key, ""),
        )
        for verdict in proof.verdicts
    ]
    return _result(inputs, proof, faults)


def _result(inputs: ProofInputs, proof: Proof, faults: list[Fault]) -> ProofResult:
    return ProofResult(
        faults=tuple(sorted(faults, key=lambda fault: not fault.change)),
        not_simulated=(
            *inputs.not_simulated,
            *(f"the present place of {name}" for name in proof.misplaced_services),
            *(f"{name} without a DRBD fence handler" for name in inputs.unchecked_drbd_clones),
        ),
        fencing_problems=tuple(warning.reason for warning in inputs.broken_devices),
        is_maintained=inputs.is_in_maintenance,
    )


def _fault_of_verdict(verdict: FaultVerdict, proof: Proof, remedy: tuple[str, ...] = ()) -> Fault:
    message = verdict.localized_message if verdict.text != NO_FAULT_KEY else say("proving.nothing-fails")
    reason = verdict.problem or detail_message(verdict, proof)
    return Fault(
        id=verdict.id,
        text=in_words(message),
        kind=verdict.kind,
        verdict=verdict.outcome.name.lower().replace("_", "-") if verdict.is_simulated else "not-played",  # type: ignore[arg-type]
        faults_at_once=verdict.fault_count,
        seconds=round(verdict.outage_seconds, 1),
        services=verdict.affected_services,
        why=in_words(reason),
        remedy=remedy,
        localized_text=message,
        localized_why=reason if isinstance(reason, Sentence) else None,
    )


def _limit_process() -> None:
    realtime.end_with_parent(int(sys.argv[1]))
    realtime.set_oom_score(_OOM_SCORE)
    os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    resource.setrlimit(resource.RLIMIT_AS, (MEMORY_BYTES_MAX, MEMORY_BYTES_MAX))


if __name__ == "__main__":
    _limit_process()
    # Trusted: it comes from the console, which runs as the same user.
    task = pickle.load(sys.stdin.buffer)
    sys.stdout.buffer.write(msgspec.json.encode(run_task(task)))
