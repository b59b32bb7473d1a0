"""What a constraint means, for the web console. The messages have no final full stop."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "promoted": "{name} (promoted)",
    "location-always": "{subject} runs on {place} whenever it can",
    "location-never": "{subject} never runs on {place}",
    "location-prefers": "{subject} prefers {place} (score {score})",
    "location-avoids": "{subject} avoids {place} (score {score})",
    "node-with-all": "a node where {conditions:and}",
    "node-with-any": "a node where {conditions:or}",
    "is-defined": "{attribute} is set",
    "is-not-defined": "{attribute} is not set",
    "is-eq": "{attribute} is {value}",
    "is-ne": "{attribute} is not {value}",
    "is-lt": "{attribute} is less than {value}",
    "is-lte": "{attribute} is at most {value}",
    "is-gt": "{attribute} is more than {value}",
    "is-gte": "{attribute} is at least {value}",
    "colocation-always": "{subject} runs only where {other} runs",
    "colocation-never": "{subject} never runs where {other} runs",
    "colocation-prefers": "{subject} prefers to run where {other} runs (score {score})",
    "colocation-avoids": "{subject} avoids running where {other} runs (score {score})",
    "order-mandatory": "{then} is {then_action} only after {first} has been {first_action}{reverse}",
    "order-optional": "If both are due at once, {then} is {then_action} after {first} has been {first_action}{reverse}",
    "order-chain": "{names:listed} start in this order, and each needs the one before it{reverse}",
    "and-reverse": "; they stop in reverse order",
    "action-start": "started",
    "action-stop": "stopped",
    "action-promote": "promoted",
    "action-demote": "demoted",
    "ticket": "{subject} runs only while this cluster holds the ticket {ticket}",
}
