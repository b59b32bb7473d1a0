"""Every equivalent spelling of a configuration gives equal agent calls, promises and findings."""

from __future__ import annotations

import functools
import random
from operator import itemgetter

from hypothesis import given, settings
from hypothesis import strategies as st

from quorate.analysis.proof.configured import read_services
from quorate.core.quorum.stop_timeouts import clean_stop_ms, stop_timeout_ms
from quorate.core.remotes.rights import TRUSTED_META_ATTRIBUTE, is_trusted
from quorate.core.scheduler import unpack
from quorate.core.scheduler.cluster.digests import operation_parameters
from quorate.core.scheduler.cluster.queries import operation_settings
from quorate.diagnosis.doctor.facts import planned_promises
from quorate.model.cib import Cib, options_at, validate
from quorate.model.cib.start_requirements import requires_nothing
from quorate.model.fencing.configuration import disabled_devices, read_devices
from quorate.tools.commands.fencing import device_configuration
from tests import build
from tests.property.spellings import Speller
from tests.unit.core.controller.rig import ControllerRig
from tests.unit.core.fencing.fencer_helpers import lost, want
from tests.unit.diagnosis.doctor.clusters import NOW, diagnosed, facts

MONITOR = {("monitor", "10s"): "30s"}
LOGIN = {"ip": "192.0.2.9", "password": "sesame", "pcmk_host_map": "n2:7", "pcmk_reboot_timeout": "45s"}
MOUNT = {"device": "nas:/data", "directory": "/data", "fstype": "nfs"}
STICKY = {"resource-stickiness": "100"}
WITH_WATCHDOG = build.settings('[watchdog]\ndevice = "/dev/watchdog"\n', nodes=3)
rngs = st.randoms(use_true_random=True)


def configuration(speller: Speller) -> Cib:
    resources = (
        speller.resource("power", "stonith:fence_sim", LOGIN, {"priority": "3"}, MONITOR),
        speller.resource("spare", "stonith:fence_apc", {"pcmk_host_list": "n1"}, {"target-role": "Stopped"}, {}),
        speller.resource("data", "ocf:heartbeat:Filesystem", MOUNT, STICKY, MONITOR | {("stop", "0"): "300s"}),
        speller.resource("vip", "ocf:heartbeat:IPaddr2", {"ip": "192.0.2.1"}, {"requires": "nothing"}, {}),
        speller.resource(
            "far", "ocf:pacemaker:remote", {"server": "192.0.2.2"}, {TRUSTED_META_ATTRIBUTE: "true"}, MONITOR
        ),
    )
    return speller.cib("".join(resources), speller.ban("power", "n2"), build.node_state(1) + build.node_state(2))


def meaning(cib: Cib) -> dict[str, object]:
    cluster = unpack(cib.root, NOW)
    return {
        "calls": {
            (rsc.id, node.name, task): (
                operation_parameters(rsc, node, task, interval_ms),
                operation_settings(rsc, node, task, interval_ms).timeout_ms,
            )
            for rsc in cluster.all_resources
            if rsc.agent_type
            for node in cluster.nodes
            for task, interval_ms in (("start", 0), ("stop", 0), ("monitor", 0), ("monitor", 10_000))
        },
        "devices": [(read_devices(cib, node, NOW), disabled_devices(cib, node, NOW)) for node in (None, "n1")],
        "stonith_admin": device_configuration(cib.at(NOW), "power", "n1"),
        "stops": (stop_timeout_ms(cib, "data"), stop_timeout_ms(cib, "vip"), clean_stop_ms(cib)),
        "promises": planned_promises(WITH_WATCHDOG, cib, options_at(cib, NOW)),
        "rights": (requires_nothing(cib, "vip"), requires_nothing(cib, "data"), is_trusted(cib.at(NOW), "far")),
        "services": read_services(cib.at(NOW)),
        # A remedy names the place where the value is written, so it may differ.
        "findings": [
            (finding.code, finding.severity, finding.problem)
            for finding in diagnosed(facts(configuration=cib)).findings
        ],
    }


@functools.cache
def plain_meaning() -> dict[str, object]:
    return meaning(configuration(Speller(itemgetter(0))))


def fence_call(speller: Speller) -> tuple[str, dict[str, str], int]:
    rig = ControllerRig(configuration(speller))
    rig.dc = "n1"
    rig.all_online()
    lost(rig, "n2")
    want(rig, "n2")
    (call,) = rig.agents()
    return call.agent, dict(call.parameters), call.timeout_ms


def test_the_plain_spelling_means_what_it_says() -> None:
    plain = plain_meaning()
    assert all(plain.values())
    assert plain["stops"] == (300_000, 20_000, 300_000)
    assert plain["rights"] == (True, False, True)
    assert plain["stonith_admin"] == ("fence_sim", LOGIN)
    assert fence_call(Speller(itemgetter(0)))[1].items() >= {("password", "sesame"), ("port", "7")}


@settings(max_examples=50, deadline=None)
@given(rngs)
def test_every_spelling_means_the_same(rng: random.Random) -> None:
    cib = configuration(Speller(rng.choice))
    assert not validate(cib)
    for part, value in meaning(cib).items():
        assert value == plain_meaning()[part], part


@settings(max_examples=50, deadline=None)
@given(rngs)
def test_the_fence_agent_gets_the_same_call_in_every_spelling(rng: random.Random) -> None:
    assert fence_call(Speller(rng.choice)) == fence_call(Speller(itemgetter(0)))
