"""Run the engine contract suite on real Corosync, plus its own cases, such as Corosync crashing or freezing alone."""

from __future__ import annotations

import signal
import subprocess
import sys
from collections.abc import Iterator

import pytest

from quorate.model.engine import group
from quorate.model.files import authkey

from . import real_corosync
from .engine_contract_cases import (  # noqa: F401 - collected here too, with this module's driver
    NODES,
    TOKEN,
    TOKEN_MS,
    are_in,
    choose_real_token_ms,
    delivered,
    lost,
    payloads,
    submit,
    test_a_dead_manager_is_no_dead_node,
    test_a_killed_node_is_lost_after_about_the_token,
    test_a_message_too_long_is_the_submitters_error,
    test_a_paused_node_returns_and_accuses_nobody,
    test_an_orderly_stop_is_seen_at_once,
    test_every_submission_has_one_fate_when_the_nodes_part,
    test_everyone_gets_the_same_messages_in_the_same_order,
    test_leaving_takes_its_place_in_the_order_and_answers_what_is_open,
    test_messages_of_all_sizes,
    test_only_managers_that_joined_get_messages,
    test_room_is_told_and_kept,
    test_the_status_tells_view_and_links,
    test_views_grow_hold_the_node_itself_and_are_the_same_everywhere,
    trio,
    views,
)
from .real_corosync import CorosyncDriver
from .real_engines import PATIENCE_SECONDS

_MISSING = real_corosync.missing()
pytestmark = pytest.mark.skipif(bool(_MISSING), reason=_MISSING or "-")


@pytest.fixture
def driver(request: pytest.FixtureRequest) -> Iterator[CorosyncDriver]:
    driver = CorosyncDriver(NODES, choose_real_token_ms(request.function))
    yield driver
    driver.close()


def test_a_killed_corosync_is_told_and_everything_begins_anew(trio: CorosyncDriver) -> None:  # noqa: F811
    submit(trio, 2, 1, b"before")
    assert trio.wait(lambda: payloads(trio, 2) == [b"before"], PATIENCE_SECONDS)
    trio.node(2).kill_corosync()
    assert trio.wait(lambda: any(isinstance(event, group.EngineDied) for event in trio.events(2)), PATIENCE_SECONDS)
    assert trio.wait(are_in(trio, (1, 3), (1, 3)), PATIENCE_SECONDS)
    submit(trio, 2, 2, b"nowhere")
    assert trio.wait(lambda: lost(trio, 2)[-1:] == [group.SubmissionLost(token=2, cause="left")], PATIENCE_SECONDS)
    trio.node(2).start_corosync()
    trio.request(2, group.JoinRequest(incarnation=777))
    assert trio.wait(are_in(trio, (1, 2, 3), (1, 2, 3)), PATIENCE_SECONDS)
    assert 2 not in views(trio, 1)[-1].transitional
    submit(trio, 2, 3, b"after")
    assert trio.wait(lambda: all(payloads(trio, node)[-1:] == [b"after"] for node in (1, 2, 3)), PATIENCE_SECONDS)


def test_all_rejoin_after_corosync_was_killed_everywhere(trio: CorosyncDriver) -> None:  # noqa: F811
    for node in (1, 2, 3):
        trio.node(node).kill_corosync()
    for node in (1, 2, 3):
        trio.node(node).start_corosync()
    for node in (1, 2, 3):
        assert trio.wait(lambda n=node: any(isinstance(e, group.EngineDied) for e in trio.events(n)), PATIENCE_SECONDS)  # type: ignore[misc]
        trio.request(node, group.JoinRequest(incarnation=300 + node))
    assert trio.wait(are_in(trio, (1, 2, 3), (1, 2, 3)), PATIENCE_SECONDS)


