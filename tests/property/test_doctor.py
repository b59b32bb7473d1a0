"""Test that the doctor gives a complete diagnosis for every valid configuration."""

from __future__ import annotations

import json

from hypothesis import example, given
from hypothesis import strategies as st
from lxml import etree

from quorate.diagnosis.doctor import FINDING_CODES, examine_cluster
from quorate.model.cib import Cib
from quorate.tools.doctor import text
from quorate.tools.doctor.gathering import GatheredFacts
from tests.property.cib_strategies import documents
from tests.property.cluster_shapes import shaped
from tests.unit.diagnosis.doctor.clusters import ARBITRATED, DELAY, DISK, GATEWAY, SETTINGS, WATCHDOG, facts, tried

TEXTS = (
    SETTINGS,
    ARBITRATED,
    SETTINGS + GATEWAY,
    ARBITRATED + DELAY,
    SETTINGS.replace("two_node = true", "") + DISK + WATCHDOG,
)
OPTIONS = {
    "stonith-enabled": ("true", "false", "maybe", ""),
    "no-quorum-policy": ("stop", "ignore", "freeze", "demote", "suicide", "fence", "?"),
    "have-watchdog": ("true", "false"),
    "stonith-watchdog-timeout": ("0", "10s", "-1", "PT1M", "soon"),
    "failover-time": ("auto", "clean-stop", "compatible", "0", "1s", "10s", "PT1M", "soon"),
    "priority-fencing-delay": ("0", "15s", "x"),
    "stonith-timeout": ("1s", "0", "y"),
}
DEVICE = {
    "pcmk_host_list": ("n1", "n1 n2", "", ";,"),
    "pcmk_host_map": ("n1:1;n2:2", ":", "n1"),
    "pcmk_host_check": ("static-list", "none", "dynamic-list", "?"),
    "pcmk_delay_base": ("5s", "n1:5s;n2:0s", "?"),
    "letter_wait": ("1000", "-1", "x"),
    "on_loss": ("nothing", "reboot"),
    "stop_ms": ("10", "x", "99999999"),
}
AGENTS = (("stonith", "fence_ipmilan"), ("stonith", "fence_quorate_disk"), ("stonith", "fence_apc"), ("ocf", "lock"))


@st.composite
def configurations(draw: st.DrawFn) -> Cib:
    """Draw a CIB from one of two generators, and add fence devices, locks and cluster options of every kind."""
    if draw(st.booleans()):
        cib = draw(documents())
    else:
        cib = Cib(shaped(draw(st.integers(0, 100_000)), draw(st.integers(1, 4))))
    resources, config = cib.section("resources"), cib.section("crm_config")
    assert resources is not None and config is not None
    options = etree.SubElement(config, "cluster_property_set", id="doctor-options")
    for name in draw(st.lists(st.sampled_from(sorted(OPTIONS)), unique=True)):
        etree.SubElement(options, "nvpair", id=f"d-{name}", name=name, value=draw(st.sampled_from(OPTIONS[name])))
    for number, (kind, agent) in enumerate(draw(st.lists(st.sampled_from(AGENTS), max_size=3))):
        device = etree.Element("primitive", id=f"dev{number}", type=agent)
        device.set("class", kind)
        if kind == "ocf":
            device.set("provider", "quorate")
        pairs = etree.SubElement(device, "instance_attributes", id=f"dev{number}-a")
        for name in draw(st.lists(st.sampled_from(sorted(DEVICE)), unique=True)):
            value = draw(st.sampled_from(DEVICE[name]))
            etree.SubElement(pairs, "nvpair", id=f"dev{number}-{name}", name=name, value=value)
        resources.insert(0, device)
    cib.invalidate_caches()
    return cib


@given(cib=configurations(), settings=st.sampled_from(TEXTS), is_running=st.booleans())
@example(cib=Cib.empty(), settings=SETTINGS, is_running=True)
def test_every_configuration_has_a_diagnosis(cib: Cib, settings: str, is_running: bool) -> None:
    changes = {} if is_running else {"running_cluster": None}
    before = cib.serialize()
    gathered = GatheredFacts(facts=facts(settings, cib, fencing_attempts=tried(), **changes), sources="it")
    diagnosis = examine_cluster(gathered.facts)
    assert cib.serialize() == before
    for finding in diagnosis.findings:
        assert finding.code in FINDING_CODES and finding.problem and finding.location and finding.remedy
    report = json.loads(text.format_json(diagnosis, gathered))
    assert report["exit_code"] == text.exit_code(diagnosis, gathered)
    assert text.format_report(diagnosis, gathered).splitlines()[-1] == report["verdict"]
    assert examine_cluster(gathered.facts) == diagnosis
