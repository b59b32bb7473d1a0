"""The remedies that change a cluster-wide setting.

Before the first start, the operator edits quorate.toml. A running cluster ignores such edits, so it gets commands.
"""

from __future__ import annotations

from quorate.model.sentences import Sentence, say
from quorate.model.settings import Advice, Settings

from .facts import DoctorFacts
from .findings import as_sentence

SET_TWO_NODE_COMMAND = "quorate set two_node=true"
ADD_LOCK_ARBITER_COMMAND = (
    "quorate arbiter add office lock url=https://HOST:5480 server_ca=/etc/quorate/arbiter.crt "
    "token_file=/etc/quorate/arbiter.token"
)
LOCK_ARBITER_EXAMPLE_LINES = (
    "[[arbiters]]",
    'name = "office"',
    'kind = "lock"',
    "[arbiters.options]",
    'url = "https://HOST:5480"',
    'server_ca = "/etc/quorate/arbiter.crt"',
    'token_file = "/etc/quorate/arbiter.token"',
)


def lock_arbiter_lines(facts: DoctorFacts) -> tuple[str, ...]:
    return LOCK_ARBITER_EXAMPLE_LINES if facts.running_cluster is None else (ADD_LOCK_ARBITER_COMMAND,)


def lease_line(facts: DoctorFacts, arbiter: str, lease_ms: int) -> str:
    if facts.running_cluster is None:
        return f"lease_ms = {lease_ms}"
    return f"quorate arbiter change {arbiter} lease_ms={lease_ms}"


def remedy_for_advice(facts: DoctorFacts, advice: Advice) -> tuple[Sentence, tuple[str, ...]]:
    """Return the remedy for an unwise setting, and the lines to write or to type."""
    match advice.code if facts.running_cluster is not None else "":
        case "one-node":
            addresses = ",".join("ADDRESS" for _ in facts.settings.links)
            return say("remedies.add-node"), (f"quorate node add NAME {addresses}",)
        case "one-path":
            return say("remedies.add-link"), (_add_link_command(facts.settings),)
        case "no-majority-of-two":
            return say("remedies.set-two-node"), (SET_TWO_NODE_COMMAND,)
        case "no-wait-for-all" | "last-man-without-wait":
            return say("remedies.set-wait-for-all"), ("quorate set wait_for_all=true",)
        case "even-votes":
            return say("remedies.break-ties"), ("quorate set auto_tie_breaker=true",)
        case _:
            return as_sentence(advice.remedy), advice.toml_lines


def _add_link_command(settings: Settings) -> str:
    name = "net0" if settings.links[0].name == "net1" else "net1"
    return f"quorate link add {name} {' '.join(f'{node.name}=ADDRESS' for node in settings.nodes)}"
