"""Explains why a node of a pair would wait more than a minute before it fences, and how to shorten that safely.

A delay that is shorter than a power-off lets both nodes be powered off. So a number is advised only if every device
has been timed.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from quorate.core.fencing.device_times import ASSUMED_POWER_OFF_MS, OBSERVED_FACTOR, SLOW_AGENTS, agent_delay_ms
from quorate.core.fencing.race import RacePartitions
from quorate.core.fencing.race_delays import begin_turns
from quorate.core.fencing.race_prediction import first_command_ms, longest_random_ms
from quorate.core.fencing.race_times import RETRIES_MS, RaceSchedule, RaceTimes
from quorate.model.cib import Cib
from quorate.model.fencing.devices import FenceDevice
from quorate.model.fencing.stored_times import longest_stored_ms
from quorate.model.sentences import Sentence, say

from .facts import DoctorFacts
from .findings import CONFIGURATION_LOCATION, Finding, Severity
from .point_text import join_sentences

LONG_DELAY_CODE = "fencing-delay-long"
LONG_DELAY_MS = 60_000
SAVING_MS_MIN = 20_000  # A shorter delay is only advised if it saves this much, or is no longer a long one.
SET_DELAY_COMMAND = "crm configure property priority-fencing-delay={delay}"
_NAMED_PATIENCE_MS_MIN = 10_000  # The token timeout counts as a cause if it adds this much.

_Remedy = tuple[Sentence, tuple[str, ...]]  # The advice and its commands.


def long_delay_finding(
    facts: DoctorFacts, times: RaceTimes, devices: Sequence[FenceDevice], advised_s: int | None
) -> Finding | None:
    """Return the finding, or None if the delay is not long. `advised_s` is None unless every device has been timed."""
    cib, nodes = facts.cib, tuple(times.steps_by_target)
    if cib is None or len(nodes) != 2 or not all(map(times.opening_steps, nodes)):
        return None
    wait_ms, random_ms = _longest_wait_ms(times), longest_random_ms(times)
    used_ids = {step.device for steps in times.steps_by_target.values() for step in steps}
    devices = [device for device in devices if device.id in used_ids]
    delay_causes = [*_delay_causes(facts, cib, times, devices), *_device_delay_causes(devices, nodes)]
    causes, remedies = [*delay_causes], list[_Remedy]()
    if delay_causes and wait_ms + random_ms > LONG_DELAY_MS:
        remedies.append(_delay_remedy(times, devices, advised_s))
    other_causes = list(_other_causes(times))
    if wait_ms + random_ms <= LONG_DELAY_MS:
        return None
    causes += [cause for cause, _ in other_causes]
    remedies += [remedy for _, remedy in other_causes]
    advice = say("delay.third-vote")
    for step, _ in reversed(remedies):
        advice = join_sentences(step, advice)
    random_note = say("delay.at-random", random_ms=random_ms) if random_ms else ""
    return Finding(
        code=LONG_DELAY_CODE,
        severity=Severity.WARNING,
        problem=say("delay.long", wait_ms=wait_ms, random=random_note, causes=tuple(causes)),
        location=CONFIGURATION_LOCATION,
        remedy=advice,
        remedy_lines=tuple(line for _, lines in remedies for line in lines),
    )


def _standby_partitions(times: RaceTimes) -> Iterator[tuple[str, RacePartitions]]:
    """Yield each node with the partitions as its peer sees them if it is the active one, and both are healthy."""
    first, second = times.steps_by_target
    for node, target in ((first, second), (second, first)):
        yield target, RacePartitions(local_nodes=(node,), other_nodes=(target,), is_heavier=False, is_faulty=False)


def _schedules(times: RaceTimes) -> list[RaceSchedule]:
    """Return the schedule of the race for each node as the active one."""
    return [begin_turns(times, partitions, "", 0).schedule for _, partitions in _standby_partitions(times)]


def _longest_wait_ms(times: RaceTimes) -> int:
    """Return the longest wait that the status would announce for a healthy pair, wherever the services run."""
    return max(first_command_ms(times, partitions, target) for target, partitions in _standby_partitions(times))


def _delay_causes(facts: DoctorFacts, cib: Cib, times: RaceTimes, devices: Sequence[FenceDevice]) -> Iterator[Sentence]:
    """Yield what makes the first turn longer than one ordinary device needs."""
    delay_ms = times.configured_delay_ms
    if any(schedule.is_set_by_devices for schedule in _schedules(times)):
        return
    if delay_ms is not None and delay_ms == facts.options.priority_fencing_delay_ms:
        if delay_ms > times.skew_ms + ASSUMED_POWER_OFF_MS + RETRIES_MS:
            yield say("delay.by-option", delay_ms=delay_ms)
        return
    if delay_ms is not None:  # An observation has lengthened it, perhaps that of a device which is disabled now.
        name, time = max(times.power_off_times.items(), key=lambda item: item[1].observed_ms)
        yield say("delay.by-observation", device=name, took_ms=round(time.observed_ms / OBSERVED_FACTOR))
        return
    for device in (device for device in devices if device.id in times.power_off_times):
        time, took_ms = times.power_off_times[device.id], longest_stored_ms(cib, device)
        if time.known_ms <= ASSUMED_POWER_OFF_MS:
            continue
        if time.known_ms == round(took_ms * OBSERVED_FACTOR):
            yield say("delay.by-observation", device=device.id, took_ms=took_ms)
        elif device.agent in SLOW_AGENTS and not time.is_configured:
            yield say("delay.by-agent", device=device.id, agent=device.agent, time_ms=time.known_ms)
        else:
            yield say("delay.by-timeout", device=device.id, time_ms=time.known_ms)
    for target, steps in times.steps_by_target.items():
        if len(names := tuple(step.device for step in steps if not step.wait_ms)) > 1:
            yield say("delay.by-levels", node=target, devices=names)


def _delay_parameters(device: FenceDevice, nodes: Sequence[str]) -> tuple[str, ...]:
    """Return the names of the parameters with which a device delays its own commands."""
    is_delayed = any(device.delay_bounds_ms(node)[1] for node in nodes)
    options = tuple(name for name in ("pcmk_delay_base", "pcmk_delay_max") if is_delayed and name in device.options)
    return (*options, "delay") if agent_delay_ms(device) else options


def _device_delay_causes(devices: Sequence[FenceDevice], nodes: Sequence[str]) -> Iterator[Sentence]:
    for device in devices:
        if names := _delay_parameters(device, nodes):
            yield say("delay.by-parameters", device=device.id, names=names)


def _delay_remedy(times: RaceTimes, devices: Sequence[FenceDevice], advised_s: int | None) -> _Remedy:
    """Advise one `priority-fencing-delay` in place of the assumed times.

    A changed device counts as untested, so its own delays stay unless they keep the wait long.
    """
    usual_ms = times.skew_ms + ASSUMED_POWER_OFF_MS + RETRIES_MS
    advised_times = replace(times, configured_delay_ms=usual_ms if advised_s is None else advised_s * 1000)
    is_still_long = _longest_wait_ms(advised_times) + longest_random_ms(times) > LONG_DELAY_MS
    deletions = tuple(
        f"crm resource param {device.id} delete {name}"
        for device in devices
        if is_still_long
        for name in _delay_parameters(device, tuple(times.steps_by_target))
    )
    if advised_s is None:
        advice = say("delay.measure", factor=f"{OBSERVED_FACTOR:g}", margin_ms=times.skew_ms + RETRIES_MS)
    elif _is_worth_setting(times, advised_s):
        advice = say("delay.set", seconds=advised_s)
    else:
        return say("delay.needed"), ()
    command = SET_DELAY_COMMAND.format(delay="SECONDS" if advised_s is None else f"{advised_s}s")
    return join_sentences(advice, say("delay.remove-parameters") if deletions else ""), (command, *deletions)


def _is_worth_setting(times: RaceTimes, advised_s: int) -> bool:
    undelayed_steps = {
        target: tuple(replace(step, delay_ms=0, random_ms=0) for step in steps)
        for target, steps in times.steps_by_target.items()
    }
    wait_ms = _longest_wait_ms(replace(times, configured_delay_ms=advised_s * 1000, steps_by_target=undelayed_steps))
    return wait_ms <= max(LONG_DELAY_MS, _longest_wait_ms(times) + longest_random_ms(times) - SAVING_MS_MIN)


def _other_causes(times: RaceTimes) -> Iterator[tuple[Sentence, _Remedy]]:
    """Yield the settings whose time is added to any `priority-fencing-delay`, each with its remedy."""
    steps = (step for node in times.steps_by_target for step in times.opening_steps(node))
    if waits_ms := {step.device: step.wait_ms for step in steps if step.wait_ms}:
        commands = tuple(f"crm resource param {name} set timeout SECONDS" for name in waits_ms)
        cause = say("delay.by-kdump", devices=tuple(waits_ms), wait_ms=max(waits_ms.values()))
        yield cause, (say("delay.shorten-kdump"), commands)
    patience_ms = max(schedule.first_extension_ms for schedule in _schedules(times))
    if times.configured_delay_ms != 0 and patience_ms >= _NAMED_PATIENCE_MS_MIN:
        yield say("delay.by-token", added_ms=patience_ms), (say("delay.shorten-token"), ())
