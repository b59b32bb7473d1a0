"""Localizes the web console's pages: messages, times and durations in the browser's language.

A message (`Sentence`) is a code with fields, which a table for each language turns into text. A `Text` holds an English
string and, in its field `localized_text`, the `Sentence` that it came from, if any.
"""

from __future__ import annotations

import time

import msgspec

from quorate.model import words as tables
from quorate.model.dates.time import clamp_to_calendar
from quorate.model.sentences import Field, LocalizedText, Sentence, say

from ..values import Text
from ..web.elements import Child, Element, element, with_commands
from ..web.page import ENGLISH, LANGUAGE_TAGS

_DAY_SECONDS = 86_400
_MESSAGE_TABLES = (
    "pages",
    "forms",
    "state",
    "prediction",
    "timing",
    "commit",
    "cluster",
    "effects",
    "doctor",
    "manager",
    "reasons",
    "refusals",
    "settings",
    "why",
    "proving",
    "devices",
    "answers",
    "configuration",
    "promise",
    "outage",
    "verdict",
    "constraints",
    "checks",
    "values",
    "flaws",
    "warnings",
    "rules",
    "patterns",
    "addressing",
    "entry",
)


class Localizer(msgspec.Struct, frozen=True):
    """Formats messages and times in the reader's language. Call it with a message code and fields to get the message's
    text.
    """

    language: str
    now: int  # The time of the displayed status, by the clock of the node that serves the page.

    def __call__(self, code: str, /, **fields: Field) -> str:
        return tables.in_words(say(code, **fields), self.language)

    def message(self, message: LocalizedText) -> str:
        return tables.in_words(message, self.language)

    def text(self, text: Text) -> Child:
        """Return a text in the reader's language if a translation exists, and otherwise in English and marked as such."""
        message = self._translatable_message(text)
        return self.english(text.text) if message is None else with_commands(self.message(message))

    def plain(self, text: Text) -> str:
        """Return a text in the reader's language as a plain string, for places where HTML elements are not allowed."""
        message = self._translatable_message(text)
        return text.text if message is None else self.message(message)

    def _translatable_message(self, text: Text) -> Sentence | None:
        """Return the text's localized message if it has a translation in the reader's language, and otherwise None."""
        return (
            text.localized_text
            if isinstance(text.localized_text, Sentence) and tables.can_localize(text.localized_text, self.language)
            else None
        )

    def english(self, text: str) -> Child:
        """Return untranslated text, such as output of an agent or a message from a node of another release, marked as
        English.
        """
        content = with_commands(text)
        return content if self.language == ENGLISH else element("span", content, lang="en")

    def format_time(self, at: int) -> str:
        """Format the time of day, with the date if it is not today."""
        local_time, now = time.localtime(clamp_to_calendar(at)), time.localtime(self.now)
        return time.strftime("%H:%M:%S" if local_time[:3] == now[:3] else "%Y-%m-%d %H:%M", local_time)

    def time(self, at: int) -> Element:
        return element(
            "time",
            self.format_time(at),
            datetime=time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(clamp_to_calendar(at))),
        )

    def format_duration(self, seconds: float) -> str:
        """Format a duration in the unit that suits its length."""
        if not seconds:
            return self("pages.instant")
        if seconds < 120:
            return self("pages.seconds", count=round(seconds) if seconds >= 1 else round(seconds, 1))
        if seconds < 7200:
            return self("pages.minutes", count=int(seconds // 60))
        return (
            self("pages.hours", count=int(seconds // 3600))
            if seconds < 2 * _DAY_SECONDS
            else self("pages.days", count=int(seconds // _DAY_SECONDS))
        )


def preload_tables() -> None:
    """Load all message tables that the pages use. The serving process may be unable to read files later."""
    for language in LANGUAGE_TAGS:
        for table_name in _MESSAGE_TABLES:
            tables.table(language, table_name)
