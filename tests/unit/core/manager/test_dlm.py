"""What counts as the end of a node for the DLM, and what is refused while it has lockspaces."""

from __future__ import annotations

import msgspec
import pytest

from quorate.core.fencing.machine import Fencer
from quorate.core.manager import lockspaces
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.refuted import STILL_RUNNING_REASON
from quorate.core.replication.state import FenceState
from quorate.model import entries
from quorate.model.cib import status
from quorate.model.cib.private import set_private_attribute
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.settings import Settings
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.storage import dlm
from quorate.model.words import in_words
from tests.build import history, lrm, meta, node_state, parameters, primitive, settings_toml
from tests.messages import has_message
from tests.unit.core.fencing.fencer_helpers import lost, request_for, requests, rig_with

from .requests_helpers import change
from .rig import ManagerRig

DAEMON = f"<resources>{primitive('dlm', '', 'ocf:quorate:controld')}</resources>".encode()


def formed(*names: str, with_lockspaces: bool = False) -> ManagerRig:
    node = ManagerRig(*names, engine="corosync")
    node.form()
    set_private_attribute(node.manager.state.cib, "n1", dlm.LOCKSPACES_ATTRIBUTE, "1" if with_lockspaces else None)
    return node


def record_running(node: ManagerRig, *resources: str) -> None:
    histories = "".join(history(name, ("start", 0, 0)) for name in resources)
    status.replace_node_state(node.manager.state.cib, node_state(1, lrm(1, histories)).encode())


@pytest.mark.parametrize("presence", list(Presence))
def test_only_a_confirmed_power_off_counts(presence: Presence) -> None:
    node = formed("n1", "n2")
    node.manager.state.record("n2").presence = presence
    assert node.ask(protocol.DlmFenceRequest(serial=1, node_id=2)).rc == (0 if presence is Presence.DOWN else 124)


def test_a_new_boot_counts_only_after_the_failure_and_without_lockspaces() -> None:
    node = formed("n1", "n2")
    record = node.manager.state.record("n2")

    def answer(failed_ago_ms: int) -> int:
        return int(node.ask(protocol.DlmFenceRequest(serial=1, node_id=2, failed_ago_ms=failed_ago_ms)).rc)

    record.presence, record.boot_id = Presence.JOINING, "first"
    assert answer(60_000) == 124
    record.boot_id = "second"
    assert answer(60_000) == 0
    node.pass_deadlines(10)
    assert answer(1_000) == 124
    set_private_attribute(node.manager.state.cib, "n2", dlm.LOCKSPACES_ATTRIBUTE, "1")
    assert answer(60_000) == 124


def test_the_boot_id_of_an_absent_node_proves_no_reboot() -> None:
    node = formed("n1", "n2")
    record, question = node.manager.state.record("n2"), protocol.DlmFenceRequest(serial=1, node_id=2, failed_ago_ms=500)
    record.presence, record.boot_id = Presence.LOST, "outdated"
    assert node.ask(question).rc == 124
    record.presence, record.boot_id = Presence.JOINING, "failed"  # It has not reported its lockspaces again yet.
    assert node.ask(question).rc == 124


def test_this_node_and_an_unknown_one_are_refused() -> None:
    node = formed("n1", "n2")
    assert [node.ask(protocol.DlmFenceRequest(serial=1, node_id=id)).rc for id in (1, 9)] == [64, 105]


def test_a_node_does_not_leave_its_lockspaces_behind() -> None:
    node = formed(with_lockspaces=True)
    stop = protocol.ShutdownRequest(serial=1, request="stop")
    assert has_message(node.ask(stop).message, "dlm.stop-refused")  # No resource would stop them.
    assert node.ask(change(1, DAEMON, section="resources")).rc == 0
    assert lockspaces.stop_refusal(node.manager._cluster, "n1") == ""
    pair = '<nvpair id="m" name="maintenance-mode" value="true"/>'
    xml = f'<crm_config><cluster_property_set id="s">{pair}</cluster_property_set></crm_config>'.encode()
    assert node.ask(change(2, xml, section="crm_config")).rc == 0
    assert node.ask(stop).rc == 107
    set_private_attribute(node.manager.state.cib, "n1", dlm.LOCKSPACES_ATTRIBUTE, None)
    assert node.ask(stop).rc == 0


def test_corosync_and_its_addresses_stay_under_lockspaces() -> None:
    text = settings_toml('engine = "corosync"\n')
    agreed, moved = (
        AgreedSettings.from_settings(Settings.parse(toml, "quorate.toml"))
        for toml in (text, text.replace("10.0.0.1", "10.0.0.7"))
    )
    changes = (msgspec.structs.replace(agreed, engine="heartbeat"), moved, msgspec.structs.replace(agreed, token_ms=9))

    def refusals(node: ManagerRig) -> list[bool]:
        return [bool(in_words(lockspaces.settings_refusal(node.manager._cluster, agreed, new))) for new in changes]

    assert refusals(formed(with_lockspaces=True)) == [True, True, False]
    node = formed()
    assert refusals(node) == [False, False, False]
    assert node.ask(change(1, DAEMON, section="resources")).rc == 0
    assert refusals(node) == [True, False, False]
    record_running(node, "dlm")
    assert refusals(node) == [True, True, False]


