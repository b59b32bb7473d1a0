"""Generate random CIBs with bundles, tickets, date and attribute rules, utilization and resource sets.

They use the names of Pacemaker 2.1, so that its crm_simulate can read the same XML.
"""

from __future__ import annotations

import random

from lxml import etree

STATE = 'in_ccm="true" crmd="online" join="member" expected="member"'
AGENT = 'class="ocf" provider="pacemaker" type="{}"'
DATES = (
    '<date_expression id="{0}e" operation="gt" start="2023-01-01"/>',
    '<date_expression id="{0}e" operation="lt" end="2023-11-20T00:00:00Z"/>',
    '<date_expression id="{0}e" operation="in_range" start="2023-11-14T20:00:00Z" end="2023-11-14T23:00:00Z"/>',
    '<date_expression id="{0}e" operation="in_range" start="2023-11-10"><duration id="{0}u" days="3"/></date_expression>',
    '<date_expression id="{0}e" operation="date_spec"><date_spec id="{0}s" hours="9-23" weekdays="1-5"/></date_expression>',
    '<date_expression id="{0}e" operation="date_spec"><date_spec id="{0}s" months="1-6"/></date_expression>',
)
EXPRESSIONS = (
    '<expression id="{0}e" attribute="rack" operation="eq" value="1"/>',
    '<expression id="{0}e" attribute="rack" operation="not_defined"/>',
    '<expression id="{0}e" attribute="#uname" operation="eq" value="n1"/>',
    '<expression id="{0}e" attribute="rack" operation="gte" value="2" type="integer"/>',
)


def format_pairs(tag: str, name: str, values: dict[str, object]) -> str:
    pairs = "".join(f'<nvpair id="{name}-{key}" name="{key}" value="{value}"/>' for key, value in values.items())
    return f'<{tag} id="{name}">{pairs}</{tag}>' if values else ""


class _Shape:
    def __init__(self, seed: int, nodes: int) -> None:
        self.rnd = random.Random(f"shapes {seed}")
        self.nodes = nodes
        self.names: list[str] = []
        self.promotable: list[str] = []
        self.constraints: list[str] = []
        self.uses_utilization = self.rnd.random() < 0.4

    def chance(self, share: float) -> bool:
        return self.rnd.random() < share

    def primitive(self, name: str, agent: str = "Dummy", meta: bool = True) -> str:
        values: dict[str, object] = {}
        if meta and self.chance(0.3):
            values["resource-stickiness"] = self.rnd.choice((0, 10, 100, "INFINITY"))
        if meta and self.chance(0.2):
            values["priority"] = self.rnd.choice((1, 5))
        if meta and self.chance(0.1):
            values["allow-migrate"] = "true"
        if meta and self.chance(0.08):
            values[self.rnd.choice(("is-managed", "maintenance"))] = self.rnd.choice(("true", "false"))
        if meta and self.chance(0.1):
            values["target-role"] = self.rnd.choice(("Stopped", "Started"))
        if meta and self.chance(0.1):
            values["requires"] = self.rnd.choice(("nothing", "quorum"))
        room = {"cpu": self.rnd.randint(1, 3)} if self.uses_utilization and self.chance(0.7) else {}
        operations = (
            f'<operations><op id="{name}-o" name="monitor" interval="10s"/></operations>' if self.chance(0.6) else ""
        )
        return (
            f'<primitive id="{name}" {AGENT.format(agent)}>{format_pairs("meta_attributes", name + "-m", values)}'
            f"{operations}{format_pairs('utilization', name + '-u', dict(room))}</primitive>"
        )

    def resource(self, number: int) -> str:
        name = f"r{number}"
        kind = self.rnd.choice(("primitive", "primitive", "group", "clone", "cloned group", "promotable", "bundle"))
        self.names.append(name)
        if kind == "primitive":
            return self.primitive(name)
        if kind == "group":
            members = "".join(self.primitive(f"{name}m{i}") for i in range(self.rnd.randint(1, 3)))
            return f'<group id="{name}">{members}</group>'
        if kind == "bundle":
            inside = self.primitive(f"{name}p", meta=False) if self.chance(0.5) else ""
            network = f'<network ip-range-start="192.168.122.{100 + 10 * number}"/>' if inside else ""
            replicas = self.rnd.randint(1, 3)
            return f'<bundle id="{name}"><docker image="image" replicas="{replicas}"/>{network}{inside}</bundle>'
        values: dict[str, object] = {}
        if self.chance(0.5):
            values["interleave"] = "true"
        if self.chance(0.3):
            values["clone-max"] = self.rnd.randint(1, 3)
        if self.chance(0.2):
            values["ordered"] = "true"
        if self.chance(0.2):
            values["notify"] = "true"
        if kind == "promotable":
            values["promotable"] = "true"
            self.promotable.append(name)
            if self.chance(0.3):
                values["promoted-max"] = 2
        elif kind == "clone" and self.chance(0.25):
            values |= {"globally-unique": "true", "clone-node-max": self.rnd.randint(1, 2)}
        meta = format_pairs("meta_attributes", f"{name}-cm", values)
        if kind == "cloned group":
            members = "".join(self.primitive(f"{name}m{i}", meta=False) for i in range(2))
            return f'<clone id="{name}">{meta}<group id="{name}g">{members}</group></clone>'
        agent = "Stateful" if kind == "promotable" else "Dummy"
        return f'<clone id="{name}">{meta}{self.primitive(name + "c", agent, meta=False)}</clone>'

    def constrain(self, number: int) -> None:
        name, rnd = f"r{number}", self.rnd
        if self.chance(0.3):
            score = rnd.choice(("50", "-50", "-INFINITY", "INFINITY", "0"))
            node = f'node="n{rnd.randint(1, self.nodes)}"'
            self.constraints.append(f'<rsc_location id="l{number}" rsc="{name}" {node} score="{score}"/>')
        if self.chance(0.3):
            condition = rnd.choice(DATES + EXPRESSIONS).format(f"w{number}")
            score = rnd.choice(("20", "-20", "-INFINITY", "INFINITY"))
            self.constraints.append(
                f'<rsc_location id="w{number}" rsc="{name}"><rule id="w{number}r" score="{score}">'
                f"{condition}</rule></rsc_location>"
            )
        if self.chance(0.15):
            policy = rnd.choice(("stop", "freeze", "demote"))
            self.constraints.append(
                f'<rsc_ticket id="t{number}" rsc="{name}" ticket="T{rnd.randint(1, 2)}" loss-policy="{policy}"/>'
            )
        if not number:
            return
        other = f"r{rnd.randrange(number)}"
        if self.chance(0.25):
            kind = rnd.choice(("Mandatory", "Optional", "Serialize"))
            action = (
                f' first-action="promote" then-action="{rnd.choice(("start", "promote"))}"'
                if other in self.promotable
                else ""
            )
            if "promote" in action and name not in self.promotable:
                action = ' first-action="promote" then-action="start"'
            self.constraints.append(f'<rsc_order id="d{number}" first="{other}" then="{name}" kind="{kind}"{action}/>')
        if self.chance(0.25):
            score = rnd.choice(("10", "INFINITY", "-20"))
            role = ' with-rsc-role="Promoted"' if other in self.promotable and self.chance(0.5) else ""
            self.constraints.append(
                f'<rsc_colocation id="c{number}" rsc="{name}" with-rsc="{other}" score="{score}"{role}/>'
            )

    def sets(self) -> None:
        if len(self.names) < 3 or not self.chance(0.3):
            return
        chosen = self.rnd.sample(self.names, 3)
        references = "".join(f'<resource_ref id="{name}"/>' for name in chosen)
        sequential = self.rnd.choice(("true", "false"))
        if self.chance(0.5):
            self.constraints.append(
                f'<rsc_order id="so" kind="{self.rnd.choice(("Mandatory", "Optional"))}">'
                f'<resource_set id="so1" sequential="{sequential}">{references}</resource_set></rsc_order>'
            )
        else:
            self.constraints.append(
                f'<rsc_colocation id="sc" score="{self.rnd.choice(("INFINITY", "15"))}">'
                f'<resource_set id="sc1" sequential="{sequential}">{references}</resource_set></rsc_colocation>'
            )


