"""The proof as JSON."""

from __future__ import annotations

import json
from typing import Any

from quorate.model.words import in_words

from .inputs import Inputs
from .proof import Proof
from .remedies import Remedy
from .remote_nodes import guests, remote_nodes
from .store import effects
from .text import remark
from .times import Times
from .verdicts import Verdict


def as_json(inputs: Inputs, proof: Proof, remedies: dict[str, Remedy], exit_code: int) -> str:
    times = Times(inputs.cib, inputs.recorded)
    return json.dumps(
        {
            "cluster": inputs.settings.cluster,
            "nodes": [node.name for node in inputs.settings.nodes],
            "remote_nodes": [*remote_nodes(inputs.cib), *guests(inputs.cib).values()],
            "exit_code": exit_code,
            "services": [{"name": name, "times": "measured" if times.knows(name) else "assumed"} for name in proof.services],
            "faults": [_fault(each, proof, remedies.get(each.id)) for each in proof.verdicts],
            "store": [
                {"fault": each.fault.id, "lost": each.lost, "seconds": None if each.ms is None else round(each.ms / 1000, 1)}
                for each in effects(inputs.settings.store.nodes, proof.verdicts)
            ],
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
        "runs": each.runs,
        "runs_so": each.times,
        "why": in_words(remark(each, proof)),
        "remedy": list(remedy.lines) if remedy is not None else [],
        "problem": each.problem,
    }
