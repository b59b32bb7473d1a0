"""Rare histories. See docs/dev/scheduler/state.md."""

from quorate.core.scheduler import schedule, unpack
from tests.build import NOW, clone, op, operations, primitive

from .policy_helpers import FAILED, MONITORED, STARTED, STOPPED, build, ran


def test_a_shutdown_lock_does_not_take_the_record_of_an_unreachable_copy_with_it():
    history = ran("a", STOPPED, MONITORED | FAILED, shutdown_lock=NOW - 50)
    root = build(primitive("a"), n2=history, shutdown_lock="true")
    assert schedule(root, NOW).cluster.expired_locks
    root.find("status/node_state[@uname='n2']").attrib.update({"in_ccm": "false", "crmd": "offline", "join": "down"})
    assert not schedule(root, NOW).cluster.expired_locks


def test_an_ignored_failure_does_not_end_a_pending_monitor():
    pending = MONITORED | {"rc": 193, "status": -1, "call": -1, "at": NOW - 200}
    for on_fail, instance in (("ignore", "a:1"), ("restart", "a:0")):
        resources = clone("as", primitive("a", operations(op("a", on_fail=on_fail))))
        root = build(resources, n1=ran("a", MONITORED | FAILED, STOPPED, pending), n2=ran("a", STARTED))
        assert unpack(root, NOW).resource_by_id[instance].running_on
