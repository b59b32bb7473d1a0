"""Tests for parsing keepalived.conf, and for the mismatches between the files of two nodes."""

from __future__ import annotations

import pytest

from quorate.detector.core.keepalived import check_configurations, primary_nodes_by_address
from quorate.model.files.keepalived import IncludeReader, KeepalivedConf, parse
from quorate.model.sentences import say
from quorate.model.words import in_words

FILE = """\
! Configuration File for keepalived
global_defs {
    router_id LVS_1     # not a virtual router id
    vrrp_version 3
}
$VIP=192.0.2.100/24
vrrp_script check { script "/usr/bin/check { brace }" }
vrrp_instance web
{
    @^n2 state MASTER
    @n2 state BACKUP
    interface eth0
    virtual_router_id 51
    priority 150
    @n2 priority 100
    advert_int 0.5
    authentication {
        auth_type PASS
        auth_pass secret1234
    }
    virtual_ipaddress { $VIP dev eth0
        2001:db8::100/64 }
    unicast_peer {
        192.0.2.2
    }
}
virtual_server 192.0.2.100 80 { lb_algo rr }
"""


def test_an_instance_is_parsed_completely() -> None:
    read = parse(FILE, "n1")
    assert read.problems == ()
    (web,) = read.instances
    assert (web.name, web.line, web.interface, web.router_id, web.state, web.priority) == (
        "web",
        8,
        "eth0",
        51,
        "MASTER",
        150,
    )
    assert web.addresses == ("192.0.2.100", "2001:db8::100") and web.peers == ("192.0.2.2",)
    assert (web.advertisement_s, web.version, web.authentication) == (0.5, 3, ("PASS", "secret12"))
    assert (parse(FILE, "n2").instances[0].state, parse(FILE, "n2").instances[0].priority) == ("BACKUP", 100)


@pytest.mark.parametrize(
    ("text", "line", "what"),
    [
        ("vrrp_instance a {\n virtual_router_id 300\n}", 2, "a number from 1 to 255"),
        ("vrrp_instance a {\n priority high\n virtual_router_id 1\n}", 2, "a number from 1 to 255"),
        ("vrrp_instance a {\n state SLAVE\n virtual_router_id 1\n}", 2, "MASTER or BACKUP"),
        ("vrrp_instance a {\n virtual_router_id 1\n virtual_ipaddress {\n  web.example\n }\n}", 4, "is not an address"),
        ("vrrp_instance a {\n interface eth0\n}", 1, "has no virtual_router_id"),
        ("vrrp_instance a {\n virtual_router_id 1\n", 1, "a { without its }"),
        ("}\n", 1, "a } without its {"),
    ],
)
def test_a_parse_error_is_reported_with_its_line(text: str, line: int, what: str) -> None:
    problems = parse(text).problems
    assert any(problem.line == line and what in in_words(problem.message) for problem in problems), problems


FILES = {
    "ids.conf": "$ID=51\n",
    "of n1": "virtual_router_id $ID\n",
    "of n2": "virtual_router_id 52\n",
    "bad": "\nvirtual_router_id 300\n",
    "circle": "priority 7\ninclude circle\n",
}


def included(pattern: str, file: str) -> list[tuple[str, str]]:
    assert file in ("top", *FILES)
    return [(pattern, FILES[pattern])] if pattern in FILES else []


def test_included_text_replaces_its_include_line() -> None:
    text = 'include ids.conf\nvrrp_instance a {\n @n1 include "of n1"\n @n2 include "of n2"\n priority 9\n}\n'
    for node, number in (("n1", 51), ("n2", 52)):
        read = parse(text, node, file="top", include=included)
        assert read.problems == () and [(a.router_id, a.priority) for a in read.instances] == [(number, 9)]


def test_a_mistake_in_an_included_file_names_that_file() -> None:
    read = parse("vrrp_instance a {\ninclude bad\n}\n", file="top", include=included)
    assert [(problem.file, problem.line) for problem in read.problems] == [("bad", 2), ("top", 1)]
    [finding, _] = check_configurations({"n1": read})
    assert in_words(finding.problem).startswith("bad of n1, line 2: virtual_router_id 300")


def test_an_include_that_cannot_be_followed_is_reported() -> None:
    def problems(text: str, include: IncludeReader | None = included) -> list[str]:
        return [
            in_words(problem.message).partition(":")[0] for problem in parse(text, file="top", include=include).problems
        ]

    assert problems("include circle") == ["circle is nested too deeply"]
    assert problems("include x.conf") == ["x.conf is missing"] and problems("include x/*.conf") == []
    assert problems("include x/*.conf", None) == ["x/*.conf is missing"], "what a command has printed"


def both(one: str, other: str) -> list[str]:
    return [finding.code for finding in check_configurations({"n1": parse(one, "n1"), "n2": parse(other, "n2")})]


