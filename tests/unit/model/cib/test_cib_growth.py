"""Tests that the cost of a change is linear in its size, in every dimension. Every node applies it, and does nothing
else meanwhile.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest
from lxml import etree

from quorate.model.cib import Cib, Operation, apply, apply_patchset, validate
from quorate.model.cib.document import attributes_of
from tests.counting import calls, growth

LINEAR = 5.5  # work factor for four times the size; quadratic growth would be near 16


def document(count: int) -> Cib:
    resources = "".join(
        f'<primitive id="p{n}" class="ocf" provider="pacemaker" type="Dummy"><meta_attributes id="p{n}-m">'
        f'<nvpair id="p{n}-r" name="role" value="{n}"/></meta_attributes></primitive>'
        for n in range(count)
    )
    text = (
        f'<cib epoch="1" num_updates="0" admin_epoch="0" validate-with="pacemaker-3.9"><configuration><crm_config/><nodes/>'
        f"<resources>{resources}</resources><constraints/></configuration><status/></cib>"
    )
    parsed = Cib.parse(text.encode())
    parsed.ids()
    return parsed


def a_patch(*changes: str) -> Operation:
    return Operation(kind="patch", xml=f'<diff format="2">{"".join(changes)}</diff>'.encode())


def path(number: int) -> str:
    return f"/cib/configuration/resources/primitive[@id='p{number}']"


def one_id_for_all(count: int) -> Operation:
    rules = "".join(
        f'<rsc_location id="l{n}" rsc="p0"><rule id="r{n}" score="1"><expression id="same" attribute="a" operation="defined"/></rule>'
        "</rsc_location>"
        for n in range(count)
    )
    return Operation(kind="create", section="constraints", xml=f"<constraints>{rules}</constraints>".encode())


def without_ids(count: int) -> Operation:
    named = "".join(f'<nvpair name="role" value="x{n}"/>' for n in range(count))
    return Operation(kind="delete", section="resources", xml=f"<resources>{named}</resources>".encode())


def one_section_many_times(count: int) -> Operation:
    named = "".join(f'<resources><primitive id="p{n}" description="x"/></resources>' for n in range(count))
    return Operation(kind="modify", section="configuration", xml=f"<configuration>{named}</configuration>".encode())


def alike_in_pairs(count: int) -> Operation:
    """Return a change with pairs of indistinguishable siblings in the status, which may contain anything."""
    pairs = "".join(f'<x id="{n}"/><x id="{n}"/>' for n in range(count))
    return Operation(kind="replace", section="status", xml=f"<status>{pairs}</status>".encode())


CHANGES: dict[str, Callable[[int], Operation]] = {
    "one id many times": one_id_for_all,
    "one section many times": one_section_many_times,
    "siblings alike in pairs": alike_in_pairs,
    "a deletion without ids": without_ids,
    "a deletion of all alike": lambda count: Operation(
        kind="delete-all", section="resources", xml=b'<nvpair name="role"/>'
    ),
    "paths that delete": lambda count: a_patch(
        *(f'<change operation="delete" path="{path(n)}"/>' for n in reversed(range(count)))
    ),
    "paths that move": lambda count: a_patch(
        *(f'<change operation="move" path="{path(n)}" position="{count - n - 1}"/>' for n in range(count))
    ),
}


@pytest.mark.parametrize("name", CHANGES)
def test_the_work_grows_with_the_change(name: str) -> None:
    def work(count: int) -> Callable[[], object]:
        cib, operation = document(count), CHANGES[name](count)
        return lambda: apply(cib, operation)

    assert growth(work, 150) < LINEAR


class Watched(etree.ElementBase):
    """An element that counts the calls that make libxml2 scan all siblings, or all attributes for each attribute."""

    searches = 0

    def xpath(self, *args: Any, **named: Any) -> Any:
        Watched.searches += 1
        return super().xpath(*args, **named)

    @property
    def attrib(self) -> Any:
        return _Attributes(super().attrib)


class _Attributes:
    def __init__(self, real: Any) -> None:
        self._real = real
        self.keys = real.keys

    def __len__(self) -> int:
        return len(self._real)

    def items(self) -> Any:
        assert len(self) < 100, "lxml looks up each value by its name"
        return self._real.items()


def test_a_search_through_all_siblings_is_not_done_for_each_path() -> None:
    parser = etree.XMLParser()
    parser.set_element_class_lookup(etree.ElementDefaultClassLookup(element=Watched))
    cib = Cib(etree.fromstring(document(40).serialize().replace(b"pacemaker-3.9", b"none"), parser))
    Watched.searches = 0
    changes = (
        f'<change operation="modify" path="{path(n)}"><change-list><change-attr name="description" operation="set" value="{n}"/>'
        "</change-list></change>"
        for n in range(40)
    )
    assert apply_patchset(cib, a_patch(*changes).xml or b"").rc == 0
    assert Watched.searches <= 8
    assert [primitive.get("description") for primitive in cib.configuration.iter("primitive")] == [
        str(n) for n in range(40)
    ]


def test_attributes_are_not_looked_up_one_by_one_where_there_are_thousands() -> None:
    """lxml's `items` does that, and takes more than half a minute for 100,000 attributes."""
    pairs = " ".join(f'a{n}="{n}&lt;"' for n in range(3000))
    text = f'<x xmlns:o="urn:o" o:id="1" {pairs}/>'.encode()
    parser = etree.XMLParser()
    parser.set_element_class_lookup(etree.ElementDefaultClassLookup(element=Watched))
    assert attributes_of(etree.fromstring(text, parser)) == etree.fromstring(text).attrib.items()


def test_complaints_about_one_element_are_bounded() -> None:
    cib = document(1)
    first = next(cib.configuration.iter("primitive"))
    for number in range(1000):
        first.set(f"a{number}", "1")
    assert len(validate(cib)) == 200
    assert calls(lambda: validate(cib), "_schema_error") < 300


@pytest.mark.parametrize("places", [(1, 0), (0, 0, 0), (5, 2)])
def test_an_element_that_a_patch_moves_twice_counts_as_moved(places: tuple[int, ...]) -> None:
    """Every release behaves this way, and all nodes must arrive at the same version."""
    cib = document(1)
    moves = [f'<change operation="move" path="{path(0)}" position="{place}"/>' for place in places]
    outcome = apply(cib, a_patch(*moves))
    assert (outcome.rc, outcome.changed, str(cib.version)) == (0, True, "0.2.0")
