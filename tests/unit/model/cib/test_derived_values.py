"""Values that are cached per section of the configuration equal the uncached ones after any series of changes."""

from __future__ import annotations

import random
from collections.abc import Callable

import pytest
from lxml import etree

from quorate.core.quorum.stop_timeouts import longest_configured_stop_ms
from quorate.model.cib import Cib, Operation, apply
from quorate.model.cib.document import CONFIGURATION_SECTIONS, parse_fragment
from quorate.model.cib.edit import Edit
from quorate.model.cib.fencing_needs import fencing_needs
from quorate.model.cib.overlap import cached_overlap_declarations, overlap_sections
from quorate.model.cib.remotes import remote_names, remote_nodes
from quorate.model.fencing.configuration import configured_agents, has_enabled_device, read_devices

AGENTS = (
    'class="ocf" provider="pacemaker" type="remote"',
    'class="ocf" provider="heartbeat" type="Dummy"',
    'class="stonith" type="fence_a"',
    'class="stonith" type="fence_b"',
)
PAIRS = (
    'name="overlap" value="harmless"',
    'name="requires" value="fencing"',
    'name="remote-node" value="guest"',
    'name="target-role" value="Stopped"',
    'name="other" value="1"',
)


def random_operation(rng: random.Random) -> Operation:
    name, agent, pair = rng.choice("abc"), rng.choice(AGENTS), rng.choice(PAIRS)
    meta = rng.choice(
        ("", "", f'<nvpair id="{name}-p" {pair}/>', f'<nvpair id="{name}-p" {pair}/>', '<nvpair id-ref="o"/>')
    )
    source = rng.choice((agent, agent, 'template="t"'))
    primitive = f'<primitive id="{name}" {source}><meta_attributes id="{name}-m">{meta}</meta_attributes></primitive>'
    section, xml = rng.choice(
        (
            ("resources", primitive),
            ("resources", primitive),
            ("resources", f"<resources>{primitive}</resources>"),
            ("resources", f'<template id="t" {agent}/>'),
            ("crm_config", f'<cluster_property_set id="s"><nvpair id="o" {pair}/></cluster_property_set>'),
            ("rsc_defaults", f'<meta_attributes id="d"><nvpair id="d-p" {pair}/></meta_attributes>'),
            ("constraints", f'<rsc_location id="l" rsc="{name}" node="n1" score="-INFINITY"/>'),
            ("configuration", f"<configuration><resources>{primitive}</resources></configuration>"),
            ("configuration", "<rsc_defaults/>"),
        )
    )
    kind = rng.choice(("create", "modify", "modify", "replace", "delete"))
    return Operation(kind=kind, section=section, xml=xml.encode(), allow_create=True)


def section_reader(name: str) -> Callable[[Cib], tuple[bytes, ...]]:
    return lambda cib: tuple(etree.tostring(section) for section in cib.configuration.iterchildren(name))


SECTION_READERS = {name: section_reader(name) for name in CONFIGURATION_SECTIONS}


def cached_values(cib: Cib) -> list[object]:
    return [
        *(cib.derived(read, name) for name, read in SECTION_READERS.items()),
        remote_names(cib),
        read_devices(cib),
        longest_configured_stop_ms(cib),
        cached_overlap_declarations(cib),
        fencing_needs(cib),
        cib.derived(remote_nodes, "resources"),
        cib.derived(configured_agents, "resources"),
        cib.derived(has_enabled_device, *overlap_sections(cib)),
    ]


@pytest.mark.parametrize("seed", range(10))
def test_cached_values_equal_those_of_a_new_copy_after_random_changes(seed: int) -> None:
    rng, cib, change_count = random.Random(seed), Cib.empty(), 0
    for _ in range(200):
        change_count += apply(cib, random_operation(rng), validate=rng.random() < 0.5).changed
        assert cached_values(cib) == cached_values(cib.copy())
    assert change_count > 20


def test_a_value_that_was_read_during_an_edit_is_dropped_when_the_edit_is_undone() -> None:
    cib = Cib.empty()
    edit = Edit(cib)
    edit.insert(cib.configuration[2], None, parse_fragment(f'<primitive id="r" {AGENTS[0]}/>'.encode()))
    assert remote_names(cib) == {"r"}
    edit.undo()
    assert remote_names(cib) == frozenset()


def test_a_declaration_follows_a_reference_into_another_section() -> None:
    cib = Cib.empty()
    meta = '<meta_attributes id="m"><nvpair id-ref="o"/></meta_attributes>'
    primitive = f'<primitive id="a" {AGENTS[1]}>{meta}</primitive>'
    apply(cib, Operation(kind="create", section="resources", xml=primitive.encode()), validate=False)
    assert not fencing_needs(cib).is_exempt("a")
    options = f'<cluster_property_set id="s"><nvpair id="o" {PAIRS[0]}/></cluster_property_set>'
    apply(cib, Operation(kind="create", section="crm_config", xml=options.encode()))
    assert fencing_needs(cib).is_exempt("a")


def test_a_change_of_one_section_keeps_the_counter_of_another() -> None:
    cib = Cib.empty()
    resource_changes, option_changes = cib.section_changes("resources"), cib.section_changes("crm_config")
    apply(cib, Operation(kind="create", section="crm_config", xml=b'<cluster_property_set id="s"/>'))
    assert cib.section_changes("resources") == resource_changes
    assert cib.section_changes("crm_config") != option_changes
    cib.invalidate_caches()
    assert cib.section_changes("resources") != resource_changes
