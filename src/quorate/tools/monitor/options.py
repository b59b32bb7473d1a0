"""The sections and details that the cluster status shows, as selected by crm_mon's options and interactive keys.

Source: crm_mon's manual, "Output Control".
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from ..failure import CommandFailed, Exit

SECTIONS = (
    "attributes",
    "bans",
    "counts",
    "dc",
    "failcounts",
    "failures",
    "fencing-failed",
    "fencing-pending",
    "fencing-succeeded",
    "maint-mode",
    "nodes",
    "operations",
    "options",
    "resources",
    "stack",
    "tickets",
    "times",
)
SUMMARY = frozenset({"counts", "dc", "maint-mode", "stack", "times"})
FENCING = frozenset({"fencing-failed", "fencing-pending", "fencing-succeeded"})
ALIASES = {"all": frozenset(SECTIONS), "summary": SUMMARY, "fencing": FENCING, "none": frozenset()}
TEXT_DEFAULT = frozenset(
    {
        "counts",
        "dc",
        "failures",
        "fencing-failed",
        "fencing-pending",
        "maint-mode",
        "nodes",
        "resources",
        "stack",
        "times",
    }
)
XML_DEFAULT = frozenset(SECTIONS)


class DisplayOptions(msgspec.Struct, kw_only=True):
    """The sections and details that `crm_mon` shows."""

    sections: set[str] = msgspec.field(default_factory=lambda: set(TEXT_DEFAULT))
    by_node: bool = False  # group resources by node
    inactive: bool = False  # also list inactive resources
    detail: bool = False
    brief: bool = False
    timing: bool = False  # show the times of operations
    fence_level: int = 1  # 0: none, 1: failed and pending, 2: also successful, 3: all
    ban_prefix: str = ""  # show only bans whose id begins with this
    description: bool = False  # show the descriptions of resources everywhere, not only in the list by node
    only_node: str | None = None  # a name or a tag
    only_resource: str | None = None  # a name or a tag

    def has_section(self, section: str) -> bool:
        return section in self.sections

    @property
    def has_summary(self) -> bool:
        return bool(self.sections & (SUMMARY | {"options"}))


def apply_section_option(sections: set[str], text: str, *, include: bool, default: frozenset[str]) -> None:
    """Apply one --include or --exclude value."""
    for section_name in (part.strip() for part in text.split(",") if part.strip()):
        if section_name in ("default", "defaults") and include:
            sections |= default
            continue
        if section_name in ("all", "none"):
            selects_all = (section_name == "all") == include
            sections.clear()
            if selects_all:
                sections |= ALIASES["all"] if default == XML_DEFAULT else ALIASES["all"] - {"options"}
            continue
        named_sections = ALIASES.get(section_name) or (frozenset({section_name}) if section_name in SECTIONS else None)
        if named_sections is None:
            option = "include" if include else "exclude"
            raise CommandFailed(
                Exit.USAGE,
                f"--{option} options: all, attributes, bans{'[:PREFIX]' * include}, counts, dc, {'default, ' * include}failcounts, "
                "failures, fencing, fencing-failed, fencing-pending, fencing-succeeded, maint-mode, nodes, none, "
                "operations, options, resources, stack, summary, tickets, times",
            )
        if include:
            sections |= named_sections
        else:
            sections -= named_sections


# The interactive keys of `crm_mon`, each of which toggles a part of the display. Source: Pacemaker's crm_mon 3. Only
# `q`, which quits, is specific to quorate.


HELP_KEY, QUIT_KEY = "?", "q"
_FENCE_LEVELS = 4


class Key(msgspec.Struct, frozen=True):
    """A key that toggles a part of the display. `letter` is also the short option for the same part."""

    letter: str
    is_on: Callable[[DisplayOptions], bool]
    toggle: Callable[[DisplayOptions], None]


def _section_key(letter: str, name: str) -> Key:
    def toggle(options: DisplayOptions) -> None:
        options.sections ^= {name}

    return Key(letter, lambda shown: shown.has_section(name), toggle)


def _flag_key(letter: str, field: str) -> Key:
    def toggle(options: DisplayOptions) -> None:
        setattr(options, field, not getattr(options, field))

    return Key(letter, lambda shown: bool(getattr(shown, field)), toggle)


def _toggle_operations(options: DisplayOptions) -> None:
    options.sections ^= {"operations"}
    options.timing = options.timing and options.has_section("operations")


def _toggle_timing(options: DisplayOptions) -> None:
    options.timing = not options.timing
    if options.timing:
        options.sections.add("operations")


def _toggle_headers(options: DisplayOptions) -> None:
    """Hide all summary sections if any is shown, else show them all."""
    if options.sections & SUMMARY:
        options.sections -= SUMMARY
    else:
        options.sections |= SUMMARY


def _cycle_fencing_level(options: DisplayOptions) -> None:
    """Show the next level of fencing history; after the last level, show none."""
    options.fence_level = (options.fence_level + 1) % _FENCE_LEVELS
    options.sections |= FENCING


KEYS = (
    _section_key("c", "tickets"),
    _section_key("f", "failcounts"),
    _flag_key("n", "by_node"),
    Key("o", lambda shown: shown.has_section("operations"), _toggle_operations),
    _flag_key("r", "inactive"),
    Key("t", lambda shown: shown.timing, _toggle_timing),
    _section_key("A", "attributes"),
    _section_key("L", "bans"),
    Key("D", lambda shown: not shown.sections & SUMMARY, _toggle_headers),
    _flag_key("R", "detail"),
    _flag_key("b", "brief"),
    Key("m", lambda shown: shown.fence_level > 0, _cycle_fencing_level),
)
_BY_LETTER = {key.letter: key for key in KEYS}


def on_key(options: DisplayOptions, letter: str) -> bool:
    """Toggle the part of the display that a key controls. Return False for a key without a function."""
    key = _BY_LETTER.get(letter)
    if key is not None:
        key.toggle(options)
    return key is not None


def format_help_page(options: DisplayOptions, descriptions: dict[str, str]) -> str:
    """Return the page that lists the keys. `descriptions` holds the description of each short option."""
    lines = ["Display option change mode", ""]
    for key in KEYS:
        indicator = str(options.fence_level) if key.letter == "m" else "*" if key.is_on(options) else " "
        lines.append(f"{indicator} {key.letter}: \t{descriptions[key.letter]}")
    return "\n".join([*lines, "", "Toggle fields via field letter, type any other key to return (q ends crm_mon)", ""])
