"""Errors in the metadata that an agent prints."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "too-long": "the agent prints {size} bytes of metadata, more than {most}",
    "none": "the agent prints no metadata",
    "not-xml": "the agent prints metadata that is not well-formed XML: {error}",
    "other-xml": "the agent prints <{element}> instead of <resource-agent>",
    "run-it": "run it by hand with meta-data (a fence agent: with -o metadata)",
}
