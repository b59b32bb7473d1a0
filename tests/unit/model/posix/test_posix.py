"""Tests for `model/posix`: what a pattern matches, what its groups hold, what is refused, and that no pattern takes
long.
"""

from __future__ import annotations

import re
import time

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from quorate.model.posix import PatternError, compile_pattern
from quorate.model.posix.program import STATES_MAX
from tests.messages import pattern_of


@pytest.mark.parametrize(
    ("pattern", "found", "missed"),
    [
        ("web", ["web", "my-web-1"], ["WEB", "we"]),
        ("^web$", ["web"], ["web1", "aweb"]),
        ("^(vm|db)-[0-9]+$", ["vm-1", "db-22"], ["vm-", "vm-1x"]),
        ("a{2,3}$", ["aa", "xaaaa"], ["a"]),
        ("^a{,2}$", ["", "aa"], ["aaa"]),
        ("^a{2}$", ["aa"], ["a", "aaa"]),
        ("a{x}", ["a{x}"], ["ax"]),
        ("^[[:alpha:]]+[^[:digit:]]$", ["abc"], ["ab1", "1a"]),
        ("^[]a-]+$", ["]a-"], ["b"]),
        ("^[^]]$", ["a"], ["]"]),
        ("^[[.-.][=a=]]+$", ["-a"], ["b"]),
        (r"^\w+\.\d$", ["a_1.5"], ["a-1.5", "ab5"]),
        (r"^[\w.]+$", ["a.b_1"], ["a-b"]),
        (r"\<web\>", ["a-web-b", "web"], ["aweb", "web_1"]),
        (r"\bweb\B", ["webs"], ["web", "aweb1"]),
        ("a|", ["", "b"], []),
        ("(a*)*b", ["aab", "b"], ["aa"]),
        ("a**b", ["aab"], ["a"]),
        ("^.$", ["ä", "."], ["", "ab"]),
    ],
)
def test_a_pattern_finds_the_names_that_match(pattern: str, found: list[str], missed: list[str]) -> None:
    assert [name for name in found + missed if compile_pattern(pattern).search(name)] == found


def test_case_and_the_beginning() -> None:
    assert compile_pattern("^N[a-c]$", any_case=True).search("nB") and not compile_pattern("^N[a-c]$").search("nB")
    assert not compile_pattern("[^a]", any_case=True).search("aA")
    assert compile_pattern("b|c", at_start=True).search("bx") and not compile_pattern("b|c", at_start=True).search("xc")


@pytest.mark.parametrize(
    ("pattern", "name", "held"),
    [
        ("^(vm|db)-([a-z]+)-(.*)$", "vm-web-12", ["vm-web-12", "vm", "web", "12", ""]),
        (
            "(a|ab)(c|bcd)(d*)",
            "xabcd",
            ["abcd", "ab", "c", "d"],
        ),  # POSIX: the parts are as long as they can be, from the left
        ("x*(x*)", "xx", ["xx", ""]),
        ("b|abc|(a)", "abcb", ["abc", ""]),
        ("(a)?(b)?c", "bc", ["bc", "", "b"]),
        ("(([a-z])+)-", "abc-", ["abc-", "abc", "c"]),
    ],
)
def test_groups_hold_the_parts_that_they_matched(pattern: str, name: str, held: list[str]) -> None:
    match = compile_pattern(pattern).search(name)
    assert match is not None and [match[number] for number in range(len(held))] == held


def test_references_are_replaced() -> None:
    match = compile_pattern("^vm-(.*)-(.*)$").search("vm-a-b")
    assert match is not None and match.expand("%1.%2-%3 100% %0") == "a.b- 100% vm-a-b"


