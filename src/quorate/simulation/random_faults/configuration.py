"""The configurations that simulated clusters are given: a fence device, primitives, a group, a clone, constraints."""

from __future__ import annotations

import random

import msgspec


class SimulatedConfiguration(msgspec.Struct, frozen=True, kw_only=True):
    """A configuration, and what is expected of it.

    `xml`: the configuration section. `exclusive`: instances that may be active on one node only. `wanted`: how many nodes each instance is
    active on when everything is well.
    """

    xml: bytes
    exclusive: frozenset[str]
    wanted: dict[str, int]


def _primitive(name: str, interval_s: int) -> str:
    return (
        f'<primitive id="{name}" class="ocf" provider="simulated" type="Service"><operations>'
        f'<op id="{name}-monitor" name="monitor" interval="{interval_s}s" timeout="20s"/>'
        f'<op id="{name}-start" name="start" interval="0" timeout="20s"/><op id="{name}-stop" name="stop" interval="0" timeout="20s"/>'
        f"</operations></primitive>"
    )


def _power(names: list[str]) -> str:
    return (
        '<primitive id="power" class="stonith" type="fence_sim"><instance_attributes id="power-params">'
        f'<nvpair id="power-hosts" name="pcmk_host_list" value="{" ".join(names)}"/></instance_attributes>'
        '<operations><op id="power-monitor" name="monitor" interval="60s" timeout="20s"/></operations></primitive>'
    )


def simulated_configuration(
    names: list[str], luck: random.Random, policy: str, stonith: bool = True, accepted: bool = False, watchdog_wait_s: int = 0
) -> SimulatedConfiguration:
    """A random small configuration, with one fence device that can fence every node, or with `watchdog_wait_s` none.
    `accepted`: two nodes may run without any defence."""
    exclusive: set[str] = set()
    wanted: dict[str, int] = {}
    parts = [] if watchdog_wait_s else [_power(names)]
    for i in range(luck.randint(1, 3)):
        name = f"service{i + 1}"
        parts.append(_primitive(name, luck.choice((5, 10, 20))))
        exclusive.add(name)
        wanted[name] = 1
    if luck.random() < 0.7:
        members = [f"member{i + 1}" for i in range(luck.randint(2, 3))]
        parts.append(f'<group id="group1">{"".join(_primitive(member, 10) for member in members)}</group>')
        exclusive.update(members)
        wanted.update(dict.fromkeys(members, 1))
    if luck.random() < 0.5:
        parts.append(f'<clone id="everywhere">{_primitive("copy", 10)}</clone>')
        wanted["copy"] = len(names)
    constraints = []
    if luck.random() < 0.5:
        constraints.append(f'<rsc_location id="prefer" rsc="service1" node="{luck.choice(names)}" score="100"/>')
    if "service2" in wanted and luck.random() < 0.5:
        constraints.append('<rsc_colocation id="together" rsc="service2" with-rsc="service1" score="INFINITY"/>')
        constraints.append('<rsc_order id="first" first="service1" then="service2"/>')
    stickiness = luck.choice((0, 100, 1000))
    xml = _document(names, parts, constraints, policy, stonith, accepted, stickiness, watchdog_wait_s)
    return SimulatedConfiguration(xml=xml, exclusive=frozenset(exclusive), wanted=wanted)


def one_service(names: list[str], *, stonith: bool) -> SimulatedConfiguration:
    """A single service and the fence device: for measuring."""
    parts = [_power(names), _primitive("service1", 10)]
    xml = _document(names, parts, [], "stop", stonith, False, 100)
    return SimulatedConfiguration(xml=xml, exclusive=frozenset({"service1"}), wanted={"service1": 1})


def _document(
    names: list[str], parts: list[str], constraints: list[str], policy: str, stonith: bool, accepted: bool, stickiness: int,
    watchdog_wait_s: int = 0,
) -> bytes:  # fmt: skip
    nodes = "".join(f'<node id="{i + 1}" uname="{name}"/>' for i, name in enumerate(names))
    return (
        '<configuration><crm_config><cluster_property_set id="cib-bootstrap-options">'
        f'<nvpair id="o-stonith" name="stonith-enabled" value="{str(stonith).lower()}"/>'
        f'<nvpair id="o-policy" name="no-quorum-policy" value="{policy}"/>'
        + ('<nvpair id="o-word" name="two-nodes-without-defence" value="accepted"/>' if accepted else "")
        + (
            '<nvpair id="o-dog" name="have-watchdog" value="true"/>'
            f'<nvpair id="o-wait" name="stonith-watchdog-timeout" value="{watchdog_wait_s}s"/>'
            if watchdog_wait_s
            else ""
        )
        + '<nvpair id="o-fatal" name="start-failure-is-fatal" value="false"/>'
        '<nvpair id="o-deadtime" name="dc-deadtime" value="10s"/>'
        + f"</cluster_property_set></crm_config><nodes>{nodes}</nodes><resources>{''.join(parts)}</resources>"
        f"<constraints>{''.join(constraints)}</constraints>"
        f'<rsc_defaults><meta_attributes id="rsc-options"><nvpair id="rsc-stickiness" name="resource-stickiness" value="{stickiness}"/>'
        '</meta_attributes></rsc_defaults><alerts><alert id="told" path="/told"><recipient id="told-1" value="1"/></alert></alerts>'
        "</configuration>"
    ).encode()
