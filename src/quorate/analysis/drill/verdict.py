"""Turns the doctor's facts into the one verdict on a failover, and publishes it (docs/decisions/0991).

The doctor, the console, `quorate drill --check` and the cluster's own renewal all come here.
"""

from __future__ import annotations

import sys

from quorate.diagnosis.doctor import DoctorDiagnosis
from quorate.diagnosis.doctor.failover_verdict import FailoverVerdict, judge_failover
from quorate.tools.doctor.gathering import GatheredFacts
from quorate.tools.doctor.publishing import publish_verdict
from quorate.tools.failure import CommandFailed


def judge_and_publish(gathered: GatheredFacts, diagnosis: DoctorDiagnosis) -> FailoverVerdict:
    """Return the verdict. If it cannot be published, print a warning."""
    accepted_findings = [finding for finding, _ in diagnosis.accepted_findings]
    failover = judge_failover(gathered.facts, diagnosis.findings, accepted_findings, gathered.uninspected)
    try:
        publish_verdict(gathered.facts, failover)
    except CommandFailed as failure:
        sys.stderr.write(f"warning: the status will not show this verdict on a failover: {failure.message}\n")
    return failover
