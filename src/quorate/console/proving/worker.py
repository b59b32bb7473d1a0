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

from quorate.analysis.proof.inputs import Inputs, NothingToProve, given
from quorate.analysis.proof.proof import NO_FAULT, Proof, prove
from quorate.analysis.proof.remedies import remedies
from quorate.analysis.proof.text import differences, remark, short
from quorate.analysis.proof.verdicts import Verdict
from quorate.core.recording import format_1, tags
from quorate.host import realtime
from quorate.model.cib import Cib
from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words

from ..values import Fault
from .task import ProofResult, Task

MEMORY_MAX = 2 * 1024**3
_WORST = 1000


def worked_out(task: Task) -> ProofResult:
    """Simulate the faults. Compare the outcomes with those of the current CIB if the task has one, and otherwise look
    for remedies.
    """
    try:
        inputs = given(task.settings, Cib.parse(task.cib), "the configuration", is_own=True)
        before = (
            given(task.settings, Cib.parse(task.present), "the present configuration", is_own=True)
            if task.present
            else None
        )
    except NothingToProve as error:
        return ProofResult(problem=" ".join(map(str, error.args)))
    proof = prove(inputs.settings, inputs.cib, jobs=1)
    if before is None:
        todo = {name: each.lines for name, each in remedies(inputs, proof, jobs=1).items()}
        return _result(inputs, [_fault(each, proof, remedy=todo.get(each.id, ())) for each in proof.verdicts])
    old = prove(before.settings, before.cib, jobs=1)
    worse, better = ({each.key for each in found} for found in differences(old, proof))
    was = {each.key: short(each) for each in old.verdicts}
    faults = [
        msgspec.structs.replace(
            _fault(each, proof),
            change="worse" if each.key in worse else "better" if each.key in better else "",
            was=was.get(each.key, ""),
        )
        for each in proof.verdicts
    ]
    return _result(inputs, faults)


def _result(inputs: Inputs, faults: list[Fault]) -> ProofResult:
    return ProofResult(
        faults=tuple(sorted(faults, key=lambda fault: not fault.change)),
        not_simulated=inputs.not_simulated,
        powerless=tuple(each.text for each in inputs.powerless),
        is_maintained=inputs.is_maintained,
    )


def _fault(each: Verdict, proof: Proof, remedy: tuple[str, ...] = ()) -> Fault:
    said = each.said if each.text != NO_FAULT else say("proving.nothing-fails")
    why = each.problem or remark(each, proof)
    return Fault(
        id=each.id,
        text=in_words(said),
        kind=each.kind,
        verdict=each.word.name.lower().replace("_", "-") if each.is_played else "not-played",  # type: ignore[arg-type]
        faults_at_once=each.count,
        seconds=round(each.seconds, 1),
        services=each.services,
        why=in_words(why),
        remedy=remedy,
        said=said,
        said_why=why if isinstance(why, Sentence) else None,
    )


class TaskUnpickler(pickle.Unpickler):
    """Reads a task. Between an upgrade and the reload, the sender is a console of the previous release, which uses the
    old class names.
    """

    def find_class(self, module: str, name: str) -> object:
        tag = format_1.CLASS_TAGS.get(module, {}).get(name, "")
        return tags.CLASSES.get(tag) or super().find_class(module, name)


def _be_humble() -> None:
    realtime.end_with_parent(int(sys.argv[1]))
    realtime.set_oom_score(_WORST)
    os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    resource.setrlimit(resource.RLIMIT_AS, (MEMORY_MAX, MEMORY_MAX))


if __name__ == "__main__":
    _be_humble()
    # Trusted: it comes from the console, which runs as the same user.
    task = TaskUnpickler(sys.stdin.buffer).load()
    sys.stdout.buffer.write(msgspec.json.encode(worked_out(task)))
