"""The languages of the pages, and which one a browser asks for."""

from __future__ import annotations

ENGLISH, CHINESE = "english", "chinese"
TAGS = {ENGLISH: "en", CHINESE: "zh-Hans"}


def language_of(accepted: str) -> str:
    """The language for the header Accept-Language: the first that there is, by weight; else English."""
    wanted: list[tuple[float, str]] = []
    for part in accepted.split(",")[:20]:
        tag, _, weight = part.strip().partition(";q=")
        try:
            wanted.append((-float(weight or 1), tag.lower()))
        except ValueError:
            continue
    for rank, tag in sorted(wanted, key=lambda each: each[0]):
        if rank and (found := {"en": ENGLISH, "zh": CHINESE}.get(tag.partition("-")[0])):
            return found
    return ENGLISH
