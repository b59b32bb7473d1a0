"""Decides which names of a release are public, and which removals the changelog announces.

A name is a kind and its spelling, such as "option quorate claim --wait".
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path

from .checkouts import run_lister

_WORD = re.compile(r"[\w$-]+")
# The manual promises these kinds as a whole: codes are stable, and settings and accepted findings are stored data.
_PROMISED_KINDS = ("message", "finding", "setting")
# The listers of 0.5.0 print these. No page shows them, although most of their words occur somewhere in the manual.
_INTERNAL = ("python quorate.lab.", "option quorate simulate ")


def list_names(checkout: Path) -> set[str]:
    return set(run_lister(checkout, "extraction"))


def read_manual_words(checkout: Path) -> set[str]:
    """Return the words of the pages that users read: the manual, the READMEs and the man pages."""
    docs = checkout / "docs"
    pages = [path for path in docs.rglob("*.md") if path.relative_to(docs).parts[0] not in ("dev", "decisions")]
    pages += [*docs.glob("reference/*.json"), *checkout.glob("README*.md"), *checkout.glob("share/man/*/*")]
    texts = (re.sub(r"\\f[BIRP]", " ", page.read_text()).replace("\\-", "-") for page in pages)
    return {word for text in texts for word in _WORD.findall(text)}


def is_public(name: str, manual_words: set[str]) -> bool:
    """Return whether the manual has every word of the name. JSON keys are public if their command or route is."""
    kind, _, spelling = name.partition(" ")
    if name.startswith(_INTERNAL):
        return False
    if kind in _PROMISED_KINDS:
        return True
    if kind in ("json", "route"):
        spelling = spelling.partition(": ")[0].removesuffix(" request")
        spelling = spelling if spelling.startswith("quorate ") else spelling.partition(" ")[2]  # without the server
    return all(word in manual_words or word.isdigit() for word in _WORD.findall(spelling))


def read_announcements(changelog: str, release: str) -> list[str]:
    """Return each `code span` under a heading "Removed" in the part of the changelog that is newer than `release`."""
    newer = changelog.partition(f"\n## {release} ")[0]
    sections = re.findall(r"^#+ Removed\b.*?(?=^#|\Z)", newer, re.MULTILINE | re.DOTALL)
    return [span for section in sections for span in re.findall(r"`([^`]+)`", section)]


def find_unannounced(missing: Iterable[str], announcements: Iterable[str]) -> list[str]:
    """Return the missing names that are not announced.

    An announced name that is itself missing covers its options, keys and labels. `word.*` covers a group of codes, and
    the last part of a JSON key covers that key in every document.
    """
    spellings, announced = {name: name.partition(" ")[2] for name in missing}, set(announcements)
    keys = {text for text in spellings.values() if ": " in text and re.split("[ .]", text)[-1] in announced}
    gone = announced & set(spellings.values()) | keys
    prefixes = [f"{spelling}{separator}" for spelling in gone for separator in " .:=({"]
    prefixes += [span.removesuffix("*") for span in announced if re.fullmatch(r"[\w.-]+[.-]\*", span)]
    return sorted(name for name, text in spellings.items() if text not in gone and not text.startswith(tuple(prefixes)))
