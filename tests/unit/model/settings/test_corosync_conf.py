"""Tests that a generated corosync.conf passes our check and Corosync's, and that each fault is reported with its
remedy.
"""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

from quorate.model.sentences import say, with_remedy
from quorate.model.settings import Settings
from quorate.model.settings import corosync as corosync_conf
from quorate.model.words import LocalizedError, in_words
from tests.messages import has_message

from .corosync_conf_helpers import TOML, parsed


def found(text: str, severity: str = "error", token_ms: int = 1000) -> list[str]:
    return [
        str(problem)
        for problem in corosync_conf.check_conf(text, parsed(token_ms), "c.conf")
        if problem.severity == severity
    ]


def codes(text: str) -> list[str]:
    return [problem.description.code for problem in corosync_conf.check_conf(text, parsed(), "c.conf")]


@pytest.mark.parametrize("token_ms", [200, 1000, 30_000])
def test_the_generated_file_is_sound(token_ms: int) -> None:
    text = corosync_conf.format_conf(parsed(token_ms))
    assert [problem.description.code for problem in corosync_conf.check_conf(text, parsed(token_ms))] == (
        ["conf.switched-off"] if token_ms < 1000 else []
    )
    assert (
        corosync_conf.check_conf(corosync_conf.format_conf(parsed(token_ms, links=1)), parsed(token_ms, links=1)) == []
    )
    token, consensus = corosync_conf.effective_timeouts(corosync_conf.parse_conf(text, ""))
    assert token + consensus == token_ms and consensus * 10 >= token * 12


@pytest.mark.parametrize("links", [1, 2])
@pytest.mark.parametrize("token_ms", [200, 250, 278, 500, 800, 1000, 3000, 30_000])
def test_times_are_possible_for_libknet_and_corosync(token_ms: int, links: int) -> None:
    """libknet pings its links every 200 ms whatever is configured, and from 1.27 on accepts no shorter timeout.
    Corosync retransmits a token after 30 ms at the earliest (totemconfig.c, MINIMUM_TIMEOUT).
    """
    totem = corosync_conf.parse_conf(corosync_conf.format_conf(parsed(token_ms, links)), "").merged_section("totem")
    for interface in totem.subsections("interface"):
        interval, timeout = (int(interface.values[key]) for key in ("knet_ping_interval", "knet_ping_timeout"))
        lost = (timeout - 1) // 200  # consecutive replies that may be missing
        assert interval == 200 and lost >= (3 if links > 1 else 9)
        assert links == 1 or token_ms < 1000 or timeout + 200 < token_ms, "another link takes over in time"
    retransmits = int(totem.values.get("token_retransmits_before_loss_const", 4))
    assert int(int(totem.values["token"]) / (retransmits + 0.2)) >= 30
    assert totem.values["link_mode"] == "active"


