"""Look up the meta attributes of a primitive, for code that does not run the scheduler."""

from __future__ import annotations

from .document import Cib, Element
from .nvpairs import ordered_sets, pair_value

_PARENT_TAGS = ("group", "clone", "master", "bundle")


def find_meta(cib: Cib, resource: str, name: str) -> str | None:
    """Return the value from the primitive, its template, its parents or the defaults, in this order. Sets with a rule
    are ignored.
    """
    values = (pair_value(ordered_sets(source, "meta_attributes"), name) for source in _meta_sources(cib, resource))
    return next((value for value in values if value is not None), None)


def find_possible_meta(cib: Cib, resource: str, name: str) -> list[str]:
    """Return every value that may be in effect: that of `find_meta`, and those of sets with a rule."""
    value = find_meta(cib, resource, name)
    conditional_pairs = [
        pair for source in _meta_sources(cib, resource) for pair in source.iterfind("meta_attributes[rule]/nvpair")
    ]
    return [
        *([] if value is None else [value]),
        *(pair.get("value", "") for pair in conditional_pairs if pair.get("name") == name),
    ]


def _meta_sources(cib: Cib, resource: str) -> list[Element]:
    """Return the elements that may hold a meta attribute of the resource, in order of precedence."""
    primitive = cib.find_configured(resource)
    if primitive is None:
        primitive = cib.find_configured(resource.rpartition(":")[0])  # The ID may be that of a clone instance.
    if primitive is None:
        return []
    sources = (
        primitive,
        cib.find_id(primitive.get("template", "")),
        *primitive.iterancestors(*_PARENT_TAGS),
        cib.section("rsc_defaults"),
    )
    return [source for source in sources if source is not None]