@pytest.mark.parametrize(
    ("pattern", "text"),
    [
        ("(a", "character 1: this ( is not closed"),
        ("a)", "character 2: this )"),
        ("a|*b", "character 3: there is nothing to repeat"),
        ("^*", "nothing to repeat"),
        ("a{3,1}", "{3,1} ends before it begins"),
        ("[a", "character 1: this [ is not closed"),
        ("[b-a]", "the range b-a ends before it begins"),
        ("[[:letter:]]", "[:letter:] is not a character class; the classes are alnum, "),
        ("[[:alpha]", "this has no closing :]"),
        ("a\\", "nothing after the last backslash"),
        (r"(a)\1", "is not supported"),
        ("(?=a)b", "Perl"),
        ("(" * 60 + ")" * 60, "parentheses"),
        ("a" + "*" * 60, "repetitions"),
        ("a" * (STATES_MAX + 1), "too large"),
        ("(((){999}){999}){999}", "too large"),
        ("((a{255}){255}){255}", "too large"),
    ],
)
def test_a_bad_pattern_is_refused_with_its_reason(pattern: str, text: str) -> None:
    with pytest.raises(PatternError) as caught:
        compile_pattern(pattern)
    assert text in str(caught.value)


@pytest.mark.parametrize(
    "pattern", ["(a+)+$", "^(a|a)*$", "^(a*)*$", "(a?){200}a{200}$", "(.*)(.*)(.*)(.*)(.*)(.*)$x", "(a|b)*a(a|b){300}$"]
)
def test_no_pattern_takes_long(pattern: str) -> None:
    name = "a" * 150 + "-"
    began = time.process_time()
    assert compile_pattern(pattern).search(name) is None
    assert time.process_time() - began < 5


atoms = st.sampled_from(["a", "b", "-", ".", "[ab]", "[^a]", "[a-b-]"])
trees = st.recursive(
    atoms,
    lambda inner: st.one_of(
        st.lists(inner, min_size=1, max_size=3).map("".join),
        st.lists(inner, min_size=2, max_size=3).map(lambda parts: f"({'|'.join(parts)})"),
        st.tuples(inner, st.sampled_from(["*", "+", "?", "{2}", "{1,2}", "{0,1}", "{1,}"])).map(
            lambda pair: f"({pair[0]}){pair[1]}"
        ),
    ),
    max_leaves=8,
)
names = st.text("ab-", max_size=8)


@settings(max_examples=200, deadline=None)
@given(st.sampled_from(["", "^"]), trees, st.sampled_from(["", "$"]), names)
def test_a_pattern_matches_what_re_matches(begin: str, tree: str, end: str, name: str) -> None:
    pattern = begin + tree + end
    assert (compile_pattern(pattern).search(name) is None) == (re.search(pattern, name) is None)


@settings(max_examples=100, deadline=None)
@given(trees, names)
def test_the_leftmost_longest_match_wins(tree: str, name: str) -> None:
    spans = [(i, j) for i in range(len(name) + 1) for j in range(len(name), i - 1, -1) if re.fullmatch(tree, name[i:j])]
    match = compile_pattern(tree).search(name)
    assert (None if match is None else match[0]) == (name[slice(*spans[0])] if spans else None)


parts = st.sampled_from(["a*", "[ab]+", "b?a", "(?:ab)*", "(?:a|b){1,3}", ".?"])


@settings(max_examples=100, deadline=None)
@given(st.lists(parts, min_size=1, max_size=4), st.lists(st.text("ab", max_size=4), min_size=1, max_size=4))
def test_groups_hold_what_they_do_in_re(groups: list[str], texts: list[str]) -> None:
    pattern, name = f"^{'-'.join(f'({group})' for group in groups)}$", "-".join(texts)
    ours, theirs = compile_pattern(pattern).search(name), re.search(pattern, name)
    assert (ours is None) == (theirs is None)
    if ours is not None and theirs is not None:
        assert [ours[number] for number in range(len(groups) + 1)] == [
            theirs[number] for number in range(len(groups) + 1)
        ]


def test_a_very_long_pattern_is_refused_before_it_is_parsed() -> None:
    with pytest.raises(PatternError, match=pattern_of("patterns.too-long", most="32768")):
        compile_pattern("(" + "a" * 500_000)
