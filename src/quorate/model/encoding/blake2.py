"""BLAKE2b, also for a Python that lacks it. Source: RFC 7693.

Stored files and the replicated state contain these digests, so every node must compute the same ones. In FIPS mode,
Red Hat's `hashlib.blake2b` takes neither a size nor a key. The size changes the whole digest, so a longer one cannot be
cut. Such a node computes the digest in Python, which is hundreds of times slower: use SHA-256 in a new format.
"""

from __future__ import annotations

import hashlib
import operator
import struct

_BLOCK_BYTES = 128
_WORD_MAX = 2**64 - 1
_INITIAL_WORDS = (
    *(0x6A09E667F3BCC908, 0xBB67AE8584CAA73B, 0x3C6EF372FE94F82B, 0xA54FF53A5F1D36F1),
    *(0x510E527FADE682D1, 0x9B05688C2B3E6C1F, 0x1F83D9ABFB41BD6B, 0x5BE0CD19137E2179),
)
_PERMUTATIONS = (  # The order in which each round takes the 16 words of a block.
    *("0123456789abcdef", "ea489fd61c02b753", "b8c052fdae367194", "7931dcbe265a40f8", "905724afe1bc683d"),
    *("2c6a0b834d75fe19", "c51fed4a0763928b", "db7ec13950f4862a", "6fe9b308c2d714a5", "a2847615fb9e3cd0"),
)
# A row of the state is one integer with four words, so that each operation works on four columns at once. Each word is
# followed by 64 spare bits, which take its carries and the bits that a rotation shifts out.
_ROW = struct.Struct("<" + "Q8x" * 4)
_ROW_MASK = int.from_bytes(_ROW.pack(*[_WORD_MAX] * 4), "little")
_INITIAL_ROWS = tuple(int.from_bytes(_ROW.pack(*_INITIAL_WORDS[start : start + 4]), "little") for start in (0, 4))
_BLOCK_WORDS = struct.Struct("8s" * 16)
_ROW_SELECTORS = tuple(
    operator.itemgetter(*(int(digit, 16) for digit in permutation[start : start + 8 : 2]))
    for permutation in _PERMUTATIONS
    for start in (0, 1, 8, 9)
)


def blake2b(data: bytes, size: int, key: bytes = b"") -> bytes:
    """Return a digest of `size` bytes. Both it and the key have at most 64 bytes."""
    try:
        return hashlib.blake2b(data, digest_size=size, key=key, usedforsecurity=False).digest()
    except (AttributeError, TypeError, ValueError):
        return _compute_digest(data, size, key)


def _compute_digest(data: bytes, size: int, key: bytes) -> bytes:
    if not 1 <= size <= 64 or len(key) > 64:
        raise ValueError(f"BLAKE2b has no digest of {size} bytes with a key of {len(key)} bytes")
    message = key.ljust(_BLOCK_BYTES, b"\0") + data if key else data
    state = (_INITIAL_ROWS[0] ^ 0x01010000 ^ len(key) << 8 ^ size, _INITIAL_ROWS[1])
    for start in range(0, len(message) or 1, _BLOCK_BYTES):
        end = min(start + _BLOCK_BYTES, len(message))
        state = _compress(state, message[start:end].ljust(_BLOCK_BYTES, b"\0"), end, is_last=end == len(message))
    return b"".join(struct.pack("<4Q", *_ROW.unpack(row.to_bytes(_ROW.size, "little"))) for row in state)[:size]


def _compress(state: tuple[int, int], block: bytes, byte_count: int, *, is_last: bool) -> tuple[int, int]:
    """Mix one block into the state. The rows have the names that the RFC gives to the arguments of its function G."""
    words, gap, mask = _BLOCK_WORDS.unpack(block), bytes(8), _ROW_MASK
    rows = [int.from_bytes(gap.join(select(words)), "little") for select in _ROW_SELECTORS]
    rows += rows[:8]  # The last two of the twelve rounds repeat the first two.
    a, b = state
    c, d = _INITIAL_ROWS[0], _INITIAL_ROWS[1] ^ byte_count ^ (_WORD_MAX << 256 if is_last else 0)
    right, left = 128, 384
    for x, y in zip(rows[::2], rows[1::2], strict=True):
        a = (a + b + x) & mask
        d ^= a
        d = (d >> 32 | d << 32) & mask
        c = (c + d) & mask
        b ^= c
        b = (b >> 24 | b << 40) & mask
        a = (a + b + y) & mask
        d ^= a
        d = (d >> 16 | d << 48) & mask
        c = (c + d) & mask
        b ^= c
        b = (b >> 63 | b << 1) & mask
        # Turn the diagonals into columns, and back in the next pass.
        b, c, d = (b >> right | b << left) & mask, (c >> 256 | c << 256) & mask, (d >> left | d << right) & mask
        right, left = left, right
    return state[0] ^ a ^ c, state[1] ^ b ^ d
