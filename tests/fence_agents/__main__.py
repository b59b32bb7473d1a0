"""Runs the comparison, prints each difference, and exits with 1 if one is not deliberate."""

from __future__ import annotations

import argparse
import sys
import tempfile
from collections import Counter
from pathlib import Path

from quorate.lab.stacks import QuorateStack
from tests.machines.peer_stack import PeerStack

from .differences import expected_calls
from .recorders import Agent, installed_agents, write_recorders
from .rounds import SPELLINGS, Calls, record_calls


def compare(agents: list[Agent], own: Calls, peer: Calls) -> int:
    """Print the result, and return the number of failed cases."""
    agents_by_name = {agent.name: agent for agent in agents}
    deliberate: Counter[str] = Counter()
    failure_count = 0
    for (name, spelling, request), peer_calls in sorted(peer.items()):
        agent, own_calls = agents_by_name[name], own[name, spelling, request]
        device_count = sum(other.unfences_on_target == agent.unfences_on_target for other in agents)  # in its round
        expected, reasons = expected_calls(agent, spelling, request, peer_calls, is_only_device=device_count == 1)
        deliberate.update(reasons)
        was_tried = bool(peer_calls) or (request == "unfencing" and not agent.has_on)
        if own_calls != expected or not was_tried:
            failure_count += 1
            print(f"{'DIFFERENT' if was_tried else 'NOT TRIED'}: {name} with {spelling}, {request}")
            for label, calls in (("Pacemaker", peer_calls), ("quorate", own_calls)):
                print(f"  {label:9} {'; '.join(map(str, calls)) or 'no call'}")
    for reason, count in sorted(deliberate.items()):
        print(f"deliberate, in {count} cases: {reason}")
    print(f"{len(agents)} agents, {len(peer)} cases, {failure_count} failed")
    return failure_count


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.fence_agents", description=__doc__)
    parser.add_argument("--only", nargs="+", choices=installed_agents(), default=installed_agents(), metavar="AGENT")
    parser.add_argument("--spellings", nargs="+", choices=SPELLINGS, default=list(SPELLINGS))
    arguments, peer_stack = parser.parse_args(), PeerStack()
    if problem := peer_stack.missing_prerequisite():
        parser.error(problem)
    if not arguments.only:
        parser.error("No fence agent is installed: install fence-agents.")
    print(f"The peer is {peer_stack.format_versions()}.", flush=True)
    with tempfile.TemporaryDirectory(prefix="fence-agents-") as name:
        agents = write_recorders(Path(name), arguments.only)
        own, peer = (
            record_calls(stack, Path(name), agents, arguments.spellings) for stack in (QuorateStack(), peer_stack)
        )
    return int(compare(agents, own, peer) > 0)


if __name__ == "__main__":
    sys.exit(main())
