"""The findings of `quorate doctor` about inconsistent timing settings.

They concern the token timeout, and arbiters: external tie-breakers, such as a quorum disk, that lease their vote to one
partition. A failover may have to wait until that lease expires.

Other checks of the times in quorate.toml are in `model/settings`.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from quorate.core.arbitration import disk_timing
from quorate.core.fencing.watchdog_fencing import DISK_AGENT
from quorate.model.arbiters import Nature
from quorate.model.cib.overlap import has_services_with_data
from quorate.model.fencing.devices import FenceDevice
from quorate.model.options import ClusterOptions
from quorate.model.sentences import say
from quorate.model.settings.short_token import format_longer_token_command, short_token_advice
from quorate.model.values import parse_digits

from .facts import DoctorFacts, SplitBrainProtection
from .findings import Finding, Severity, as_sentence
from .settings_remedies import lease_line

LEASE_MS_MAX = 30_000  # a failover may wait this long for a lease without causing a finding


def findings(facts: DoctorFacts, protection: SplitBrainProtection) -> Iterator[Finding]:
    if len(facts.settings.nodes) < 2:
        return
    yield from _check_token(facts)
    yield from _check_leases(facts)
    yield from _check_disk_times(facts, protection)


def _check_token(facts: DoctorFacts) -> Iterator[Finding]:
    advice = short_token_advice(facts.settings)
    if advice is not None and facts.cib is not None and has_services_with_data(facts.cib.root):
        yield Finding(
            code=advice.code,
            severity=Severity.ADVICE,
            is_intended=True,  # An upgrade must not change the doctor's exit code.
            problem=as_sentence(advice.problem),
            location=facts.settings.source,
            remedy=as_sentence(advice.remedy),
            remedy_lines=(format_longer_token_command(facts.settings),),
        )


def _check_leases(facts: DoctorFacts) -> Iterator[Finding]:
    settings = facts.settings
    delay = next((arbiter for arbiter in settings.arbiters if arbiter.kind == "delay"), None)
    for arbiter in settings.arbiters:
        if arbiter.nature is not Nature.VOTE:
            continue
        takeover_ms = delay.int_option("takeover_ms") if delay is not None else 0
        lease_ms = arbiter.lease_for_cluster(len(settings.nodes), settings.token_ms)
        if takeover_ms and lease_ms > takeover_ms:
            severity = Severity.WARNING
            description = say(
                "doctor.lease-over-takeover",
                arbiter=arbiter.name,
                lease_ms=lease_ms,
                takeover_ms=takeover_ms,
                delay=delay.name if delay else "",
            )
            advised_ms = takeover_ms
        elif not takeover_ms and lease_ms > LEASE_MS_MAX:
            severity, advised_ms = Severity.ADVICE, 8_000
            description = say("doctor.lease-long", arbiter=arbiter.name, lease_ms=lease_ms)
        else:
            continue
        # If `lease_ms` is already short, the lease was lengthened to fit the token timeout, which must then be reduced.
        is_set_by_token_timeout = arbiter.lease_ms <= advised_ms
        yield Finding(
            code="lease-long",
            severity=severity,
            problem=description,
            location=settings.source,
            remedy=say(
                "doctor.shorten-token" if is_set_by_token_timeout else "doctor.shorten-lease", arbiter=arbiter.name
            ),
            remedy_lines=() if is_set_by_token_timeout else (lease_line(facts, arbiter.name, advised_ms),),
        )


def _check_disk_times(facts: DoctorFacts, protection: SplitBrainProtection) -> Iterator[Finding]:
    """Yield the timing problems of a quorum disk, its watchdog, and poison-pill fencing through it."""
    for arbiter in facts.settings.arbiters:
        if arbiter.kind != "disk":
            continue
        times = disk_timing.times_of(facts.settings, arbiter)
        for device in (
            device for device in protection.devices if protection.is_fencing_enabled and device.agent == DISK_AGENT
        ):
            times = msgspec.structs.replace(
                times,
                fence_timeout_ms=_fencing_ms(facts.options, device),
                pill_timeout_ms=pill_timeout_ms(device),
            )
        for problem in disk_timing.timing_problems(times):
            yield Finding(
                code="disk-times",
                severity=Severity.WARNING,
                problem=as_sentence(problem.problem),
                location=say("doctor.arbiter", file=facts.settings.source, arbiter=arbiter.name),
                remedy=as_sentence(problem.remedy),
            )


def _fencing_ms(options: ClusterOptions, device: FenceDevice) -> int:
    return min(device.action_timeout_ms(action, options.stonith_timeout_ms) for action in ("off", "reboot"))


def pill_timeout_ms(device: FenceDevice) -> int:
    """Return the poison-pill timeout that is set on the device, or 0 if it is automatic."""
    text = device.parameters.get("letter_wait", "")
    return parse_digits(text) if text.isdecimal() else 0