def shaped(seed: int, nodes: int) -> etree._Element:
    shape = _Shape(seed, nodes)
    count = shape.rnd.randint(2, 6)
    resources = "".join(shape.resource(number) for number in range(count))
    for number in range(count):
        shape.constrain(number)
    shape.sets()
    rnd = shape.rnd
    options: dict[str, object] = {"stonith-enabled": "false"}
    if shape.uses_utilization:
        options["placement-strategy"] = rnd.choice(("utilization", "balanced", "minimal"))
    if shape.chance(0.1):
        options["symmetric-cluster"] = "false"
    if shape.chance(0.1):
        options["maintenance-mode"] = "true"
    if shape.chance(0.1):
        options["stop-all-resources"] = "true"
    if shape.chance(0.1):
        options["no-quorum-policy"] = rnd.choice(("stop", "freeze", "ignore"))
    node_text, states = "", ""
    for number in range(1, nodes + 1):
        attributes = {"rack": rnd.randint(1, 3)} if shape.chance(0.6) else {}
        room = {"cpu": rnd.randint(2, 8)} if shape.uses_utilization else {}
        node_text += (
            f'<node id="{number}" uname="n{number}">{format_pairs("instance_attributes", f"n{number}-i", dict(attributes))}'
            f"{format_pairs('utilization', f'n{number}-u', dict(room))}</node>"
        )
        scores = "".join(
            f'<nvpair id="s{number}-{i}" name="master-r{i}c" value="{rnd.choice((5, 10, 10, 15))}"/>'
            for i in range(count)
        )
        states += (
            f'<node_state id="{number}" uname="n{number}" {STATE}><lrm id="{number}"><lrm_resources/></lrm>'
            f'<transient_attributes id="{number}"><instance_attributes id="s{number}">{scores}</instance_attributes>'
            "</transient_attributes></node_state>"
        )
    granted = "".join(
        f'<ticket_state id="T{i}" granted="{rnd.choice(("true", "true", "false"))}" last-granted="1699990000"/>'
        for i in (1, 2)
    )
    quorum = 0 if shape.chance(0.08) else 1
    return etree.fromstring(
        f'<cib validate-with="pacemaker-3.9" crm_feature_set="3.16.1" epoch="1" num_updates="0" admin_epoch="0" have-quorum="{quorum}" '
        f'dc-uuid="1"><configuration><crm_config>{format_pairs("cluster_property_set", "o", options)}</crm_config>'
        f"<nodes>{node_text}</nodes><resources>{resources}</resources><constraints>{''.join(shape.constraints)}</constraints></configuration>"
        f"<status><tickets>{granted}</tickets>{states}</status></cib>"
    )
