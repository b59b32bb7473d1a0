"""How a listing is dressed: plain, in colours, keywords in capitals."""

from __future__ import annotations

import msgspec

_CODES = {"keyword": "36", "id": "1", "name": "34", "value": "32", "score": "35", "right": "33"}


class Style(msgspec.Struct, frozen=True, kw_only=True):
    color: bool = False
    uppercase: bool = False

    def dress(self, part: str, text: str) -> str:
        """A text in the style of its part. `part`: keyword, id, name, value, score or right."""
        if self.uppercase and part == "keyword":
            text = text.upper()
        return f"\x1b[{_CODES[part]}m{text}\x1b[0m" if self.color and text else text


PLAIN = Style()


def style_for(display: str) -> Style:
    return Style(color="color" in display, uppercase="uppercase" in display)
