"""Tests for untrusted checkpoints: nothing in one can run code, name a function or modify a class."""

from __future__ import annotations

import os
import pickle
from collections import OrderedDict, deque
from typing import Any

import msgspec
import pytest

from quorate.core import events as ev
from quorate.core.manager import Manager, ManagerConfiguration
from quorate.core.manager.effective_token import EffectiveTokenTimeout
from quorate.core.manager.restart_facts import RestartFacts
from quorate.core.quorum.conditions import Presence
from quorate.core.recording import checkpoint
from quorate.core.recording.reading import CheckpointError, PickleReader
from quorate.core.recording.restoring import restore_manager
from quorate.core.recording.tags import StructFields
from quorate.model.entries import FenceResult, Position
from quorate.model.options.reading import DEFAULT_CLUSTER_OPTIONS, ClusterOptions
from quorate.model.sentences import say
from quorate.model.words import in_words

NODES = (("n1", 1, 1), ("n2", 2, 1))
STARTED = ev.ManagerStarted(
    boot_id="b", incarnation=1, stored=ev.StoredState(promised_epoch=0, position=Position(0, 0), cib=None), wall_time=5
)


def manager() -> Manager:
    return Manager(ManagerConfiguration(cluster="c", node="n1", nodes=NODES))


class Call:
    """An object that pickles as a function call."""

    def __init__(self, function: Any, *arguments: Any) -> None:
        self.how = function, arguments

    def __reduce__(self) -> tuple[Any, ...]:
        return self.how


def read(value: object) -> object:
    return PickleReader(pickle.dumps(value, 5), {}).read()


def test_a_manager_is_restored_with_its_configuration_and_its_wiring():
    first = manager()
    again = restore_manager(checkpoint.take_checkpoint(first))
    assert again.configuration == first.configuration
    assert again.state.cib.serialize() == first.state.cib.serialize()
    assert again.state.cib.configuration_changes == first.state.cib.configuration_changes
    assert again.executor._stop_all._stop_timeout_ms.__self__ is again  # type: ignore[attr-defined]


def test_a_started_manager_is_restored_with_its_wiring():
    """Once it has started, its log also holds a callback to it."""
    first = manager()
    first.handle(STARTED, 1)
    again = restore_manager(checkpoint.take_checkpoint(first))
    assert again._cluster.log.active_resources.__self__ is again  # type: ignore[attr-defined]


@pytest.mark.parametrize("name", sorted(set(vars(manager())) - {"_cluster"}))
def test_attributes_that_an_earlier_release_did_not_have_are_added(name: str):
    """Any attribute may be missing, with everything that it refers to. A new part is wired to the restored ones."""
    first = manager()
    delattr(first, name)
    again = restore_manager(checkpoint.take_checkpoint(first))
    again.handle(STARTED, 1)
    part = getattr(again, name)
    assert getattr(part, "_cluster", again._cluster) is again._cluster


def test_an_entry_that_omits_a_field_is_restored():
    message = say("reasons.late-why", why="no route to host")
    failed = FenceResult(
        id="f",
        target="n2",
        boot_id="b",
        action="off",
        executor="n1",
        device="d",
        confirmed=False,
        reason=in_words(message),
        localized_reason=message,
    )
    assert read((failed, failed.took_ms)) == (failed, msgspec.UNSET)


def test_plain_values_are_restored():
    values = [
        1,
        -5,
        2**80,
        1.5,
        "ä",
        b"x",
        None,
        True,
        (1,),
        (1, 2, 3, 4),
        {"a": {1, 2}},
        frozenset({3}),
        deque([1], 5),
        OrderedDict(a=1),
    ]
    assert read(values) == values
    assert read(Position(3, 4)) == Position(3, 4)


@pytest.mark.parametrize(
    "value",
    [
        Call(os.system, "true"),
        Call(eval, "1"),
        Call(getattr, EffectiveTokenTimeout(1), "pass_time"),
        Call(open, "/dev/null"),
        Call(type, "x", (), {}),
        Call(__import__, "os"),
        Call(RestartFacts.load, 1),
        os.path.join,
        EffectiveTokenTimeout(1).advance_time,
        ValueError("x"),
        msgspec.msgpack.Encoder,
        Call(Presence, "Made", "up"),
    ],
)
def test_no_function_can_be_named_or_called(value: object):
    with pytest.raises(CheckpointError):
        read(value)


def test_no_class_is_changed():
    """A pickle may set the state of any object, including a class."""
    before = EffectiveTokenTimeout.advance_time
    named = pickle.dumps(EffectiveTokenTimeout, 5)[2:-1].partition(b"\x8c")[2]
    attack = b"\x80\x05\x8c" + named + b"N}\x8c\x0cadvance_timeK\x01s\x86b."
    # The standard unpickler falls for it.
    assert pickle.loads(attack) is EffectiveTokenTimeout and EffectiveTokenTimeout.advance_time == 1
    EffectiveTokenTimeout.advance_time = before  # type: ignore[method-assign]
    with pytest.raises(CheckpointError):
        PickleReader(attack, {}).read()
    assert EffectiveTokenTimeout.advance_time is before


@pytest.mark.parametrize("length", [0, 1, 50, 2_000, -1])
def test_a_truncated_checkpoint_is_refused(length: int):
    with pytest.raises(CheckpointError):
        restore_manager(checkpoint.take_checkpoint(manager())[:length])


def test_a_checkpoint_that_is_not_a_manager_is_refused():
    with pytest.raises(CheckpointError) as refused:
        restore_manager(msgspec.msgpack.encode((pickle.dumps([1], 5), ())))
    assert refused.value.localized_message == say("recordings.no-manager", kind="list")


def test_a_method_needs_its_owner():
    with pytest.raises(CheckpointError) as refused:
        restore_manager(
            msgspec.msgpack.encode((pickle.dumps(Call(checkpoint.BoundMethod, "Manager._serves", 3), 5), ()))
        )
    assert refused.value.localized_message == say("recordings.method", name="Manager._serves")


def test_options_that_a_recording_lacks_have_their_defaults() -> None:
    data = pickle.dumps(Call(StructFields, ClusterOptions, {"batch_limit": 7}))
    assert PickleReader(data, {}).read() == msgspec.structs.replace(DEFAULT_CLUSTER_OPTIONS, batch_limit=7)
