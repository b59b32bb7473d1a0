"""Writes one configuration in the many ways that mean the same."""

from __future__ import annotations

import itertools
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence

from quorate.model.cib import Cib
from tests import build

META, PARAMETERS = "meta_attributes", "instance_attributes"
# By name, the valid value in each set that must lose.
WRONG = defaultdict(lambda: "1", {"requires": "fencing", "target-role": "Started", "remote-trusted": "false"})
PAST = '<date_expression id="{}" operation="lt" end="1960-01-01"/>'
PRESENT = '<date_expression id="{}" operation="gt" start="1960-01-01"/>'
EVERY_NODE = '<expression id="{}" attribute="#uname" operation="defined"/>'
NO_NODE = '<expression id="{}" attribute="#uname" operation="eq" value="nobody"/>'


class Speller:
    """Builds a CIB. `choose` picks one of several spellings, of which the first is the plain one."""

    def __init__(self, choose: Callable[[Sequence[str]], str]) -> None:
        self._choose = choose
        self._ids = (f"x{number}" for number in itertools.count())
        self._templates = ""
        self._library = ""  # the sets to which others refer
        self._defaults = {"rsc_defaults": "", "op_defaults": ""}

    def cib(self, resources: str, constraints: str, status: str) -> Cib:
        library = f'<template id="library" class="ocf" provider="heartbeat" type="Dummy">{self._library}</template>'
        return build.cib(
            self._templates + (library if self._library else "") + resources,
            constraints,
            sections="".join(f"<{tag}>{sets}</{tag}>" for tag, sets in self._defaults.items()),
            status=status,
            header=build.QUORATE | build.VALIDATED,
        )

    def resource(
        self,
        id: str,
        agent: str,
        parameters: Mapping[str, str],
        meta: Mapping[str, str],
        timeouts: Mapping[tuple[str, str], str],
    ) -> str:
        """Build a primitive in the group `ID-group`. No other may have its agent. `timeouts` is by name and interval."""
        standard, *provider, agent_type = agent.split(":")
        attributes = f'class="{standard}" type="{agent_type}"' + "".join(f' provider="{name}"' for name in provider)
        is_this = f'<rsc_expression id="{{}}" type="{agent_type}"/>'
        sets = {"own": "", "template": "", "parent": ""}
        for tag, values in ((PARAMETERS, parameters), (META, meta)):
            for name, value in values.items():
                place = self._choose((*sets, "over-template", "over-parent", *(["defaults"] if tag == META else [])))
                if place == "defaults":
                    self._defaults["rsc_defaults"] += self._set(tag, name, value, self._rule(is_this))
                elif place.startswith("over-"):
                    sets[place.removeprefix("over-")] += self._set(tag, name, WRONG[name])
                    sets["own"] += self._spell(tag, name, value)
                else:
                    sets[place] += self._spell(tag, name, value)
        ops = "".join(self._operation(*key, timeout, is_this) for key, timeout in timeouts.items())
        place = self._choose(("own", "template", "reference"))
        if place == "reference":
            self._templates += (
                f'<template id="{id}-o" {attributes}><operations id="{id}-ops">{ops}</operations></template>'
            )
            sets["own"] += f'<operations id-ref="{id}-ops"/>'
        else:
            sets[place] += build.operations(ops)
        if sets["template"]:
            self._templates += f'<template id="{id}-t" {attributes}>{sets["template"]}</template>'
            attributes = f'template="{id}-t"'
        return f'<group id="{id}-group">{sets["parent"]}<primitive id="{id}" {attributes}>{sets["own"]}</primitive></group>'

    def ban(self, id: str, node: str) -> str:
        subject = self._choose((f'rsc="{id}"', f'rsc="{id}-group"', f'rsc-pattern="^{id}-"', ""))
        inside = "" if subject else f'<resource_set id="{next(self._ids)}"><resource_ref id="{id}"/></resource_set>'
        if self._choose(("node", "rule")) == "node":
            subject += f' node="{node}" score="-INFINITY"'
        else:
            inside += self._rule(NO_NODE.replace("nobody", node), score="-INFINITY")
        return f'<rsc_location id="ban-{id}" {subject}>{inside}</rsc_location>'

    def _operation(self, name: str, interval: str, timeout: str, is_this: str) -> str:
        start = f'<op id="{next(self._ids)}" name="{name}" interval="{interval}"'
        # A probe takes its timeout only from the XML attribute of a monitor, so that has no other spelling.
        place = "attribute" if name == "monitor" else self._choose(("attribute", "meta", "defaults"))
        if place == "attribute":
            return f'{start} timeout="{timeout}"/>'
        if place == "meta":
            return f"{start}>{self._spell(META, 'timeout', timeout)}</op>"
        rule = self._rule(is_this, f'<op_expression id="{{}}" name="{name}"/>')
        self._defaults["op_defaults"] += self._set(META, "timeout", timeout, rule)
        return ""

    def _spell(self, tag: str, name: str, value: str) -> str:
        """Build sets that together give `name` this value."""
        node_forms = ("every-node", "no-node") if tag == PARAMETERS else ()
        form = self._choose(("plain", "set-ref", "pair-ref", "score", "later", "date", "expired", *node_forms))
        id = next(self._ids)
        plain = f'<{tag} id="{id}"><nvpair id="{id}-p" name="{name}" value="{value}"/></{tag}>'
        if form.endswith("-ref"):
            self._library += plain
        return {
            "plain": plain,
            "set-ref": f'<{tag} id-ref="{id}"/>',
            "pair-ref": f'<{tag} id="{id}-r"><nvpair id-ref="{id}-p"/></{tag}>',
            "score": self._set(tag, name, value, score=5) + self._set(tag, name, WRONG[name], score=4),
            "later": self._set(tag, name, WRONG[name]) + plain,
            "date": self._set(tag, name, value, self._rule(PRESENT)),
            "expired": plain + self._set(tag, name, WRONG[name], self._rule(PAST), score=9),
            "every-node": self._set(tag, name, value, self._rule(EVERY_NODE)),
            "no-node": plain + self._set(tag, name, WRONG[name], self._rule(NO_NODE), score=9),
        }[form]

    def _set(self, tag: str, name: str, value: str, rule: str = "", score: int = 0) -> str:
        id = next(self._ids)
        return f'<{tag} id="{id}" score="{score}">{rule}<nvpair id="{id}-p" name="{name}" value="{value}"/></{tag}>'

    def _rule(self, *conditions: str, score: str = "0") -> str:
        inside = "".join(condition.format(next(self._ids)) for condition in conditions)
        return f'<rule id="{next(self._ids)}" score="{score}">{inside}</rule>'