def test_files_that_match_have_no_findings() -> None:
    assert both(FILE, FILE) == []


@pytest.mark.parametrize(
    ("old", "new", "code"),
    [
        ("virtual_router_id 51", "virtual_router_id 52", "router-id-mismatch"),
        ("vrrp_version 3", "vrrp_version 2", "vrrp-version-mismatch"),
        ("auth_pass secret1234", "auth_pass other", "authentication-mismatch"),
        ("advert_int 0.5", "advert_int 1", "interval-mismatch"),
        ("2001:db8::100/64", "2001:db8::101/64", "addresses-mismatch"),
        ("@^n2 state MASTER\n    @n2 state BACKUP", "state MASTER\n    @n2 priority 150", None),
    ],
)
def test_each_mismatch_has_its_own_name(old: str, new: str, code: str | None) -> None:
    other = FILE.replace(old, new)
    if code is None:
        assert both(FILE, other.replace("@n2 priority 100", "")) == ["both-master"]
    else:
        assert both(FILE, other) == [code]


def test_one_node_uses_multicast_and_the_other_unicast() -> None:
    assert both(FILE, FILE.replace("192.0.2.2\n", "\n")) == ["method-mismatch"]


def test_another_name_for_the_same_address_is_the_same_instance() -> None:
    renamed = FILE.replace("vrrp_instance web", "vrrp_instance www").replace("id 51", "id 77")
    assert both(FILE, renamed) == ["router-id-mismatch"]


def test_one_id_for_two_services_of_a_network() -> None:
    other = FILE.replace("vrrp_instance web", "vrrp_instance mail").replace(".100/", ".200/").replace("::100", "::200")
    assert both(FILE, other) == ["router-id-clash"]
    twice = FILE + other
    assert [f.code for f in check_configurations({"n1": parse(twice, "n1")})] == ["router-id-twice"]


def test_no_secret_is_shown() -> None:
    findings = check_configurations(
        {"n1": parse(FILE, "n1"), "n2": parse(FILE.replace("secret1234", "hush5678"), "n2")}
    )
    assert findings and not any(secret in str(findings) for secret in ("secret12", "hush5678"))


def test_the_expected_holder_of_an_address_has_the_highest_priority() -> None:
    configurations: dict[str, KeepalivedConf] = {"n1": parse(FILE, "n1"), "n2": parse(FILE, "n2")}
    assert primary_nodes_by_address(configurations) == {"192.0.2.100": "n1", "2001:db8::100": "n1"}
    assert primary_nodes_by_address({name: parse(FILE, "n1") for name in ("n1", "n2")})["192.0.2.100"] == ""


@pytest.mark.parametrize(
    ("state", "keeps", "primary"),
    [
        ("BACKUP", "nopreempt", ""),
        ("BACKUP", "preempt_delay 60", ""),
        ("BACKUP", "preempt_delay 0", "n1"),
        ("MASTER", "nopreempt", "n1"),
    ],
)
def test_a_node_that_does_not_preempt_need_not_hold_the_address(state: str, keeps: str, primary: str) -> None:
    first = parse(FILE.replace("state MASTER", f"state {state}\n{keeps}"), "n1")
    assert primary_nodes_by_address({"n1": first, "n2": parse(FILE, "n2")})["192.0.2.100"] == primary


def in_instance(*lines: str) -> KeepalivedConf:
    return parse("\n".join(["vrrp_instance a{", "virtual_router_id 7#seven", *lines, "}"]), "n1")


@pytest.mark.parametrize(
    ("line", "field", "value"),
    [
        ("interface eth0#the first", "interface", "eth0"),
        ("interface eth0!the first", "interface", "eth0"),
        ('interface "eth0"#', "interface", "eth0"),
        (r"interface eth\#0", "interface", "eth#0"),
        ("priority 150#high\r", "priority", 150),
        ('authentication{\nauth_type PASS\nauth_pass "a#b!c"\n}', "authentication", ("PASS", "a#b!c")),
        ("authentication{\nauth_type PASS\nauth_pass it's\n}", "authentication", ("PASS", "it's")),
        ("notify_master \"/bin/sh -c 'echo } # {'\"\npriority 3", "priority", 3),
        ('notify "/bin/x \\"#\\" y"\npriority 3', "priority", 3),
        ("virtual_ipaddress{\n192.0.2.1#VIP\n}", "addresses", ("192.0.2.1",)),
        ("state MASTER#main", "state", "MASTER"),
        ("$P=5\n$Q=$P\n$P=6\npriority $Q", "priority", 6),
        ("$BOTH=priority 9 \\\ninterface eth7 \\\n\n$BOTH\n", "interface", "eth7"),
        ("interface $_INSTANCE", "interface", "n1"),
        ("nopreempt\npreempt", "preempts", True),
    ],
)
def test_comments_quotes_and_definitions_as_keepalived_reads_them(line: str, field: str, value: object) -> None:
    read = in_instance(line)
    assert read.problems == () and read.instances[0].router_id == 7
    assert getattr(read.instances[0], field) == value


