"""Tests of the parameters of `ocf:quorate:address`, and of the frames that probe and announce it."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from quorate.model.addresses.packets import AddressPacket, announcement_frame, classify_frame, probe_frame
from quorate.model.addresses.parameters import (
    AddressParameterError,
    AddressParameters,
    parse_address_parameters,
    parse_stock_parameters,
)
from quorate.model.words import LANGUAGES, can_localize

IP = "192.0.2.10"
MAC = b"\x02\0\0\0\0\1"


def test_all_parameters_are_read() -> None:
    values = {"ip": IP, "nic": "eth0:web", "iflabel": "other", "cidr_netmask": "255.255.254.0", "broadcast": "+"}
    values |= {"arp_count": "0", "arp_interval": "50", "noprefixroute": "yes", "preferred_lft": "0", "metric": "7"}
    assert parse_address_parameters(values | {"probe": "false"}) == AddressParameters(
        ip=IP,
        nic="eth0",
        label="web",
        prefix_length=23,
        broadcast="+",
        announcement_count=0,
        announcement_interval_ms=50,
        has_prefix_route=False,
        preferred_lifetime_s=0,
        metric=7,
        may_probe=False,
    )


def test_empty_values_defaults_and_parameters_without_effect_change_nothing() -> None:
    values = {"ip": "2001:DB8:0::1", "nic": "", "network_namespace": "", "preferred_lft": "forever", "nodad": "true"}
    values |= {"lvs_support": "false", "arp_count_refresh": "0", "arp_bg": "true", "run_arping": "true"}
    assert parse_address_parameters(values) == AddressParameters(ip="2001:db8::1")


@pytest.mark.parametrize(
    ("values", "code"),
    [
        ({"ip": ""}, "no-ip"),
        *(({"ip": ip}, "not-an-ip") for ip in (f"{IP}/24", "www", "fe80::1%eth0", "192.0.2.010", f" {IP}")),
        *(({"ip": ip}, "not-unicast") for ip in ("0.0.0.0", "224.0.0.18", "127.0.0.2", "255.255.255.255")),
        *(({"ip": ip}, "not-unicast") for ip in ("::", "::1", "ff02::1", f"::ffff:{IP}")),
        ({"ip": "192.0.2.255", "cidr_netmask": "24"}, "not-unicast"),
        ({"ip": "fe80::1"}, "link-local"),
        *(({"nic": nic}, "not-a-nic") for nic in ("eth 0", "../x", "x" * 16, ":1", "\udc80")),
        ({"nic": "eth0", "iflabel": "elevenchars"}, "bad-label"),
        *(
            ({"cidr_netmask": mask}, "bad-netmask")
            for mask in ("0", "33", "-1", "255.0.255.0", "0.0.0.255", "9" * 5000)
        ),
        ({"ip": "2001:db8::1", "netmask": "255.255.255.0"}, "bad-netmask"),
        ({"broadcast": "all"}, "bad-broadcast"),
        ({"ip": "2001:db8::1", "broadcast": "+"}, "bad-broadcast"),
        *(({name: "1s"}, "bad-number") for name in ("arp_count", "arp_interval", "metric", "preferred_lft")),
        ({"arp_count": "²"}, "bad-number"),
        ({"probe": "maybe"}, "bad-switch"),
        ({"lvs_support": "true"}, "no-lvs"),
        ({"lvs_ipv6_addrlabel": "true"}, "no-address-label"),
        ({"unique_clone_address": "true"}, "no-unique-clone"),
        ({"network_namespace": "blue"}, "no-namespace"),
        ({"arp_count_refresh": "1001"}, "bad-number"),
        ({"arp_refresh": "5s"}, "bad-number"),
        ({"arp_repeat_delay": "-1"}, "bad-number"),
        ({"table": "7"}, "no-route-lookup"),
    ],
)
def test_a_mistake_is_refused_with_its_reason(values: dict[str, str], code: str) -> None:
    with pytest.raises(AddressParameterError) as refusal:
        parse_address_parameters({"ip": IP} | values)
    assert refusal.value.localized_message.code == f"addressing.{code}"
    assert all(can_localize(refusal.value.localized_message, language) for language in LANGUAGES)


def test_the_parameters_of_ipaddr2_are_read_as_far_as_they_make_sense() -> None:
    values = {"ip": IP, "nic": "eth0:1", "cidr_netmask": "wide", "arp_count": "9", "lvs_support": "true"}
    assert parse_stock_parameters(values) == AddressParameters(ip=IP, nic="eth0", announcement_count=9)
    for unknowable in ({"network_namespace": "blue"}, {"unique_clone_address": "true"}, {"ip": "lrm://"}):
        assert parse_stock_parameters(values | unknowable) is None


@pytest.mark.parametrize("ip", [IP, "2001:db8::10"])
def test_own_frames_are_classified_as_what_they_are(ip: str) -> None:
    assert classify_frame(probe_frame(MAC, ip))[0] == AddressPacket(ip=ip, mac="02:00:00:00:00:01", kind="probe")
    assert [packet.kind for packet in classify_frame(probe_frame(MAC, ip)) if packet.ip == ip] == ["probe"]
    assert classify_frame(announcement_frame(MAC, ip)) == [
        AddressPacket(ip=ip, mac="02:00:00:00:00:01", kind="announcement")
    ]


def test_a_routed_advertisement_does_not_count() -> None:
    frame = announcement_frame(MAC, "2001:db8::10")
    assert classify_frame(frame[:21] + b"\xfe" + frame[22:]) == []


@given(st.sampled_from([IP, "2001:db8::10"]), st.booleans(), st.integers(0, 90), st.binary(max_size=8), st.booleans())
def test_a_damaged_frame_names_only_whole_macs(ip: str, is_probe: bool, at: int, damage: bytes, is_cut: bool) -> None:
    frame = probe_frame(MAC, ip) if is_probe else announcement_frame(MAC, ip)
    damaged = frame[:at] + damage + (b"" if is_cut else frame[at + len(damage) :])
    assert all(len(packet.mac) == 17 for packet in classify_frame(damaged))
