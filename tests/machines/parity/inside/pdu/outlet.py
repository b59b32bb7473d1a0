"""A variation module of snmpsim that switches the outlets of a PDU. A record's value names the node at the outlet.

Like a real PDU, it reports the state of the outlet, whether or not the machine behind it runs. snmpsim loads every
Python file in this directory, and requires these three functions.
"""

from typing import Any

from tests.machines.serial_switch import ask

ON, OFF = 1, 2
ACTIONS = {ON: "on", OFF: "off"}
_settings: dict[str, str] = {}
_states: dict[str, int] = {}


def init(options: str, **_: object) -> None:
    _settings["power_socket"] = options


def variate(oid: object, tag: str, node: str, **context: Any) -> tuple[object, str, object]:
    refusal = context["origOid"], tag, context["errorStatus"]
    if not context["nextFlag"] and not context["exactMatch"]:
        return refusal
    if context["setFlag"]:
        state = int(context["origValue"])
        if state not in ACTIONS or ask(_settings["power_socket"], f"{ACTIONS[state]} {node}") != "ok":
            return refusal
        _states[node] = state
    return oid, tag, str(_states.get(node, ON))


def shutdown(**_: object) -> None:
    _states.clear()