@pytest.mark.parametrize("token_ms", [200, 1000])
def test_corosync_accepts_the_written_file(tmp_path: Path, token_ms: int) -> None:
    program = shutil.which("corosync", path="/usr/sbin:/usr/bin")
    if program is None:
        pytest.skip("Corosync is not installed")
    key, conf = tmp_path / "authkey", tmp_path / "corosync.conf"
    key.write_bytes(bytes(corosync_conf.KEY_BYTES))
    text = corosync_conf.format_conf(parsed(token_ms), key_file=str(key))
    # Corosync looks for its own address.
    conf.write_text(text.replace("10.0.0.", "127.0.0.").replace("10.1.0.", "127.0.1."))
    done = subprocess.run([program, "-t", "-c", str(conf)], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize(
    ("before", "after", "code"),
    [
        ("crypto_cipher: aes256", "crypto_cipher: none", "no-encryption"),
        ("    crypto_cipher: aes256\n", "", "no-encryption"),
        ("crypto_hash: sha256", "crypto_hash: none", "no-authentication"),
        ("transport: knet", "transport: udpu", "other-transport"),
        ("cluster_name: shop", "cluster_name: other", "other-cluster"),
        ("token: 454", "token: 300", "token-short"),
        ("token: 454", "token: soon", "no-times"),
        ("name: b", "name: x", "node-missing"),
        ("name: b", "name: x", "unknown-node"),
        ("name: b", "of: x", "nameless-node"),
        ("nodeid: 3", "nodeid: 4", "other-id"),
        ("ring1_addr: 10.1.0.2", "ring1_addr: 10.1.0.9", "other-address"),
        ("ring1_addr: 10.1.0.2", "", "address-missing"),
        ("mcastport: 5407", "mcastport: 5409", "other-port"),
        ("provider: corosync_votequorum", "expected_votes: 3", "no-provider"),
        ("quorum {", "quorum", "no-entry"),
    ],
)
def test_faults_are_named(before: str, after: str, code: str) -> None:
    text = corosync_conf.format_conf(parsed())
    assert before in text
    assert f"conf.{code}" in codes(text.replace(before, after, 1))


def test_times_that_corosync_cannot_keep_are_named() -> None:
    text = corosync_conf.format_conf(parsed())
    shaky = text.replace("_timeout: 700", "_timeout: 250", 1).replace("_interval: 200", "_interval: 50", 1)
    assert found(shaky) == [] and found(shaky, "warning") == [
        "c.conf: totem.interface 0: one lost packet is enough to take link net0 down: Corosync waits 250 ms for an answer, and pings every "
        "200 ms; write knet_ping_interval: 200, knet_ping_timeout: 700 and knet_pong_count: 2 on all nodes, then run `corosync-cfgtool -R`"
    ]
    assert found(corosync_conf.format_conf(parsed(500)), "warning", 500) == [
        "c.conf: totem.token: if the interface of a link is set down, a healthy node can be lost although another link works: Corosync "
        "needs up to 1000 ms to use the other one alone, and a peer is lost after 500 ms; set token_ms to 1000 or more (`quorate set "
        "token_ms=1000`)"
    ]
    late = text.replace("knet_ping_timeout: 700", "knet_ping_timeout: 900").replace("    link_mode: active\n", "")
    assert codes(late) == ["conf.takeover-late"]
    refused = corosync_conf.format_conf(parsed(200, links=1)).replace(
        "    token_retransmits_before_loss_const: 2\n", ""
    )
    assert [str(problem) for problem in corosync_conf.check_conf(refused, parsed(200, links=1), "c.conf")] == [
        "c.conf: totem.token: Corosync does not start with a token of 90 ms: it would retransmit it after 21 ms, "
        "and requires 30 ms or more; "
        "write token_retransmits_before_loss_const: 2"
    ]


def test_a_fault_is_reported_with_its_place_and_remedy() -> None:
    text = corosync_conf.format_conf(parsed())
    short = (
        "c.conf: totem.token: is shorter than the manager can tolerate: a peer is lost after 846 ms (token 300 and consensus 546), and "
        "quorate.toml says token_ms = 1000; write token: 454, token_coefficient: 0, consensus: 546, or change token_ms in quorate.toml on "
        "all nodes"
    )
    assert found(text.replace("token: 454", "token: 300")) == [short]
    assert found("a {") == ["c.conf, line 1: section a is not closed; add a brace"]
    [problem] = corosync_conf.check_conf("a {", parsed(), "c.conf")
    assert in_words(problem.localized_message, "chinese") == "c.conf，第 1 行：段 a 没有结束；请添加右花括号"


def test_corosyncs_own_defaults_are_slow_not_wrong() -> None:
    text = corosync_conf.format_conf(parsed())
    for line in ("    token: 454\n", "    token_coefficient: 0\n", "    consensus: 546\n"):
        text = text.replace(line, "")
    assert found(text) == []
    assert has_message(found(text, "warning")[0], "conf.token-long", together_ms="8030")
    for key in ("knet_ping_interval: 200", "knet_ping_timeout: 700", "knet_pong_count: 2"):
        text = text.replace(f"        {key}\n", "")
    assert codes(text) == ["conf.token-long", "conf.link-shaky", "conf.link-shaky"], (
        "asked every 1000 ms, and given up after 1825"
    )


def test_settings_that_corosync_does_not_support_are_refused() -> None:
    cable = TOML + '[[links]]\nname = "ser0"\nkind = "serial"\ndevices = {{ a = "/dev/ttyS0", b = "/dev/ttyS0" }}\n'
    with pytest.raises(LocalizedError) as refused:
        corosync_conf.format_conf(Settings.parse(cable.format(token_ms=1000), "quorate.toml"))
    assert refused.value.localized_message == say("conf.no-serial", links=("ser0",))


@pytest.mark.parametrize("text", ["a {", "}", "{", "word", ": x", "a {\n" * 20])
def test_garbage_is_one_clear_fault(text: str) -> None:
    with pytest.raises(corosync_conf.ConfError, match="c.conf, line "):
        corosync_conf.parse_conf(text, "c.conf")


def test_the_key_is_private_and_long_enough() -> None:
    assert corosync_conf.key_file_problem(256, 0o400, 0) == ""
    assert corosync_conf.key_file_problem(256, 0o644, 0) == with_remedy(
        say("conf.key-open", mode="0644"), say("conf.close-key")
    )
    assert corosync_conf.key_file_problem(256, 0o400, 1000) == with_remedy(
        say("conf.key-of-other", owner=1000), say("conf.own-key")
    )
    short = say("conf.key-length", size=20, least=128, most=4096)
    assert corosync_conf.key_file_problem(20, 0o400, 0) == with_remedy(short, say("conf.make-key"))


def test_a_byte_order_mark_before_the_first_line() -> None:
    """Corosync silently reads a byte order mark as part of the first word, and would run without its `totem`
    section.
    """
    text = corosync_conf.format_conf(parsed())
    assert found("\ufeff" + text.replace("\n", "\r\n")) == [], "a comment comes first"
    assert codes("\ufeff" + text.partition("\n")[2]) == ["conf.marked"]
    assert codes(text.replace("version: 2", "version:\u00a02")) == ["conf.unseen"]
    assert codes(text.encode("utf-16").decode(errors="replace")) == ["conf.no-utf8"]