def test_a_frozen_corosync_alone_is_noticed_and_accuses_nobody(trio: CorosyncDriver) -> None:  # noqa: F811
    view_count = len(views(trio, 3))
    corosync = trio.node(3).corosync
    assert corosync is not None
    corosync.send_signal(signal.SIGSTOP)
    assert trio.wait(are_in(trio, (1, 2), (1, 2)), PATIENCE_SECONDS)
    for token in range(50):
        submit(trio, 1, token, b"missed by 3")
    assert trio.wait(lambda: len(delivered(trio, 2)) == 50, PATIENCE_SECONDS)
    corosync.send_signal(signal.SIGCONT)
    assert trio.wait(
        lambda: any(isinstance(e, group.Diagnosis) and e.code == "paused" for e in trio.events(3)), PATIENCE_SECONDS
    )
    assert trio.wait(are_in(trio, (1, 2, 3), (1, 2, 3)), PATIENCE_SECONDS)
    assert views(trio, 1)[-1].transitional == (1, 2), "who missed messages did not come along"
    assert all(view.nodes == (1, 2, 3) for view in views(trio, 3)[view_count:])
    submit(trio, 3, 1, b"again")
    assert trio.wait(lambda: payloads(trio, 1)[-1:] == [b"again"], PATIENCE_SECONDS)


def test_views_change_without_an_engine_that_does_not_answer(trio: CorosyncDriver) -> None:  # noqa: F811
    trio.node(3).signal(signal.SIGSTOP)
    trio.drop_manager(2)
    assert trio.wait(are_in(trio, (1, 2, 3), (1,)), PATIENCE_SECONDS)
    trio.node(3).signal(signal.SIGCONT)
    assert trio.wait(are_in(trio, (1, 2, 3), (1, 3)), PATIENCE_SECONDS)


def test_a_node_on_the_embedded_engine_names_a_peer_on_corosync(driver: CorosyncDriver) -> None:
    """Nodes on different engines cannot hear each other, and the embedded engine reports why."""
    one, two = driver.node(1), driver.node(2)
    key_file = one.directory / "authkey"
    key_file.write_text(authkey.format_key_file([authkey.AuthKey(epoch=1, secret=bytes(32))]))
    key_file.chmod(0o600)
    text = one.config.read_text().replace('engine = "corosync"', f'key_file = "{key_file}"')
    one.config.write_text(text)
    two.start()
    command = [
        "ip",
        "netns",
        "exec",
        one.namespace,
        sys.executable,
        "-m",
        "quorate.host.engine.heartbeat",
        "--config",
        str(one.config),
    ]
    with open(one.directory / "stderr", "ab") as errors:
        one.process = subprocess.Popen(command, stderr=errors)
    one.connect()
    one.send(group.JoinRequest(incarnation=1))
    assert driver.wait(lambda: "other-engine" in one.diagnoses, PATIENCE_SECONDS), one.said()
    diagnoses = [event for event in one.events if isinstance(event, group.Diagnosis) and event.code == "other-engine"]
    assert diagnoses[0].peer == 2


def test_a_running_corosync_without_encryption_is_not_used(driver: CorosyncDriver) -> None:
    """Only the running Corosync shows the problem, because its file may have been fixed after it started."""
    one = driver.node(1)
    secure_conf = one.conf.read_text()
    insecure_conf = secure_conf.replace("crypto_cipher: aes256", "crypto_cipher: none").replace(
        "crypto_hash: sha256", "crypto_hash: none"
    )
    one.conf.write_text(insecure_conf)
    one.start_corosync()
    one.start_engine()
    one.connect()
    one.send(group.JoinRequest(incarnation=1))
    assert driver.wait(lambda: "corosync-unsafe" in one.said(), PATIENCE_SECONDS), one.said()
    assert "without encryption" in one.said() and one.view is None
    one.conf.write_text(secure_conf)
    one.kill_corosync()
    one.start_corosync()
    assert driver.wait(lambda: one.view is not None, PATIENCE_SECONDS), one.said()