@pytest.mark.parametrize(
    ("unmanaged", "running", "with_lockspaces", "is_refused"),
    [
        ("dlm", ("dlm",), False, True),  # The other nodes fence a node whose daemon dies, even without lockspaces.
        ("dlm", (), False, False),
        ("data", ("dlm", "data"), True, True),  # The stop of the daemon would fail.
        ("data", ("dlm",), True, False),
        ("other", ("dlm", "data", "other"), True, False),
    ],
)
def test_a_node_does_not_leave_if_its_daemon_would_not_stop(
    unmanaged: str, running: tuple[str, ...], with_lockspaces: bool, is_refused: bool
) -> None:
    node, marks = formed(), {unmanaged: meta(unmanaged, **{"is-managed": "false"})}
    resources = (
        primitive("dlm", marks.get("dlm", ""), "ocf:quorate:controld"),
        primitive("data", parameters("data", fstype="gfs2") + marks.get("data", ""), "ocf:heartbeat:Filesystem"),
        primitive("other", marks.get("other", "")),
    )
    assert node.ask(change(1, f"<resources>{''.join(resources)}</resources>".encode(), section="resources")).rc == 0
    record_running(node, *running)
    set_private_attribute(node.manager.state.cib, "n1", dlm.LOCKSPACES_ATTRIBUTE, "1" if with_lockspaces else None)
    assert bool(lockspaces.stop_refusal(node.manager._cluster, "n1")) is is_refused


def test_a_device_is_not_believed_while_the_node_is_seen_to_run() -> None:
    node = formed("n1", "n2")
    node.form(2)
    state, request = node.manager.state, request_for("n1", "n2")
    state.record("n2").presence, state.record("n2").boot_id = Presence.DOWN, request.boot_id
    fields = {name: getattr(request, name) for name in ("id", "target", "boot_id", "action", "executor")}
    result = entries.FenceResult(**fields, device="f", confirmed=True)
    fence = state.fences[request.id] = FenceState(request=request, result=result)
    question = protocol.DlmFenceRequest(serial=1, node_id=2)
    assert node.ask(question).rc == 0  # It has lost its disks, or has already booted again.
    fence.result = msgspec.structs.replace(result, reason=STILL_RUNNING_REASON)
    assert node.ask(question).rc == 124
    node.form()  # It has read the result, and has reset itself.
    assert node.ask(question).rc == 0


class AskingDlm:
    """The DLM on n1, which asks about the member n2. `is_fencing` says whether that has led to a fencing request."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, *, target_has_lockspaces: bool) -> None:
        self._node = ManagerRig("n1", "n2", engine="corosync", two_node=True)
        self._node.form()
        state = self._node.manager.state
        state.record("n2").presence = Presence.JOINING
        set_private_attribute(state.cib, "n2", dlm.LOCKSPACES_ATTRIBUTE, "1" if target_has_lockspaces else None)
        self.is_fencing = False
        monkeypatch.setattr(Fencer, "request_fencing_for_dlm", self._note_request)

    def _note_request(self, *arguments: object) -> list[object]:
        self.is_fencing = True
        return []

    def ask(self, *, after_s: int, failed_ago_s: int) -> bool:
        self._node.now += after_s * SECOND
        assert self._node.ask(protocol.DlmFenceRequest(serial=1, node_id=2, failed_ago_ms=failed_ago_s * 1000)).rc
        return self.is_fencing


def test_a_cancelled_request_does_not_shorten_the_wait_of_the_next(monkeypatch: pytest.MonkeyPatch) -> None:
    daemon = AskingDlm(monkeypatch, target_has_lockspaces=True)
    assert not daemon.ask(after_s=0, failed_ago_s=0)
    assert not daemon.ask(after_s=3600, failed_ago_s=0)
    assert daemon.ask(after_s=3, failed_ago_s=3)


def test_a_member_without_lockspaces_gets_time_to_start_its_daemon(monkeypatch: pytest.MonkeyPatch) -> None:
    daemon = AskingDlm(monkeypatch, target_has_lockspaces=False)
    assert not daemon.ask(after_s=0, failed_ago_s=0)
    assert not daemon.ask(after_s=20, failed_ago_s=20)
    assert daemon.ask(after_s=20, failed_ago_s=40)


def test_a_request_that_the_log_has_lost_is_not_repeated_behind_the_back_of_the_dlm() -> None:
    rig = rig_with(node="n2")
    lost(rig)
    rig.hold = True
    rig.carry(rig.fencer.request_fencing_for_dlm("n3", "the DLM waits", rig.now, rig.state))
    rig.lose()
    rig.all_online()
    rig.wait(seconds=5)
    assert len(requests(rig)) == 1
