"""Compares the stop timeout that applies to a resource with its agent's advice, for the commit and the doctor."""

from __future__ import annotations

from collections.abc import Iterator

from .document import Cib
from .overlap import cached_overlap_declarations
from .resolved import ResolvedResource, resolved


def resources_that_must_stop(cib: Cib, now: int) -> Iterator[ResolvedResource]:
    """Yield the primitives whose failed stop gets a node fenced, or blocks them."""
    overlap = cached_overlap_declarations(cib)
    for resource in resolved(cib, now).primitives():
        if not (resource.is_fence_device or resource.is_remote_connection or overlap.is_harmless(resource.id)):
            yield resource


def format_stop_timeout_command(resource: ResolvedResource, timeout_ms: int) -> str:
    """Return the command that sets the stop timeout, in the primitive or template that defines the operation."""
    operation = resource.find_operation("stop")
    owners = operation.xml.iterancestors("primitive", "template") if operation is not None else iter(())
    return f"crm configure set {next(owners, resource.xml).get('id')}.stop.timeout {-(-timeout_ms // 1000)}s"
