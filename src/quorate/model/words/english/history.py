"""Reasons why a record of the configuration history cannot be read. Each follows the name of the record."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "damaged": "is damaged",
    "later-release": "was written by a later release",
}
