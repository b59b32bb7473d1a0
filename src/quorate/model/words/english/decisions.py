"""What a partition does after it has lost a node. `quorate arbiters --table` shows one of these texts per scenario."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "deliberates": "continues briefly, starts nothing",  # the partition is waiting for a decision
    "takes-over": "fences, then fails over",
    "fences": "fences",
    "keeps": "keeps its services, no failover",
    "stops": "stops its services",
}
