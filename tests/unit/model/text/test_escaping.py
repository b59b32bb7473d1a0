"""Escaping of text for XML and HTML."""

import html

from quorate.model.text.escaping import escape_markup


def test_markup_is_escaped_as_by_the_standard_library():
    text = "".join(map(chr, range(256))) + "&amp; <a href='x'>"
    assert escape_markup(text) == html.escape(text)
