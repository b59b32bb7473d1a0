"""Put oversized numbers wherever a configuration has one. A user who may write one value must not crash a manager."""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.core.quorum import last_man
from quorate.core.scheduler import schedule
from quorate.model.agents import parse_metadata
from quorate.model.cib import Cib
from quorate.model.dates.time import parse_duration, parse_interval_ms
from quorate.model.fencing.configuration import read_devices
from quorate.model.files import toml
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.options.cluster import CLUSTER_OPTIONS
from quorate.model.options.option import OptionError
from quorate.model.options.resource import FENCING_OPTIONS, OPERATION_OPTIONS, RESOURCE_OPTIONS
from quorate.model.values import INTEGER_MAX, parse_integer, parse_score
from quorate.model.words import LocalizedError
from quorate.simulation.world import World
from quorate.tools.failure import CommandFailed
from quorate.tools.simulate.injection import parse_operation_spec
from tests.campaigns.life.cluster import AdministeredCluster

HUGE = (
    "9" * 30,
    "9" * 5_000,
    "-" + "9" * 5_000,
    f"{'9' * 400}h",
    f"P{'9' * 9}Y",
    f"PT{'9' * 400}S",
    "0" * 5_000 + "7",
    "1e999",
)
OPTIONS = (*CLUSTER_OPTIONS, *RESOURCE_OPTIONS, *OPERATION_OPTIONS, *FENCING_OPTIONS)
STATE = 'in_ccm="true" crmd="online" join="member" expected="member"'


@pytest.mark.parametrize("text", HUGE, ids=range(len(HUGE)))
def test_every_parsed_number_fits_in_64_bits(text: str) -> None:
    for value in (parse_integer(text), parse_score(text), parse_interval_ms(text)):
        assert value is None or -INTEGER_MAX <= value <= INTEGER_MAX
    for option in OPTIONS:
        try:
            value = option.parse(text)
        except OptionError:
            continue
        assert not isinstance(value, int) or -INTEGER_MAX <= value <= INTEGER_MAX, option.name


def pairs(owner: str, tag: str, names: tuple[str, ...], value: str) -> str:
    nvpairs = "".join(f'<nvpair id="{owner}-{tag}-{name}" name="{name}" value="{value}"/>' for name in names)
    return f'<{tag} id="{owner}-{tag}">{nvpairs}</{tag}>'


def configuration(value: str) -> str:
    """Return resources and constraints in which every number has this value."""
    meta = tuple(
        name
        for option in RESOURCE_OPTIONS
        for name in option.names
        if name not in ("target-role", "is-managed", "remote-node")
    )
    times = " ".join(f'{name}="{value}"' for name in ("interval", "timeout", "start-delay", "interval-origin"))
    dates = " ".join(f'{name}="{value}"' for name in ("hours", "monthdays", "months", "years", "weekdays"))
    rule = (
        f'<rule id="r" score="{value}" boolean-op="or"><expression id="e" attribute="load" operation="gt" type="number" value="{value}"/>'
        f'<date_expression id="d" operation="date_spec"><date_spec id="s" {dates}/></date_expression>'
        f'<date_expression id="i" operation="in_range" start="2026-01-01"><duration id="u" {dates}/></date_expression></rule>'
    )
    compared = "".join(  # compared with an equally large node attribute
        f'<rsc_location id="l-{kind}" rsc="one"><rule id="r-{kind}" score="1"><expression id="e-{kind}" attribute="load" operation="gt" '
        f'type="{kind}" value="{value}"/></rule></rsc_location>'
        for kind in ("integer", "number", "version")
    )
    operations = f'<operations><op id="op" name="monitor" {times}/><op id="st" name="stop" {times}/></operations>'
    return (
        f'<resources><primitive id="one" class="ocf" provider="heartbeat" type="Dummy">{pairs("one", "meta_attributes", meta, value)}'
        f"{pairs('one', 'utilization', ('cpu',), value)}{operations}</primitive>"
        f'<clone id="many">{pairs("many", "meta_attributes", meta, value)}'
        f'<primitive id="part" class="ocf" provider="heartbeat" type="Dummy"/></clone>'
        f'</resources><constraints><rsc_location id="l" rsc="one">{rule}</rsc_location>{compared}'
        f'<rsc_colocation id="c" rsc="one" with-rsc="many" score="{value}"/></constraints>'
    )


