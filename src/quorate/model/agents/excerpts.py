"""Cuts an error text between words, so that the paths and quoted names near its errors stay whole.

`error_output` decides what counts as an error, and uses this module if its own cut would damage such a name.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from quorate.model.text.patterns import lazy_pattern

Span = tuple[int, int]  # The start and the end of a part of the text.

ELLIPSIS = " ... "
# A name in quotes, or a path or URL. A path in quotes may contain spaces.
_NAME = lazy_pattern(
    r"""(?<!\w)(?:"[^"\s][^"]{0,199}"|['`‘][^'`’\s][^'`’]{0,199}['`’])(?!\w)"""
    r"""|(?<![\w.~@+/-])(?:\w+:/)?[\w.~@+-]*/[\w.~@+%/=-]*[\w/](?::\d+)*"""
)
_WORD = lazy_pattern(r"\S+")
_QUOTES = "\"'`‘’"
_NEAR_CHARACTERS = 80  # A name at most this far from an error is taken to be its subject.
_ERROR_WORDS_KEPT = 3  # An error's first words say what has happened, such as "cannot load certificate".
_VAGUE_WORDS = ("emerg", "error", "fail", "fatal")  # They say less than "No such file" or "cannot".
_ANCHORS_MAX = 20  # Further names and errors would not fit. This bounds the work for a long text.


def damages_name(text: str, excerpt: str, error_offsets: Sequence[int]) -> bool:
    """Return whether an excerpt of the text lacks the subject of an error, or was cut within a name."""
    names = [match.span() for match in _NAME.finditer(text)]
    if any(text[start:end].strip(_QUOTES) not in excerpt for start, end in _subjects(text, names, error_offsets)):
        return True
    position = 0
    for piece in f" {excerpt} ".split(ELLIPSIS):
        piece = piece.strip()
        first = len(text) - len(piece) if position and text.endswith(piece) else text.find(piece, position)
        position = first + len(piece)
        if piece and any(start < cut < end for start, end in names for cut in (first, position)):
            return True
    return False


def select_words(text: str, width: int, error_offsets: Sequence[int]) -> str:
    """Return at most `width` characters of whole words: the errors, their subjects, and what fits around them.

    The result is "" if the text has subjects and none of them fits.
    """
    names = [match.span() for match in _NAME.finditer(text)]
    words = list(_split(text, names))
    subjects = [words.index(span) for span in _subjects(text, names, error_offsets)]
    offsets = sorted(error_offsets[:_ANCHORS_MAX], key=lambda at: text[at : at + 5].lower().startswith(_VAGUE_WORDS))
    errors = [next(index for index, (_, end) in enumerate(words) if end > at) for at in offsets]
    phrases = [range(first, min(first + _ERROR_WORDS_KEPT, len(words))) for first in errors] or [
        range(1),
        range(len(words) - 1, len(words)),
    ]
    kept: set[int] = set()

    def keep(indexes: Collection[int]) -> bool:
        does_fit = len(_join(text, words, kept.union(indexes))) <= width
        kept.update(indexes if does_fit else ())
        return does_fit

    for anchor in (subjects[:1], *phrases[:2], *([index] for index in subjects[1:]), *phrases[2:]):
        keep(anchor)
    if not kept or (subjects and kept.isdisjoint(subjects)):
        return ""
    while True:
        neighbours = [i + step for step in (1, -1) for i in sorted(kept) if 0 <= i + step < len(words)]
        if not sum(keep([index]) for index in neighbours if index not in kept):
            return _join(text, words, kept)


def _subjects(text: str, names: Sequence[Span], error_offsets: Sequence[int]) -> list[Span]:
    """Return the first mention of each name near an error, with paths first. Without an error, every name counts."""
    offsets = error_offsets[:_ANCHORS_MAX]
    subjects: dict[str, Span] = {}
    for start, end in names:
        if not offsets or any(start - _NEAR_CHARACTERS <= at <= end + _NEAR_CHARACTERS for at in offsets):
            subjects.setdefault(text[start:end].strip(_QUOTES), (start, end))
    return [subjects[name] for name in sorted(subjects, key=lambda name: name.count("/") < 2)][:_ANCHORS_MAX]


def _split(text: str, names: Sequence[Span]) -> Iterator[Span]:
    """Yield the names, and the words between them."""
    position = 0
    for start, end in (*names, (len(text), len(text))):
        for match in _WORD.finditer(text[position:start]):
            yield position + match.start(), position + match.end()
        if start < end:
            yield start, end
        position = end


def _join(text: str, words: Sequence[Span], kept: Collection[int]) -> str:
    """Return the kept words, with an ellipsis for each gap."""
    firsts = [index for index in sorted(kept) if index - 1 not in kept]
    lasts = [index for index in sorted(kept) if index + 1 not in kept]
    pieces = [text[words[first][0] : words[last][1]] for first, last in zip(firsts, lasts, strict=True)]
    pieces = [""] * (0 not in kept) + pieces + [""] * (len(words) - 1 not in kept)
    joined = ELLIPSIS.join(pieces).strip()
    return joined.replace("... ... ...", "...").replace("... ...", "...")  # The text may have been cut before.
