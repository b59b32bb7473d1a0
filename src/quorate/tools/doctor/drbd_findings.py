"""Gets the findings of `quorate doctor` about DRBD, for `quorate explain` and `quorate prove`."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from quorate.diagnosis.doctor import Finding, examine_cluster
from quorate.model.sentences import Sentence
from quorate.model.settings import SettingsError

from .gathering import gather_facts


def inspect_drbd(config: Path, environ: Mapping[str, str]) -> dict[str, list[Finding]] | None:
    """Return the findings by the id of the DRBD clone, also those that the operator has accepted.

    Return None if the caller cannot read the settings or the configuration, or if the cluster does not run here.
    """
    try:
        facts = gather_facts(config, None, environ).facts
    except (SettingsError, OSError):
        return None
    if facts.running_cluster is None:
        return None
    diagnosis = examine_cluster(facts)
    findings_by_clone: dict[str, list[Finding]] = {}
    for finding in (*diagnosis.findings, *(accepted for accepted, _ in diagnosis.accepted_findings)):
        if finding.code.startswith("drbd-") and isinstance(finding.location, Sentence):
            findings_by_clone.setdefault(str(finding.location.fields["problem"]), []).append(finding)
    return findings_by_clone
