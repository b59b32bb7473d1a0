"""Test that `quorate import` can import every configuration of the scheduler corpus."""

from __future__ import annotations

import pytest

from quorate.migration.core.configuration import active_nodes_by_resource, build_first_cib, configuration_differences
from quorate.migration.core.members import ImportedNode
from quorate.model.cib import Cib, options_at
from tests.conformance.shared import shared

COUNT = 662  # configurations


def test_every_configuration_of_the_corpus_can_be_imported() -> None:
    directory = shared() / "corpus" / "scheduler" / "xml"
    if not directory.is_dir():
        pytest.skip(f"{COUNT} configurations are not here")
    for path in sorted(directory.glob("*.xml")):
        cib = Cib.parse(path.read_bytes())
        names = [
            node.get("uname", "") for node in cib.configuration.iterfind("nodes/node") if node.get("type") != "remote"
        ]
        members = [
            ImportedNode(name=name, id=n, former_id=str(n), votes=1, addresses={})
            for n, name in enumerate(names, start=1)
        ]
        first_cib = build_first_cib(cib, members, cluster="shop", version="1")
        assert options_at(first_cib, 0).maintenance_mode, path.name
        assert active_nodes_by_resource(first_cib) == {
            resource: kept for resource, nodes in active_nodes_by_resource(cib).items() if (kept := nodes & set(names))
        }, path.name
        list(configuration_differences(cib, members))