@pytest.mark.parametrize(
    ("lines", "what", "state"),
    [
        (["state master"], "in capitals", "BACKUP"),
        (["state MASTER", "state BACKUP"], "is ignored after state MASTER", "MASTER"),
        (['interface "eth0'], 'an unmatched "', "BACKUP"),
    ],
)
def test_lines_that_keepalived_reads_differently_than_intended(lines: list[str], what: str, state: str) -> None:
    read = in_instance(*lines)
    assert [what in in_words(problem.message) for problem in read.problems] == [True] and read.instances[
        0
    ].state == state


def test_a_file_from_another_editor() -> None:
    assert (
        parse("\ufeff! Configuration File for keepalived\r\n" + FILE.replace("\n", "\r\n"), "n1").instances[0].router_id
        == 51
    )
    marked = parse("\ufeffvrrp_instance a {\nvirtual_router_id 7\n}\n")
    assert marked.problems[0].message == say("vrrp.marked") and marked.instances == ()
    wide = parse(FILE.encode("utf-16").decode(errors="replace"))
    assert wide.problems[0].message == say("vrrp.no-utf8") and wide.instances == ()


def test_the_global_version_counts_for_instances_above_it() -> None:
    instance, settings = "vrrp_instance a {\nvirtual_router_id 7\n}\n", "global_defs {\nvrrp_version 3\n}\n"
    assert [parse(text).instances[0].version for text in (settings + instance, instance + settings, instance)] == [
        3,
        3,
        2,
    ]


def test_a_character_that_only_looks_like_a_space_is_named() -> None:
    read = in_instance("priority\u00a0150")
    assert [problem.message.code for problem in read.problems] == ["vrrp.unseen"] and read.instances[0].priority == 100


def test_nested_definitions_are_bounded() -> None:
    read = parse("$A=$A$A x\n$B=" + "y" * 60_000 + "\n$A\n" + "$B\n" * 100_000)
    assert read.problems[-1].message.code == "vrrp.too-long"


def test_a_file_without_an_instance_is_reported() -> None:
    assert both(FILE, "virtual_server 192.0.2.100 80 { lb_algo rr }") == ["no-instance"]


WEB = "$WEB= \\\nvrrp_instance web${ID} { \\\n virtual_router_id ${ID} \\\n virtual_ipaddress { \\\n 10.0.0.${ID}/24 \\\n } \\\n}\n"


@pytest.mark.parametrize(
    ("lines", "ids"),
    [
        ("~SEQ(ID, 51, 52) $WEB", [51, 52]),
        ("~SEQ(ID, 2) $WEB", [1, 2]),
        ("~SEQ(ID, 9, -3, 2) $WEB", [9, 6, 3]),
        ("~LST(ID, 7, 30) $WEB", [7, 30]),
        ("$LAST=3\n~SEQ(ID, 1, ${LAST}) $WEB", [1, 2, 3]),
    ],
)
def test_repeated_lines_make_the_instances_that_keepalived_makes(lines: str, ids: list[int]) -> None:
    read = parse(WEB + lines)
    assert read.problems == ()
    assert [(instance.name, instance.router_id, instance.addresses) for instance in read.instances] == [
        (f"web{n}", n, (f"10.0.0.{n}",)) for n in ids
    ]


def test_repeated_lines_inside_a_block_and_in_each_other() -> None:
    counted, listed = "~SEQ(A, 1, 2) ~SEQx(B, 0x9, 0xa) fd00::${A}:${B}", "~LST({X, Y}, {1,2}, {3,4}) 10.0.${X}.${Y}"
    read = in_instance("virtual_ipaddress {", counted, listed, "}")
    assert read.instances[0].addresses[-6:] == (
        "fd00::1:9",
        "fd00::1:a",
        "fd00::2:9",
        "fd00::2:a",
        "10.0.1.2",
        "10.0.3.4",
    )


def test_nested_repetitions_are_bounded() -> None:
    read = parse("~SEQ(A,1)" * 3_000 + " x\n" + FILE, "n1")
    assert read.problems[0].message.code == "vrrp.no-sequence" and read.instances[0].router_id == 51


def test_repeated_lines_have_an_end() -> None:
    assert parse("~SEQ(A, 999999999) ~SEQ(B, 999999999) x\n").problems[-1].message.code == "vrrp.too-long"
    for wrong in ("~SEQ(A) x", "~SEQ(A, 1, 0, 5) x", "~SEQ(A, b) x", "~LST({A, B}, 1) x"):
        assert [problem.message.code for problem in parse(wrong).problems] == ["vrrp.no-sequence"]
