"""Test that a narrowed CIB locates each resource of the recorded clusters where the whole CIB does."""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.core.scheduler import unpack
from tests.conformance.shared import recorded
from tests.unit.tools.nearby_helpers import NOW, places


def test_a_narrowed_cib_gives_the_same_locations_in_recorded_clusters() -> None:
    vectors = recorded("status_vectors.json")
    if vectors is None:
        pytest.skip("43 recorded configurations are not here")
    checked_count = 0
    for path in sorted((vectors.parent / "status_cibs").glob("*.xml")):
        text = etree.tostring(etree.parse(path, etree.XMLParser(recover=True)))  # some are damaged
        for name in unpack(etree.fromstring(text), NOW).resource_by_id:
            assert places(text, name, narrowed=True) == places(text, name, narrowed=False), (path.name, name)
            checked_count += 1
    assert checked_count > 300
