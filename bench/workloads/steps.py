"""Plays the six steps on a site, and measures each. A step lasts until the cluster is ready for the next one."""

from __future__ import annotations

import time
from collections.abc import Callable
from xml.etree import ElementTree

import msgspec

from quorate.lab import LaboratoryError
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import StackError
from tests.machines.nemesis.judge import SECOND
from tests.machines.parity.evidence import outages

from .calls import AgentCall, agent_time_ns
from .site import Site

STEPS = ("move", "standby", "crash", "power cut", "return", "restart")
STEADY_WRITES = 10  # The client counts as served after this many writes.


class Measurement(msgspec.Struct, frozen=True, kw_only=True):
    """What one step cost the client."""

    downtime_s: float  # The sum of its waits.
    agents_s: float  # The part of that in which an agent ran.
    lost_writes: int = 0
    lost_nodes: int = 0
    failure: str = ""  # Why the step could not be finished. That ends the run.


Run = dict[str, Measurement]  # The keys are `STEPS`.


class Administrator:
    """Takes the steps, always against the node that is active."""

    def __init__(self, site: Site) -> None:
        self._site = site
        self._notes: list[tuple[int, str]] = []
        self._active_node = self._dead_node = ""

    def play(self, last_step: str) -> Run:
        """Return the measurements up to `last_step`. Raises StackError if the workload does not start."""
        site, run = self._site, Run()
        self._note("first start")
        self._await_whole()
        actions = (self._move, self._stand_by, self._crash, self._cut_power, self._return, self._restart)
        lost_writes, lost_nodes = site.count_lost_writes(), site.count_lost_nodes()
        for step, action in zip(STEPS, actions, strict=True):
            began, failure, earlier_writes, earlier_nodes = boottime_ns(), "", lost_writes, lost_nodes
            self._note(f"{step.upper()}, while {self._active_node} is active")
            try:
                action()
                ended, lost_writes = boottime_ns(), site.count_lost_writes()
            except (StackError, LaboratoryError) as error:
                ended, failure = boottime_ns(), " ".join(str(error).split())
            lost_nodes, calls = site.count_lost_nodes(), site.agent_calls()
            waits = outages(site.write_times(), began, ended)
            run[step] = Measurement(
                downtime_s=sum(end - start for start, end in waits) / SECOND,
                agents_s=sum(agent_time_ns(calls, *wait) for wait in waits) / SECOND,
                lost_writes=max(0, lost_writes - earlier_writes),
                lost_nodes=lost_nodes - earlier_nodes,
                failure=failure,
            )
            self._note(str(run[step]))
            if failure or step == last_step:
                break
        return run

    def format_timeline(self) -> str:
        """Return a line for each command, wait of the client and call of an agent, with the time of day."""
        lines, now = [(at, f"> {text}") for at, text in self._notes], boottime_ns()
        for began, ended in outages(self._site.write_times(), self._notes[0][0], now):
            lines += [(began, f"the client waits for {(ended - began) / SECOND:.2f} s"), (ended, "the wait ends")]
        for call in self._site.agent_calls():
            result = f"{(call.ended - call.began) / SECOND:.2f} s, exit {call.exit_code}" if call.ended else "no end"
            lines.append((call.began, f"  {call.node} {call.resource} {call.action}: {result}"))
        return "".join(f"{_format_time(at)} {text}\n" for at, text in sorted(lines))

    def _move(self) -> None:
        options = f"--resource {self._site.layout.moved} --node {self._active_node}"
        self._evacuate(f"crm_resource --ban {options}", f"crm_resource --clear {options}")

    def _stand_by(self) -> None:
        command = f"crm_attribute --node {self._active_node} --name standby --update"
        self._evacuate(f"{command} on", f"{command} off")

    def _evacuate(self, command: str, undo_command: str) -> None:
        node = self._active_node
        self._await_mid_election()
        self._type(command)
        self._await_service(avoided_node=node)
        self._site.repair(node, self._active_node)
        self._type(undo_command)
        self._await_whole()

    def _crash(self) -> None:
        node = self._active_node
        self._await_mid_interval(node, self._site.layout.monitor_s)
        call_count = len(self._calls_on(node))
        self._site.crash(node)
        self._await(
            "the recovery begins", lambda: any(call.action == "stop" for call in self._calls_on(node)[call_count:])
        )
        self._await_service()
        self._site.repair(node, self._active_node)
        self._type("crm_resource --cleanup")
        self._await_whole()

    def _cut_power(self) -> None:
        self._dead_node = self._active_node
        self._await_mid_election()
        self._site.cut_power(self._dead_node)
        self._await_service(avoided_node=self._dead_node)

    def _return(self) -> None:
        self._site.restore_power(self._dead_node)
        self._await("all nodes are online", lambda: _is_all_online(self._idle_status()))
        self._site.repair(self._dead_node, self._active_node)
        self._await_whole()
        self._dead_node = ""

    def _restart(self) -> None:
        self._site.restart_cluster()
        self._await_whole()

    def _await_mid_election(self) -> None:
        if interval_s := self._site.layout.election_s:
            self._await_mid_interval(next(node for node in self._site.nodes if node != self._active_node), interval_s)

    def _await_mid_interval(self, node: str, interval_s: int) -> None:
        """Wait for the middle between two monitors, which gives the mean wait for the next one.

        The monitors of a systemd unit cannot be seen, so they are counted from its start.
        """

        def is_due() -> bool:
            calls = [call for call in self._calls_on(node) if call.resource == self._site.layout.crashed]
            ended = next((call.ended for call in reversed(calls) if call.action in ("start", "monitor")), None)
            if ended is None or (remaining_s := (interval_s / 2 + (ended - boottime_ns()) / SECOND) % interval_s) > 1:
                return False
            time.sleep(remaining_s)
            return True

        self._await(f"{node} is midway between two monitors", is_due)

    def _calls_on(self, node: str) -> list[AgentCall]:
        return [call for call in self._site.agent_calls() if call.node == node]

    def _await_service(self, avoided_node: str = "") -> None:
        self._await(
            "the client is served, and the cluster is idle",
            lambda: self._idle_status() is not None and self._active_node != avoided_node,
        )

    def _await_whole(self) -> None:
        def is_whole() -> bool:
            status = self._idle_status()
            return (
                status is not None
                and _is_all_online(status)
                and all(resource.get("active") == "true" for resource in status.iterfind("resources//resource"))
                and self._site.is_redundant(self._active_node)
            )

        self._await("all nodes, resources and replicas are ready", is_whole)

    def _idle_status(self) -> ElementTree.Element | None:
        """If the client is served and the cluster is idle, note the active node and return the status."""
        since = boottime_ns()
        time.sleep(self._site.poll_s)
        times = self._site.write_times()[-STEADY_WRITES:]
        if not times or times[0] < since - SECOND or outages(times, times[-1], boottime_ns()):
            return None
        status = ElementTree.fromstring(self._site.run(self._viewer, "crm_mon --output-as=xml --inactive"))
        holder = status.find(f"resources//resource[@id='{self._site.layout.address}']/node")
        dc = status.find("summary/current_dc[@name]")
        if holder is None or dc is None or status.find("resources//resource[@pending][@active='true']") is not None:
            return None
        if "S_IDLE" not in self._site.run(self._viewer, f"crmadmin --status {dc.get('name')} 2>&1"):
            return None
        self._active_node = holder.attrib["name"]
        return status

    @property
    def _viewer(self) -> str:
        return next(node for node in self._site.nodes if node != self._dead_node)

    def _await(self, description: str, condition: Callable[[], bool]) -> None:
        deadline, last_error = boottime_ns() + self._site.patience_s * SECOND, ""
        while boottime_ns() < deadline:
            try:
                if condition():
                    self._note(description)
                    return
            except (LaboratoryError, ElementTree.ParseError) as error:
                last_error = f" (last error: {error})"
            time.sleep(0.2)
        raise StackError(f"not within {self._site.patience_s:.0f} s: {description}{last_error}")

    def _type(self, command: str) -> None:
        self._note(command)
        self._site.run(self._viewer, command)

    def _note(self, text: str) -> None:
        self._notes.append((boottime_ns(), text))
        print(_format_time(boottime_ns()), text, flush=True)


def _is_all_online(status: ElementTree.Element | None) -> bool:
    return status is not None and all(
        (node.get("online"), node.get("pending")) == ("true", "false") for node in status.iterfind("nodes/node")
    )


def _format_time(at: int) -> str:
    seconds, nanoseconds = divmod(time.time_ns() - boottime_ns() + at, SECOND)
    return f"{time.strftime('%T', time.localtime(seconds))}.{nanoseconds // 10**7:02}"
