"""The sections and details that the cluster status shows, as selected by crm_mon's options and interactive keys.

Source: crm_mon's manual, "Output Control".
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from ..failure import CommandFailed, Exit
from .output_schema import DESCRIPTION_VERSION, installed_schema_supports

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
SUMMARY_SECTIONS = frozenset({"counts", "dc", "maint-mode", "stack", "times"})
FENCING_SECTIONS = frozenset({"fencing-failed", "fencing-pending", "fencing-succeeded"})
SECTION_ALIASES = {
    "all": frozenset(SECTIONS),
    "summary": SUMMARY_SECTIONS,
    "fencing": FENCING_SECTIONS,
    "none": frozenset(),
}
DEFAULT_TEXT_SECTIONS = frozenset(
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
DEFAULT_XML_SECTIONS = frozenset(SECTIONS)


class DisplayOptions(msgspec.Struct, kw_only=True):
    """The sections and details that `crm_mon` shows."""

    sections: set[str] = msgspec.field(default_factory=lambda: set(DEFAULT_TEXT_SECTIONS))
    by_node: bool = False  # group resources by node
    inactive: bool = False  # also list inactive resources
    detail: bool = False
    brief: bool = False
    show_timing: bool = msgspec.field(default=False, name="timing")  # show the times of operations
    fence_level: int = 1  # 0: none, 1: failed and pending, 2: also successful, 3: all
    ban_prefix: str = ""  # show only bans whose id begins with this
    # show the descriptions of resources everywhere, not only in the list by node
    show_descriptions: bool = msgspec.field(default=False, name="description")
    only_node: str | None = None  # a name or a tag
    only_resource: str | None = None  # a name or a tag
    # Scripts search the output for names and states, so they get none of the sentences that quorate adds.
    is_for_script: bool = False
    is_on_terminal: bool = False

    def has_section(self, section: str) -> bool:
        return section in self.sections

    @property
    def has_descriptions(self) -> bool:
        """Whether descriptions are shown. Details include them, except beside a Pacemaker that is too old for that."""
        return self.show_descriptions or (
            self.detail and installed_schema_supports(DESCRIPTION_VERSION, by_default=True)
        )

    @property
    def has_summary(self) -> bool:
        return bool(self.sections & (SUMMARY_SECTIONS | {"options"}))


def apply_section_option(sections: set[str], text: str, *, include: bool, default: frozenset[str]) -> str | None:
    """Apply one --include or --exclude value.

    If it includes `bans` or `bans:PREFIX`, return the prefix, which may be empty. Otherwise return None.
    """
    ban_prefix = None
    for section_name in (part.strip() for part in text.split(",") if part.strip()):
        if include and section_name.partition(":")[0] == "bans":
            sections.add("bans")
            ban_prefix = section_name.partition(":")[2]
            continue
        if section_name in ("default", "defaults") and include:
            sections |= default
            continue
        if section_name in ("all", "none"):
            selects_all = (section_name == "all") == include
            sections.clear()
            if selects_all:
                sections |= (
                    SECTION_ALIASES["all"] if default == DEFAULT_XML_SECTIONS else SECTION_ALIASES["all"] - {"options"}
                )
            continue
        named_sections = SECTION_ALIASES.get(section_name) or (
            frozenset({section_name}) if section_name in SECTIONS else None
        )
        if named_sections is None:
            option = "include" if include else "exclude"
            raise CommandFailed(
                Exit.USAGE,
                f"--{option} takes these sections: {', '.join((*SECTIONS, *SECTION_ALIASES))}"
                + (", default, bans:PREFIX" if include else ""),
            )
        if include:
            sections |= named_sections
        else:
            sections -= named_sections
    return ban_prefix


# The interactive keys of `crm_mon`, each of which toggles a part of the display. Source: Pacemaker's crm_mon 3. Only
# `q`, which quits, is specific to quorate.


HELP_KEY, QUIT_KEY = "?", "q"
_FENCE_LEVELS = 4


class ToggleKey(msgspec.Struct, frozen=True):
    """A key that toggles a part of the display. `letter` is also the short option for the same part."""

    letter: str
    is_on: Callable[[DisplayOptions], bool]
    toggle: Callable[[DisplayOptions], None]


def _section_key(letter: str, name: str) -> ToggleKey:
    def toggle(options: DisplayOptions) -> None:
        options.sections ^= {name}

    return ToggleKey(letter, lambda shown: shown.has_section(name), toggle)


def _flag_key(letter: str, field: str) -> ToggleKey:
    def toggle(options: DisplayOptions) -> None:
        setattr(options, field, not getattr(options, field))

    return ToggleKey(letter, lambda shown: bool(getattr(shown, field)), toggle)


def _toggle_operations(options: DisplayOptions) -> None:
    options.sections ^= {"operations"}
    options.show_timing = options.show_timing and options.has_section("operations")


def _toggle_timing(options: DisplayOptions) -> None:
    options.show_timing = not options.show_timing
    if options.show_timing:
        options.sections.add("operations")


def _toggle_headers(options: DisplayOptions) -> None:
    """Hide all summary sections if any is shown, else show them all."""
    if options.sections & SUMMARY_SECTIONS:
        options.sections -= SUMMARY_SECTIONS
    else:
        options.sections |= SUMMARY_SECTIONS


def _cycle_fencing_level(options: DisplayOptions) -> None:
    """Show the next level of fencing history; after the last level, show none."""
    options.fence_level = (options.fence_level + 1) % _FENCE_LEVELS
    options.sections |= FENCING_SECTIONS


TOGGLE_KEYS = (
    _section_key("c", "tickets"),
    _section_key("f", "failcounts"),
    _flag_key("n", "by_node"),
    ToggleKey("o", lambda options: options.has_section("operations"), _toggle_operations),
    _flag_key("r", "inactive"),
    ToggleKey("t", lambda options: options.show_timing, _toggle_timing),
    _section_key("A", "attributes"),
    _section_key("L", "bans"),
    ToggleKey("D", lambda options: not options.sections & SUMMARY_SECTIONS, _toggle_headers),
    _flag_key("R", "detail"),
    _flag_key("b", "brief"),
    ToggleKey("m", lambda options: options.fence_level > 0, _cycle_fencing_level),
)
_KEYS_BY_LETTER = {key.letter: key for key in TOGGLE_KEYS}


def on_key(options: DisplayOptions, letter: str) -> bool:
    """Toggle the part of the display that a key controls. Return False for a key without a function."""
    key = _KEYS_BY_LETTER.get(letter)
    if key is not None:
        key.toggle(options)
    return key is not None


def format_help_page(options: DisplayOptions, descriptions: dict[str, str]) -> str:
    """Return the page that lists the keys. `descriptions` holds the description of each short option."""
    lines = ["Keys (* marks what is on)", ""]
    for key in TOGGLE_KEYS:
        indicator = str(options.fence_level) if key.letter == "m" else "*" if key.is_on(options) else " "
        lines.append(f"{indicator} {key.letter}: \t{descriptions[key.letter]}")
    return "\n".join(
        [*lines, "", "A listed key switches its part on or off. q quits; the rest lead back to the status.", ""]
    )
