"""Test the witness on any sequence of reports, requests, grants and failed fencings, and its decoders on any bytes."""

from __future__ import annotations

import contextlib

import msgspec
from hypothesis import given
from hypothesis import strategies as st

from quorate.arbiter_servers.core.witness import NodeState, Partition, Witness
from quorate.arbiter_servers.witness.api import GrantRequest, PowerRequest, StateReport
from quorate.model.ids import MILLISECOND, SECOND

NODES = ("n1", "n2", "n3")
names = st.sampled_from(NODES)
groups = st.frozensets(names, min_size=1).map(lambda found: tuple(sorted(found)))
steps = st.lists(
    st.tuples(
        st.sampled_from(["report", "enter", "grant", "ended", "wait"]),
        names,
        groups,
        st.integers(0, 3),
        st.booleans(),
    ),
    max_size=40,
)


@given(steps)
def test_one_winner_and_no_cut_without_proof(story: list[tuple[str, str, tuple[str, ...], int, bool]]) -> None:
    witness = Witness(
        NODES, settle_ns=500 * MILLISECOND, stale_after_ns=3 * SECOND, doubt_ns=dict.fromkeys(NODES, SECOND)
    )
    now = SECOND
    last: dict[str, NodeState] = {}
    member_boots: set[tuple[str, str]] = set()
    grant_until, grant_partition = 0, frozenset[str]()
    for what, node, group, number, flag in story:
        now += number * 300 * MILLISECOND
        members = tuple(sorted({node, *group}))
        if what == "report":
            state = NodeState(node=node, boot_id=f"b{number}", members=members, resource_count=number, leaving=flag)
            witness.record_report(state, now)
            last[node] = state
            if len(members) > 1 or number:
                member_boots.add((node, state.boot_id))
        elif what == "enter":
            witness.enter_contest(Partition(holder=node, members=members), now)
            later = now + SECOND
            assert sum(witness.contest_result(name, later).wins is True for name in NODES) <= 1
            now = later
        elif what == "grant" and (now >= grant_until or node in grant_partition):
            grant_until, grant_partition = now + 8 * SECOND, frozenset(members)
            for cut in witness.on_granted(Partition(holder=node, members=members), grant_until, now):
                assert cut.node not in members
                assert (cut.node, cut.boot_id) in member_boots
                assert cut.boot_id == last[cut.node].boot_id and not last[cut.node].leaving
        elif what == "ended":
            witness.on_power_off_finished(node, last[node].boot_id if node in last else "", flag, now)
        for one in NODES:
            for other in NODES:
                allowed = witness.power_off_permission(one, other, now, is_startup_wait_over=True)
                if allowed.is_allowed and now < grant_until:
                    assert one in grant_partition
                assert not (allowed.is_allowed and one == other)


KEYS = st.sampled_from(["boot_id", "members", "serves", "leaving", "operation", "ttl_ms", "action", "target", "x"])
leaves = st.none() | st.booleans() | st.integers(-(2**63), 2**63) | st.text(max_size=9)
trees = st.recursive(
    leaves, lambda inner: st.lists(inner, max_size=4) | st.dictionaries(KEYS, inner, max_size=5), max_leaves=12
)


@given(st.binary(max_size=300) | trees.map(msgspec.json.encode))
def test_any_body_is_a_message_or_refused(body: bytes) -> None:
    for kind in (StateReport, GrantRequest, PowerRequest):
        with contextlib.suppress(msgspec.DecodeError, UnicodeDecodeError, OverflowError):
            message = msgspec.json.decode(body, type=kind)
            if isinstance(message, StateReport):
                assert (
                    len(message.members) <= 64
                    and message.resource_count >= 0
                    and all(len(name) <= 64 for name in message.members)
                )