def status(value: str) -> str:
    attributes = " ".join(
        f'{name}="{value}"'
        for name in ("call-id", "rc-code", "op-status", "interval", "last-rc-change", "exec-time", "queue-time")
    )
    failed = pairs(
        "t",
        "instance_attributes",
        ("fail-count-one#monitor_0", "last-failure-one#monitor_0", "shutdown", "load"),
        value,
    )
    history = f'<lrm_rsc_op id="one_last_0" operation="monitor" operation_key="one_monitor_0" transition-key="1:1:7:x" {attributes}/>'
    return (
        f'<node_state id="1" uname="n1" {STATE}><transient_attributes id="1">{failed}</transient_attributes><lrm id="1"><lrm_resources>'
        f'<lrm_resource id="one" class="ocf" provider="heartbeat" type="Dummy">{history}</lrm_resource></lrm_resources></lrm></node_state>'
        f'<tickets><ticket_state id="t1" granted="true" last-granted="{value}"/></tickets>'
    )


@pytest.mark.parametrize("text", HUGE, ids=range(len(HUGE)))
def test_the_scheduler_reads_any_number(text: str) -> None:
    options = pairs(
        "o", "cluster_property_set", tuple(name for option in CLUSTER_OPTIONS for name in option.names), text
    )
    nodes = f'<nodes><node id="1" uname="n1"/><node id="2" uname="n{text}"/></nodes>'
    body = f"<configuration><crm_config>{options}</crm_config>{nodes}{configuration(text)}</configuration><status>{status(text)}</status>"
    cib = Cib.parse(f'<cib epoch="1" num_updates="0" admin_epoch="0">{body}</cib>'.encode())
    read_devices(cib)
    actions = [action for synapse in schedule(cib.root, 1_800_000_000).graph.synapses for action in synapse.actions]
    times = [
        value
        for action in actions
        for name, value in action.attributes.items()
        if name in ("CRM_meta_timeout", "CRM_meta_interval")
    ]
    assert all(-INTEGER_MAX <= int(value) <= INTEGER_MAX for value in times)


def test_a_running_cluster_survives_any_number() -> None:
    """Set each option in turn, on managers that run timers and send the values that they read."""
    cluster = AdministeredCluster(World(3), ["n1", "n2"])
    assert cluster.wait_until_idle()
    for option in CLUSTER_OPTIONS:
        if option.names[0] in ("stop-all-resources", "maintenance-mode"):
            continue
        for text in HUGE[:4]:
            cluster.set_option("n1", option.names[0], text, 3 * SECOND)
    serial, request = cluster.new_request("huge")
    xml = f"<configuration>{configuration('9' * 30)}</configuration>".encode()
    answers: list[protocol.Answer] = []
    cluster.ask(
        "n1",
        protocol.CibChange(serial=serial, request=request, kind="modify", xml=xml, allow_create=True),
        answers.append,
    )
    assert cluster.wait(lambda: bool(answers), 20 * SECOND)
    cluster.wait(lambda: False, 60 * SECOND)
    assert all(node.manager is not None for node in cluster.nodes.values())


def test_thousands_of_digits_in_cluster_data_are_clamped() -> None:
    digits = "9" * 5_000
    metadata = f'<resource-agent name="a"><actions><action name="monitor" timeout="1" depth="{digits}"/></actions></resource-agent>'
    assert parse_metadata(metadata.encode()).actions[0].depth == INTEGER_MAX
    assert last_man.parse_voters(f"{digits} n1") == last_man.Voters(version=INTEGER_MAX, names=("n1",))


def test_the_scheduler_accepts_thousands_of_digits_as_a_join_time() -> None:
    state = f'<node_state id="1" uname="n1" in_ccm="true" crmd="{"9" * 5_000}" join="member" expected="member"/>'
    text = f'<cib><configuration><nodes><node id="1" uname="n1"/></nodes></configuration><status>{state}</status></cib>'
    assert [node.online for node in schedule(etree.fromstring(text), 1).cluster.nodes] == [True]


def test_an_injected_exit_code_of_thousands_of_digits_is_a_usage_error() -> None:
    with pytest.raises(CommandFailed):
        parse_operation_spec(f"web_monitor_10000@n1={'9' * 5_000}")


def test_thousands_of_digits_in_settings_versions_and_durations():
    digits = "9" * 5000
    with pytest.raises(toml.TomlSyntaxError):
        toml.values_of(f"token_ms = {digits}")
    assert (
        parse_metadata(
            f'<resource-agent name="a"><version>{digits}.1</version></resource-agent>'.encode()
        ).restart_parameters
        is None
    )
    with pytest.raises(LocalizedError):
        parse_duration(f"P{digits}D")
