"""The import reads odd files as keepalived does. The pairs were compared in the state dumps of keepalived 2.2.7."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from quorate.migration.core import MigrationError
from quorate.migration.core.keepalived.conversion import Conversion, add_conversion
from quorate.migration.core.keepalived.differences import Grade
from quorate.model.cib import Cib
from quorate.model.cib.imported import stored_losses
from tests.messages import has_message

from .keepalived_pairs import IP, conversion_of, instance, parameters_of, script

PLAIN, BACKUP = instance(100), instance(90)
TRACK = "track_script { alive }"
TRACKING = instance(100, TRACK)
GROUP = "vrrp_sync_group both {\ngroup { web }\n%s\n}\n"
# An odd text, the plain text with the same meaning, and the remark on it.
SPELLINGS = [
    (instance(100, "state SLAVE"), PLAIN, "replaced"),
    (instance(100, "state master", "nopreempt"), instance(100, "nopreempt"), "replaced"),
    (PLAIN.replace("priority 100", "state MASTER"), instance(255), ""),
    (instance(300), PLAIN, "replaced"),
    (instance(150, "priority 150;"), PLAIN, "replaced"),
    (instance(100, "\u00a0priority 150"), PLAIN, "unknown"),
    (instance(100, "nopreempt", "preempt"), PLAIN, ""),
    (instance(100, "state MASTER", "preempt_delay 9"), instance(100, "state MASTER"), "delay-ignored"),
    (instance(100, "strict_mode", "state MASTER", "nopreempt"), instance(100, "strict_mode", "nopreempt"), ""),
    (instance(100, "advert_int 5s"), PLAIN, "replaced"),
    (instance(100, "advert_int 1.5"), instance(100, "advert_int 2"), "replaced"),
    (instance(100, "unicast_peer { 192.0.2.2/24 }"), instance(100, "unicast_peer { 192.0.2.2 }"), ""),
    (instance(100, address=f"{IP}/255.255.255.0"), instance(100, address=IP), "replaced"),
    (instance(100, address=f"{IP}/24 192.0.2.101"), PLAIN, "ignored"),
    (instance(100, address=f"{IP}/24\n2001:db8::1"), PLAIN, "ignored"),
    (PLAIN.removesuffix("}\n"), PLAIN, "no-closing-brace"),
    ("}\n" + PLAIN + "}\n", PLAIN, "extra-closing-brace"),
    (PLAIN.replace(" {", "\n"), PLAIN, "no-opening-brace"),
    (instance(100, "track_scripts { alive }", "nopreempt"), PLAIN, "block-ends-section"),
    (instance(100, script("alive"), TRACK), PLAIN, "block-ends-section"),
    (
        f"virtual_server {IP} 80\nha_suspend\n}}\n{PLAIN}",
        f"virtual_server {IP} 80 {{ ha_suspend }}\n{PLAIN}",
        "no-opening-brace",
    ),
    (PLAIN + instance(50), PLAIN, "ignored"),
    (TRACKING + script("alive"), PLAIN, "undefined-check"),
    (script("alive") + instance(100, "track_script { alive too }"), PLAIN, "ignored"),
    (script("alive", command="[[ -f /down ]] && exit 1") + TRACKING, PLAIN, "no-program"),
    (script("alive", "init_fail", "rise 9") + TRACKING, script("alive", "rise 9") + TRACKING, ""),
    (script("alive", "interval 2s") + TRACKING, script("alive", "interval 2") + TRACKING, "replaced"),
    (
        script("alive", command="echo a|b") + TRACKING,
        script("alive", command="echo 'a|b'") + TRACKING,
        "shell-as-arguments",
    ),
    (script("alive", command="echo '\\x41\\.'") + TRACKING, script("alive", command="echo A.") + TRACKING, ""),
    (script("alive") + TRACKING + "global_defs { script_user nobody }", script("alive", "user nobody") + TRACKING, ""),
    (PLAIN + "global_defs { vrrp_garp_master_refresh 9 }", instance(100, "garp_master_refresh 9"), ""),
    ("global_defs {\n" + script("first") + script("alive") + "}\n" + TRACKING, PLAIN, "undefined-check"),
    ("global_defs { vrrp_min_garp }\n" + PLAIN, instance(100, "garp_master_repeat 1", "garp_master_delay 0"), ""),
    ("vrrp_sync_group both { group { web absent } }\n" + PLAIN, GROUP % "" + PLAIN, "no-member"),
    (script("alive", "weight -20") + GROUP % "" + TRACKING, GROUP % "" + PLAIN, "weight-ignored"),
    (
        script("alive", "weight -20") + GROUP % TRACK + instance(255),
        script("alive", "weight -20") + GROUP % "track_script { alive weight 0 }" + instance(255),
        "weight-dropped",
    ),
]


def cib_of(conversion: Conversion) -> Cib:
    cib = Cib.empty(cluster_name="pair")
    add_conversion(cib, conversion)
    return cib


def grades_of(conversion: Conversion, code: str) -> set[Grade]:
    return {item.grade for item in conversion.differences if has_message(str(item), f"conversion.{code}")}


@pytest.mark.parametrize(("odd", "plain", "code"), SPELLINGS, ids=map(str, range(len(SPELLINGS))))
def test_an_odd_spelling_means_what_it_means_to_keepalived(odd: str, plain: str, code: str) -> None:
    actual, expected = conversion_of(odd, BACKUP), conversion_of(plain, BACKUP)
    assert (cib_of(actual).serialize(), actual.token_ms) == (cib_of(expected).serialize(), expected.token_ms)
    assert grades_of(actual, code) if code else len(actual.differences) == len(expected.differences)


@pytest.mark.parametrize(
    ("lines", "priority", "token_ms", "is_listed"),
    [
        ("", 90, 3000, False),
        ("", 250, 2823, False),  # The skew is too short for the takeover.
        ("advert_int 5", 90, 15_000, False),
        ("advert_int 2\ndown_timer_adverts 5", 90, 10_000, False),
        ("advert_int 0.5", 90, 3000, False),  # VRRP 2 has whole seconds.
        ("advert_int 0.5\nversion 3", 90, 1500, False),
        ("advert_int 0.1\nversion 3", 90, 1000, True),
        ("advert_int 20", 90, 30_000, True),
    ],
)
def test_the_token_timeout_follows_advert_int(lines: str, priority: int, token_ms: int, is_listed: bool) -> None:
    conversion = conversion_of(instance(254, lines), instance(priority, lines))
    assert (conversion.token_ms, bool(grades_of(conversion, "other-silence"))) == (token_ms, is_listed)


@pytest.mark.parametrize(
    ("options", "interval", "timeout"),
    [
        ("interval 2.5", "2500ms", "2.5"),
        ("interval .5", "500ms", "1"),
        ("interval 0.001\ntimeout 0.25", "100ms", "0.25"),
    ],
)
def test_a_script_keeps_fractions_of_seconds(options: str, interval: str, timeout: str) -> None:
    """Unlike 2.2.7, the keepalived of 2026 obeys them."""
    conversion = conversion_of(script("alive", options) + TRACKING, BACKUP)
    (check,) = cib_of(conversion).root.xpath("//primitive[@type='check']")
    assert check.xpath(".//op[@name='monitor']/@interval") == [interval]
    assert check.xpath(".//nvpair[@name='timeout']/@value") == [timeout] and grades_of(conversion, "fraction")


def test_the_slowest_instance_decides_and_the_others_are_listed() -> None:
    slow = instance(100, "advert_int 4", name="slow", address="192.0.2.101")
    conversion = conversion_of(PLAIN + slow, BACKUP + slow)
    assert conversion.token_ms == 12_000 and [item.place for item in conversion.differences] == ["web"]


@pytest.mark.parametrize(
    ("options", "counts"),
    [
        ("interval 2", ("1", "1")),
        ("weight -20\ninterval 2", ("2", "2")),
        ("weight -20\ninterval 3", ("1", "1")),
        ("weight -20\ninterval 2\nfall 3\nrise 2", ("3", "2")),
    ],
)
def test_a_brief_drop_of_the_priority_is_passed_over(options: str, counts: tuple[str, str]) -> None:
    conversion = conversion_of(*(script("alive", options) + instance(rank, TRACK) for rank in (100, 90)))
    parameters = parameters_of(cib_of(conversion), "check-alive", "n1")
    assert (parameters["fall"], parameters["rise"]) == counts


@pytest.mark.parametrize(
    ("options", "line", "counts"),
    [
        ("", "", ("1", "4")),
        ("rise 2", "advert_int 2", ("1", "8")),
        ("weight 0 reverse", "", ("4", "1")),
        ("interval 5", "", ("1", "1")),
        ("fall 2", "", ("2", "1")),
        ("", "nopreempt", ("1", "1")),
    ],
)
def test_a_recovery_shorter_than_an_election_does_not_preempt(options: str, line: str, counts: tuple[str, str]) -> None:
    conversion = conversion_of(
        *(script("alive", options) + instance(rank, TRACK, line, "notify /bin/true", address="") for rank in (100, 90))
    )
    parameters = parameters_of(cib_of(conversion), "check-alive", "n1")
    assert (parameters["fall"], parameters["rise"]) == counts


@pytest.mark.parametrize(("address", "recovery"), [("", "3"), (IP, None)])
def test_a_tracked_link_waits_for_an_election_itself_only_without_an_address(
    address: str, recovery: str | None
) -> None:
    conversion = conversion_of(
        *(instance(rank, "track_interface { eth1 }", "notify /bin/true", address=address) for rank in (100, 90))
    )
    parameters = parameters_of(cib_of(conversion), "link-eth1", "n1")
    assert (parameters["patience"], parameters.get("recovery")) == ("0", recovery)


def test_instances_without_an_address_are_matched_by_their_router_id() -> None:
    texts = [instance(rank, "notify /bin/true", name=name, address="") for rank, name in ((100, "one"), (90, "two"))]
    members = cib_of(conversion_of(*texts)).configuration.iterfind("resources/group/primitive")
    assert [member.get("id") for member in members] == ["notify-one"]
    assert grades_of(conversion_of(*texts), "no-probe") == {Grade.BEHAVIOUR}


def test_announcements_are_inherited_and_overridden() -> None:
    defaults = "global_defs {\nvrrp_garp_master_delay 9\nvrrp_garp_master_refresh_repeat 2\n}\n"
    own = instance(100, "garp_master_delay 1", "garp_master_refresh 60")
    cib = cib_of(conversion_of(defaults + own, defaults + BACKUP))
    names = ("arp_repeat_delay", "arp_refresh", "arp_count_refresh")
    values = [[parameters_of(cib, f"ip-{IP}", node).get(name) for name in names] for node in ("n1", "n2")]
    assert values == [["1", "60", "2"], ["9", None, None]]


@pytest.mark.parametrize(("count", "keyword"), [(2, "sync_group_tracking_weight"), (1, "global_tracking")])
def test_a_weight_moves_a_sync_group_only_if_all_instances_have_it(count: int, keyword: str) -> None:
    group = script("alive", "weight -20") + f"vrrp_sync_group both {{\ngroup {{ web inner }}\n{keyword}\n}}\n"
    text = group + TRACKING + instance(100, TRACK * (count - 1), name="inner", address="192.0.2.101")
    conversion = conversion_of(text, text)
    assert conversion.services[0].preempts == (count == 2) != bool(grades_of(conversion, "weight-partial"))


@pytest.mark.parametrize(
    ("text", "code"),
    [
        (instance(100, "track_bfd { gateway }"), "bfd"),
        ("global_defs { vrrp_notify_fifo /run/states }\n" + PLAIN, "fifo"),
        ("static_ipaddress { 192.0.2.7 dev eth0 }\n" + PLAIN, "boot-setup"),
        ("track_file rank { file /run/rank }\n" + instance(100, "track_file { rank }"), "file-weight"),
        ("vrrp_track_process app { process java -jar }\n" + instance(100, "track_process { app }"), "process-left-out"),
    ],
)
def test_a_lost_failover_is_graded_and_stored_once(text: str, code: str) -> None:
    conversion = conversion_of(text, text)
    assert grades_of(conversion, code) == {Grade.LOSES_FAILOVER}
    (loss,) = stored_losses(cib_of(conversion).root)
    assert loss.group == "web" and has_message(loss.text, f"conversion.{code}")


@pytest.mark.parametrize(("content", "code"), [(None, 0), ("", 0), ("0\n1", 0), ("up", 0), ("1\n", 1), (" -07", 1)])
def test_a_tracked_file_fails_unless_it_holds_zero(tmp_path: Path, content: str | None, code: int) -> None:
    if content is not None:
        (tmp_path / "state").write_text(content)
    text = f"track_file state {{ file {tmp_path}/state }}\n" + instance(100, "track_file { state weight 0 }")
    command = conversion_of(text, text).services[0].roles["n1"].tracks[0].check.command
    assert command is not None and subprocess.run(command.words, check=False).returncode == code


@pytest.mark.parametrize(
    ("text", "code"),
    [
        ("$A=" + "$A" * 400 + "\n" + "$A\n" * 100_000, "vrrp.too-long"),
        ("{" * 900_000, "vrrp.too-long"),
        ("~SEQ(n, 2000) word$n\n", "conversion.many-remarks"),
        ("virtual_server {\n" * 2000, "vrrp.too-deep"),
        (instance(100, "track_interface {\n~SEQ(n, 9000) eth$n\n}"), "conversion.many-objects"),
        ('a"\n' * 100 + "include absent\n" + PLAIN, "vrrp.not-here"),
        ("~SEQ(n, N, N) a".replace("N", "0x" + "f" * 9000), "vrrp.no-sequence"),
    ],
    ids=["variables", "braces", "remarks", "depth", "objects", "many problems", "number"],
)
def test_oversized_input_is_refused(text: str, code: str) -> None:
    with pytest.raises(MigrationError) as refusal:
        conversion_of(text, BACKUP)
    assert has_message(str(refusal.value), code)


def test_an_indentation_with_no_break_spaces_is_named_as_the_cause() -> None:
    with pytest.raises(MigrationError, match=r":2: this line contains no-break space \(U\+00A0\)"):
        conversion_of(PLAIN.replace("\n", "\n\u00a0\u00a0"), BACKUP)
