"""A builder for CIB change requests, shared by test_requests.py and other test files."""

from __future__ import annotations

from typing import Any

from quorate.model.messages import protocol


def change(serial: int, xml: bytes, section: str = "crm_config", **more: Any) -> protocol.CibChange:
    return protocol.CibChange(
        serial=serial, request=f"r{serial}", kind="modify", section=section, xml=xml, allow_create=True, **more
    )


OPTION = (
    b'<crm_config><cluster_property_set id="cib-bootstrap-options"><nvpair id="x" name="x" value="1"/>'
    b"</cluster_property_set></crm_config>"
)
