"""Facts about files and folders: what they are, whose, and a digest of their text, without comments, secrets and own names."""

from __future__ import annotations

import grp
import hashlib
import os
import pwd
import re
import stat
from collections.abc import Iterator, Sequence
from functools import cache

from quorate.model.readiness import Fact
from quorate.model.secrets import names_a_secret

from .reach import Reach, is_below, text_of

_LINES_MAX = 5000
_CERTIFICATES_MAX = 8  # in one file; more are a collection of authorities
_OWN_BY_NATURE = re.compile(r"^\W*(?:server|node|broker)[-_. ]?id\b|^\W*report[-_]host\b", re.IGNORECASE)
_LOGIN = re.compile(r"://[^/@\s]*@")
_NAME = re.compile(r"[\w.-]+")
_CERTIFICATE = b"-----BEGIN CERTIFICATE-----"
_KINDS = (
    (stat.S_ISREG, "file"), (stat.S_ISDIR, "folder"), (stat.S_ISBLK, "device"), (stat.S_ISCHR, "device"), (stat.S_ISSOCK, "socket"),
    (stat.S_ISFIFO, "pipe"),
)  # fmt: skip


@cache
def user_name(number: int) -> str:
    try:
        return pwd.getpwuid(number).pw_name
    except KeyError:
        return str(number)


@cache
def group_name(number: int) -> str:
    try:
        return grp.getgrgid(number).gr_name
    except KeyError:
        return str(number)


def kind_of(path: str) -> str:
    """The kind of file at a path, behind links; "" where there is nothing."""
    try:
        mode = os.stat(path).st_mode
    except OSError:
        return ""
    return next((name for is_one, name in _KINDS if is_one(mode)), "")


class Contents:
    """Makes salted digests of files, by which nodes compare them. `marks`: words that differ between nodes by nature."""

    def __init__(self, salt: bytes, marks: Sequence[str]) -> None:
        self._salt = salt[:64]
        names = sorted({each for each in marks if len(each) > 1}, key=lambda each: (-len(each), each))
        self._own = (
            re.compile("|".join(rf"(?<![\w.:]){re.escape(each)}(?![\w:]|\.\w)" for each in names)) if names else None
        )

    def _lines(self, text: str) -> Iterator[tuple[int, str]]:
        for number, line in enumerate(text.splitlines()[:_LINES_MAX], 1):
            plain = " ".join(line.split())
            if not plain or plain[0] in "#;" or plain.startswith("//") or _OWN_BY_NATURE.match(plain):
                continue
            plain = _LOGIN.sub("://@", plain)
            secret = next((match for match in _NAME.finditer(plain) if names_a_secret(match[0])), None)
            if secret is not None:
                plain = plain[: secret.end()]
            yield number, self._own.sub("(own)", plain) if self._own is not None else plain

    def is_own(self, name: str) -> bool:
        """Whether it has the name or an address of a node in it."""
        return self._own is not None and any(map(self._own.search, (name, *re.split(r"[./_]", name))))

    def _digest(self, text: str, size: int) -> str:
        return hashlib.blake2b(text.encode(), key=self._salt, digest_size=size).hexdigest()

    def digest(self, text: str) -> str:
        return self._digest("\n".join(line for _, line in self._lines(text)), 16)

    def by_line(self, text: str) -> str:
        """`NUMBER:DIGEST` of each line that counts, to find the first that differs."""
        return " ".join(f"{number}:{self._digest(line, 4)}" for number, line in self._lines(text))


def facts(path: str, by: str, contents: Contents, *, in_detail: bool = False) -> Iterator[Fact]:
    """The facts of one path. `in_detail`: line by line."""
    kind = kind_of(path)
    yield Fact("path", path, kind, by)
    if not kind:
        return
    found = os.stat(path)
    yield Fact("mode", path, f"{stat.S_IMODE(found.st_mode):04o}", by)
    yield Fact("owner", path, f"{user_name(found.st_uid)}:{group_name(found.st_gid)}", by)
    if kind != "file" or is_below(path, ("/usr", "/bin", "/sbin", "/lib", "/lib64", "/var", "/run", "/boot")):
        return
    text = text_of(path)
    if text is None:
        return
    if "-----BEGIN " in text:
        yield from _of_pem(path, text, by, contents)
    else:
        yield Fact(
            "lines" if in_detail else "content",
            path,
            contents.by_line(text) if in_detail else contents.digest(text),
            by,
        )


def _of_pem(path: str, text: str, by: str, contents: Contents) -> Iterator[Fact]:
    """The facts of a PEM file. Keys and certificates differ by node; a certificate must be valid, and for the names that clients use."""
    if "PRIVATE KEY" in text:
        yield Fact("key", path, "present", by)
    if 0 < text.count(_CERTIFICATE.decode()) <= _CERTIFICATES_MAX:
        from cryptography import x509  # a large library

        try:
            found = x509.load_pem_x509_certificates(text.encode())
            ends = min(int(each.not_valid_after_utc.timestamp()) for each in found)
            begins = max(int(each.not_valid_before_utc.timestamp()) for each in found)
            listed = [each.value for each in found[0].extensions if isinstance(each.value, x509.SubjectAlternativeName)]
        except (ValueError, x509.DuplicateExtension, x509.UnsupportedGeneralNameType):
            yield Fact("certificate", path, "damaged", by)
        else:
            yield Fact("certificate", path, str(ends), by)
            yield Fact("certificate-from", path, str(begins), by)
            names = {name.lower() for each in listed for name in each.get_values_for_type(x509.DNSName)}
            yield Fact("certificate-for", path, " ".join(sorted(name for name in names if not contents.is_own(name))), by)


def all_facts(reach: Reach, disks: Sequence[str], contents: Contents) -> Iterator[Fact]:
    """The facts of all paths that a service reaches. `disks`: mount points of the cluster's file systems. What lies on them moves with the
    service."""
    for path, reached in reach.found.items():
        if path in disks:
            yield Fact("mount-point", path, kind_of(path), reached.by)
        elif not is_below(path, disks):
            yield from facts(path, reached.by, contents)
    for pattern, matches in reach.patterns.items():
        if is_below(pattern, ("/etc",)) and not is_below(pattern, disks):
            yield Fact("pattern", pattern, "\n".join(each for each in matches if not contents.is_own(each)))


def folders_above(reach: Reach, disks: Sequence[str], contents: Contents) -> Iterator[Fact]:
    """The facts of the folders above a service's files. Of files that a service makes: the folder must be there before. Of those that are
    there: each folder on the way must let it in."""
    known = set(reach.found)
    for path, reached in reach.found.items():
        if not is_below(path, ("/etc", "/var", "/srv", "/opt", "/home")) or is_below(path, disks):
            continue
        above = os.path.dirname(path)
        while above.count("/") >= 2:
            if above not in known:
                known.add(above)
                yield from facts(above, reached.by, contents)
            if not kind_of(path):
                break
            above = os.path.dirname(above)
