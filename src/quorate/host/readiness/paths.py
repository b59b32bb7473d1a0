"""Finds the files and directories that a service needs, and collects readiness facts about them.

A `ReadinessFact` is one observation: its kind, the path, its value, and the parameter or file that names the path. The
facts here are each path's type, mode and owner, and a digest of its text. The digest leaves out comments, secrets and
node-specific names. The readiness check compares the facts between nodes to find out whether a node could start the
service.
"""

from __future__ import annotations

import contextlib
import glob
import grp
import os
import pwd
import re
import stat
from collections import deque
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import cache
from itertools import islice
from pathlib import PurePath

import msgspec

from quorate.core.readiness.node_names import shared_networks
from quorate.model.encoding.blake2 import blake2b
from quorate.model.readiness import PATHS_MAX, ReadinessFact
from quorate.model.secrets import names_a_secret

DEPTH_MAX = 5
FILE_BYTES_MAX = 1024 * 1024
DIRECTORY_ENTRIES_MAX = 100
_WORDS_MAX = 20_000  # per file
_SEARCHED_ENTRIES_MAX = 2000  # per directory that is searched for a file
_IGNORED_DIRECTORIES = ("/proc", "/sys", "/dev", "/tmp", "/var/tmp")
# files here are listed, but not searched for further paths
_UNSEARCHED_DIRECTORIES = (
    "/usr",
    "/bin",
    "/sbin",
    "/lib",
    "/lib64",
    "/run",
    "/var/run",
    "/var/log",
    "/var/cache",
    "/boot",
)
_LOG_SUFFIXES = (".log", ".err")
# The copies that editors, administrators and package managers leave beside a configuration file.
_BACKUP_SUFFIX = re.compile(r"(?:~|\.(?:bak|backup|old|orig|save|sw[op]|(?:dpkg|ucf)-[a-z]+|rpm(?:new|orig|save)))$")
_ABSOLUTE_PATH = re.compile(r"""(?<![\w./}$)*-])/[^\s"'`<>|;,(){}\[\]\\]*""")
_RELATIVE_PATH = re.compile(r"""(?<![\w./$\\{*-])[\w*][\w.+@*?-]*(?:/[\w.+@*?-]+)*""")
_ASSIGNMENT = re.compile(r"""^\s*(?:export\s+|Define\s+)?([A-Za-z_]\w*)(?:=|\s+)["']?([^\s"'$]+)""", re.MULTILINE)
_VARIABLE = re.compile(r"\$\{?([A-Za-z_]\w*)\}?")
_COMMENT = re.compile(r"^\s*(?:[#;].*|//.*)$", re.MULTILINE)
_PEM = re.compile(r"-----BEGIN [A-Z ]+-----(?:(?!-----BEGIN ).)*?-----END [A-Z ]+-----", re.DOTALL)


class PathOrigin(msgspec.Struct, frozen=True, kw_only=True):
    """How a path was found."""

    named_by: str  # the parameter or file that names it
    depth: int = 0  # 0 if a parameter names it


def is_below(path: str, directories: Iterable[str]) -> bool:
    return any(path == directory or path.startswith(directory.rstrip("/") + "/") for directory in directories)


def read_text_file(path: str) -> str | None:
    """Return the text of a file, or None if it is binary, too long or unreadable."""
    try:
        if not os.path.isfile(path) or os.path.getsize(path) > FILE_BYTES_MAX:
            return None
        with open(path, "rb") as file:
            data = file.read(FILE_BYTES_MAX + 1)
    except OSError:
        return None
    if b"\0" in data[:4096] or len(data) > FILE_BYTES_MAX:
        return None
    return data.decode(errors="replace")


class ServicePathFinder:
    """Finds the files that a service needs, without any knowledge of the service.

    It starts with the paths in the resource's parameters, such as /etc/nginx/nginx.conf. It reads those files, adds the
    paths that they name, and so on. A word counts as a path if it is absolute, is a glob pattern, or names a file
    beside the file that mentions it.
    """

    def __init__(self) -> None:
        self.paths: dict[str, PathOrigin] = {}  # in the order of discovery
        self.texts: dict[str, str] = {}  # the content of the files that were read
        self.patterns: dict[str, list[str]] = {}  # the matches of each glob pattern
        self.is_truncated = False
        self._variables: dict[str, str] = {}
        self._pattern_directories: set[str] = set()  # The directories that only a pattern has named so far.
        # text, its origin, base directories, depth
        self._queue: deque[tuple[str, str, tuple[str, ...], int]] = deque()

    def follow_parameters(self, parameters: Mapping[str, str], files: Iterable[str] = ()) -> None:
        """Follow all paths in the parameters. `files` are further starting points, such as the service's unit files."""
        for name, value in parameters.items():
            self._variables.setdefault(name, value)
            self._queue.append((value, name, (), 0))
        for path in files:
            self._add_path(path, path, (), 0)
        self._process_queue()
        texts_with_variables = [(path, text) for path, text in self.texts.items() if _VARIABLE.search(text)]
        for path, text in texts_with_variables:  # a variable may be set in a file that was read later
            self._queue.append((text, path, (os.path.dirname(path),), self.paths[path].depth + 1))
        self._process_queue()

    def _process_queue(self) -> None:
        while self._queue:
            text, named_by, directories, depth = self._queue.popleft()
            for path in self._paths_in(text, directories):
                self._add_path(path, named_by, directories, depth)

    def _paths_in(self, text: str, directories: tuple[str, ...]) -> Iterator[str]:
        text = _VARIABLE.sub(lambda match: self._variables.get(match[1], match[0]), text)
        for match in _ABSOLUTE_PATH.finditer(text):
            path = match[0].rstrip(".:=&!?")
            if path.startswith("//") or len(path) < 2 or "$" in path or "%" in path:
                continue
            yield from self._expand_glob(os.path.normpath(path))
        if not directories:
            return
        words = dict.fromkeys(match[0].rstrip(".") for match in _RELATIVE_PATH.finditer(text))
        for number, word in enumerate(words):
            if number >= _WORDS_MAX:
                return
            if len(word) < 3 or word.strip("*?.") == "":
                continue
            for directory in directories:
                path = os.path.normpath(os.path.join(directory, word))
                if "*" in word or "?" in word:
                    yield from self._expand_glob(path)
                # In /etc itself, a plain word such as "xml" would find the directory of an unrelated package.
                elif os.path.lexists(path) and not (directory == "/etc" and word.isalnum() and os.path.isdir(path)):
                    yield path

    def _expand_glob(self, path: str) -> Iterator[str]:
        if "*" not in path and "?" not in path:
            if path in self._pattern_directories:  # It is needed as a whole after all, so add it again.
                self._pattern_directories.remove(path)
                self.paths.pop(path, None)
            yield path
            return
        matches = sorted(glob.glob(path))
        if len(matches) <= DIRECTORY_ENTRIES_MAX and len(self.patterns) < PATHS_MAX:
            self.patterns[path] = matches
            if os.path.dirname(path) not in self.paths:
                self._pattern_directories.add(os.path.dirname(path))
        yield os.path.dirname(re.split(r"[*?]", path, maxsplit=1)[0] + "x")
        yield from matches[:DIRECTORY_ENTRIES_MAX]

    def _add_path(self, path: str, named_by: str, directories: tuple[str, ...], depth: int) -> None:
        if path == "/" or path in self.paths or is_below(path, _IGNORED_DIRECTORIES):
            return
        if len(self.paths) >= PATHS_MAX:
            self.is_truncated = True
            return
        self.paths[path] = PathOrigin(named_by=named_by, depth=depth)
        if depth >= DEPTH_MAX or is_below(path, _UNSEARCHED_DIRECTORIES):
            return
        if os.path.isdir(path):
            self._add_directory(path, directories, depth)
            return
        stripped_text = configuration_text(path)
        if stripped_text is None:
            return
        self.texts[path] = stripped_text
        for match in _ASSIGNMENT.finditer(stripped_text):
            self._variables.setdefault(match[1], match[2])
        parent = os.path.dirname(path)
        self._queue.append((stripped_text, path, tuple(dict.fromkeys((parent, *directories)))[:3], depth + 1))

    def _add_directory(self, path: str, directories: tuple[str, ...], depth: int) -> None:
        """Add the entries of a configuration directory below /etc, unless a pattern says which of them are read."""
        if not path.startswith("/etc/") or path in self._pattern_directories:
            return
        try:
            names = sorted(os.listdir(path))
        except OSError:
            return
        if len(names) > DIRECTORY_ENTRIES_MAX:
            return
        for name in names:
            entry_path = os.path.join(path, name)
            if _BACKUP_SUFFIX.search(name) or (depth and os.path.isdir(entry_path)):
                continue
            self._add_path(entry_path, path, directories, depth + 1)


_LINES_MAX = 5000
_CERTIFICATES_MAX = 8  # per file; a file with more is a CA bundle
_NODE_SPECIFIC_LINE = re.compile(r"^\W*(?:server|node|broker)[-_. ]?id\b|^\W*report[-_]host\b", re.IGNORECASE)
_URL_CREDENTIALS = re.compile(r"://[^/@\s]*@")
_NAME = re.compile(r"[\w.-]+")
# The name of the setting in a line. It ends before a number, so that `server.1` and `server.2` are one setting.
_SETTING = re.compile(r"\W*(?:(?:export|set|define|environment)\W+)?([a-z_.-]*)", re.IGNORECASE)
_CERTIFICATE_MARKER = b"-----BEGIN CERTIFICATE-----"
_FILE_TYPES = (
    (stat.S_ISREG, "file"),
    (stat.S_ISDIR, "folder"),
    (stat.S_ISBLK, "device"),
    (stat.S_ISCHR, "device"),
    (stat.S_ISSOCK, "socket"),
    (stat.S_ISFIFO, "pipe"),
)


@cache
def user_name(uid: int) -> str:
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return str(uid)


@cache
def group_name(gid: int) -> str:
    try:
        return grp.getgrgid(gid).gr_name
    except KeyError:
        return str(gid)


def file_type(path: str) -> str:
    """Return the type of the file at a path, following symlinks, or "" if there is none."""
    try:
        mode = os.stat(path).st_mode
    except OSError:
        return ""
    return next((name for has_type, name in _FILE_TYPES if has_type(mode)), "")


def disk_group_ids(paths: Iterable[str], cluster_mount_points: Iterable[str]) -> set[int]:
    """Return the groups of those paths that lead to a cluster's file system, of their parents there, and of their
    contents. Of the contents, only the `_SEARCHED_ENTRIES_MAX` entries nearest to the top count.
    """
    mount_points = [os.path.realpath(mount_point) for mount_point in cluster_mount_points]
    disk_paths = [path for path in dict.fromkeys(map(os.path.realpath, paths)) if is_below(path, mount_points)]
    parents = {str(parent) for path in disk_paths for parent in PurePath(path).parents}
    gids: set[int] = set()
    for parent in parents:
        if is_below(parent, mount_points):
            with contextlib.suppress(OSError):
                gids.add(os.stat(parent).st_gid)
    pending_paths, remaining_count = deque(disk_paths), _SEARCHED_ENTRIES_MAX
    while pending_paths:
        with contextlib.suppress(OSError):
            status = os.lstat(path := pending_paths.popleft())
            gids.add(status.st_gid)
            if remaining_count and stat.S_ISDIR(status.st_mode):
                with os.scandir(path) as entries:  # It is closed at once, because it keeps the file system busy.
                    children = [entry.path for entry in islice(entries, remaining_count)]
                pending_paths += children
                remaining_count -= len(children)
    return gids


class FileDigester:
    """Computes salted digests with which nodes compare files.

    `node_specific_words` are this node's names and addresses, which naturally differ between nodes. `peer_words` are
    those of the other nodes.
    """

    def __init__(self, salt: bytes, node_specific_words: Sequence[str], peer_words: Collection[str] = ()) -> None:
        self._salt = salt[:64]
        self._peer_words = frozenset(peer_words)
        self._networks = shared_networks(node_specific_words, peer_words)
        self._any_node_pattern = _node_word_pattern({*node_specific_words, *peer_words})
        names = sorted({word for word in node_specific_words if len(word) > 1}, key=lambda word: (-len(word), word))
        self._node_specific_pattern = (
            re.compile("|".join(rf"(?<![\w.:]){re.escape(word)}(?![\w:]|\.\w)" for word in names)) if names else None
        )

    def _normalized_lines(self, text: str) -> Iterator[tuple[int, str]]:
        """Yield (line number, normalized line) for the lines that are compared, without secrets."""
        for number, line in enumerate(text.splitlines()[:_LINES_MAX], 1):
            normalized_line = " ".join(line.split())
            if (
                not normalized_line
                or normalized_line[0] in "#;"
                or normalized_line.startswith("//")
                or _NODE_SPECIFIC_LINE.match(normalized_line)
            ):
                continue
            normalized_line = _URL_CREDENTIALS.sub("://@", normalized_line)
            secret = next((match for match in _NAME.finditer(normalized_line) if names_a_secret(match[0])), None)
            if secret is not None:
                normalized_line = normalized_line[: secret.end()]
            yield number, normalized_line

    def is_node_specific(self, name: str) -> bool:
        """Return whether `name` contains the name or an address of a node."""
        return self._node_specific_pattern is not None and any(
            map(self._node_specific_pattern.search, (name, *re.split(r"[./_]", name)))
        )

    def _digest(self, text: str, size: int) -> str:
        return blake2b(text.encode(), size, self._salt).hex()

    def digest(self, text: str) -> str:
        """Return the digest of a whole file. If the nodes agree on it, they do not compare its lines."""
        normalized_text = "\n".join(line for _, line in self._normalized_lines(text))
        if self._node_specific_pattern is not None:
            normalized_text = self._node_specific_pattern.sub("(own)", normalized_text)
        return self._digest(normalized_text, 16)

    def line_digests(self, text: str) -> str:
        """Return `NUMBER:DIGEST` for each compared line, so that the first differing line can be found.

        A setting that names this node must name the other node there, and one that names a peer must name a peer. In a
        setting that names both, such as a list of members, it counts only how many names and addresses there are, and
        where they stand. An address must be in the same network on both nodes.
        """
        lines = dict(self._normalized_lines(text))
        words_by_setting: dict[str, set[str]] = {}
        for line in lines.values():
            words_by_setting.setdefault(self._setting(line), set()).update(self._any_node_pattern.findall(line))
        roles = {setting: self._role(words) for setting, words in words_by_setting.items()}
        return " ".join(
            f"{number}:{self._digest(self._with_role(line, roles[self._setting(line)]), 4)}"
            for number, line in lines.items()
        )

    def _setting(self, line: str) -> str:
        match = _SETTING.match(self._any_node_pattern.sub("0", line))
        return match[1] if match else ""

    def _role(self, words: set[str]) -> str:
        """Return whom a setting names with these names and addresses."""
        if words.isdisjoint(self._peer_words):
            return "own"
        return f"peer, one of {len(words)}" if words <= self._peer_words else f"member, one of {len(words)}"

    def _with_role(self, line: str, role: str) -> str:
        return self._any_node_pattern.sub(lambda match: f"({role}){self._networks.get(match[0], '')}", line)


def _node_word_pattern(words: Iterable[str]) -> re.Pattern[str]:
    """Return a pattern that finds these names and addresses, also before a domain or a port."""
    alternatives = (
        rf"(?<![\w.:]){re.escape(word)}(?![\w:])" if ":" in word else rf"(?<![\w.]){re.escape(word)}(?!\w|\.\d)"
        for word in sorted(words, key=lambda word: (-len(word), word))
        if len(word) > 1
    )
    return re.compile("|".join(alternatives) or "(?!)")


def path_facts(
    path: str,
    named_by: str,
    digester: FileDigester,
    cluster_mount_points: Sequence[str] = (),
    *,
    digest_per_line: bool = False,
) -> Iterator[ReadinessFact]:
    """Yield the facts about one path. A "leads-to-disk" fact names the cluster's file system to which a link leads."""
    real_path = os.path.realpath(path)
    for mount_point in sorted(cluster_mount_points):
        if is_below(real_path, (os.path.realpath(mount_point),)):
            yield ReadinessFact("leads-to-disk", path, mount_point, named_by)
            break
    kind = file_type(path)
    yield ReadinessFact("path", path, kind, named_by)
    if not kind:
        return
    status = os.stat(path)
    yield ReadinessFact("mode", path, f"{stat.S_IMODE(status.st_mode):04o}", named_by)
    yield ReadinessFact("owner", path, f"{user_name(status.st_uid)}:{group_name(status.st_gid)}", named_by)
    if kind != "file" or is_below(path, ("/usr", "/bin", "/sbin", "/lib", "/lib64", "/var", "/run", "/boot")):
        return
    text = read_text_file(path)
    if text is None:
        return
    if "-----BEGIN " in text:
        yield from _pem_facts(path, text, named_by, digester)
    else:
        yield ReadinessFact(
            "lines" if digest_per_line else "content",
            path,
            digester.line_digests(text) if digest_per_line else digester.digest(text),
            named_by,
        )


def _pem_facts(path: str, text: str, named_by: str, digester: FileDigester) -> Iterator[ReadinessFact]:
    """Yield the facts about a PEM file.

    Keys and certificates differ between nodes, so their content is not compared. A certificate must be valid, and must
    cover the names that clients use.
    """
    if "PRIVATE KEY" in text:
        yield ReadinessFact("key", path, "present", named_by)
    if 0 < text.count(_CERTIFICATE_MARKER.decode()) <= _CERTIFICATES_MAX:
        from cryptography import x509  # a large library

        try:
            certificates = x509.load_pem_x509_certificates(text.encode())
            not_after = min(int(certificate.not_valid_after_utc.timestamp()) for certificate in certificates)
            not_before = max(int(certificate.not_valid_before_utc.timestamp()) for certificate in certificates)
            alternative_names = [
                extension.value
                for extension in certificates[0].extensions
                if isinstance(extension.value, x509.SubjectAlternativeName)
            ]
        except (ValueError, x509.DuplicateExtension, x509.UnsupportedGeneralNameType):
            yield ReadinessFact("certificate", path, "damaged", named_by)
        else:
            yield ReadinessFact("certificate", path, str(not_after), named_by)
            # the start of the validity period; the "certificate" fact has its end
            yield ReadinessFact("certificate-from", path, str(not_before), named_by)
            names = {name.lower() for entry in alternative_names for name in entry.get_values_for_type(x509.DNSName)}
            yield ReadinessFact(
                "certificate-for",  # the DNS names that it covers
                path,
                " ".join(sorted(name for name in names if not digester.is_node_specific(name))),
                named_by,
            )


def directory_content_facts(paths: Iterable[str], cluster_mount_points: Sequence[str]) -> Iterator[ReadinessFact]:
    """Yield for each directory outside /etc whether there is a file in or below it.

    The cluster's file systems are skipped, also if a symbolic link leads there, because their files move with the service.
    """
    mount_points = [os.path.realpath(mount_point) for mount_point in cluster_mount_points]
    for path in paths:
        real_path = os.path.realpath(path)
        if os.path.isdir(path) and not is_below(real_path, ("/etc", *mount_points)):
            has_files = _has_files(real_path, mount_points)
            yield ReadinessFact("has-files", path, "unknown" if has_files is None else "yes" if has_files else "no")


def _has_files(directory: str, skipped_directories: Sequence[str]) -> bool | None:
    """Return whether a directory tree has anything but directories, or None if it is unreadable or too large."""
    pending_directories, entry_count = [directory], 0
    while pending_directories:
        try:
            with os.scandir(pending_directories.pop()) as entries:
                for entry in entries:
                    entry_count += 1
                    if entry_count > _SEARCHED_ENTRIES_MAX:
                        return None
                    if not entry.is_dir(follow_symlinks=False):
                        return True
                    if entry.path not in skipped_directories:
                        pending_directories.append(entry.path)
        except OSError:
            return None
    return False


def configuration_text(path: str) -> str | None:
    """Return the text of a file without its comments and keys, or None if it is not a configuration file."""
    text = None if is_below(path, _UNSEARCHED_DIRECTORIES) or path.endswith(_LOG_SUFFIXES) else read_text_file(path)
    return None if text is None else _COMMENT.sub("", _PEM.sub("", text))


def service_path_facts(
    path_finder: ServicePathFinder,
    cluster_mount_points: Sequence[str],
    digester: FileDigester,
    created_mount_points: Collection[str],
) -> Iterator[ReadinessFact]:
    """Yield the facts about all paths that a service needs.

    The content of the cluster's file systems moves with the service, so it is skipped. `created_mount_points` are those
    that their agent creates if nothing is in the way.
    """
    for path, origin in path_finder.paths.items():
        if path in cluster_mount_points:
            is_created = path in created_mount_points and _can_create_directory(path)
            yield ReadinessFact("mount-point", path, "folder" if is_created else file_type(path), origin.named_by)
        elif not is_below(path, cluster_mount_points):
            yield from path_facts(path, origin.named_by, digester, cluster_mount_points)
    for pattern, matches in path_finder.patterns.items():
        if is_below(pattern, ("/etc",)) and not is_below(pattern, cluster_mount_points):
            yield ReadinessFact(
                "pattern", pattern, "\n".join(match for match in matches if not digester.is_node_specific(match))
            )


def _can_create_directory(path: str) -> bool:
    while not os.path.lexists(path):
        path = os.path.dirname(path)
    return os.path.isdir(path) and os.access(path, os.W_OK)


def parent_directory_facts(
    path_finder: ServicePathFinder, cluster_mount_points: Sequence[str], digester: FileDigester
) -> Iterator[ReadinessFact]:
    """Yield the facts about the parent directories of a service's files.

    For a file that the service creates, its directory must exist. For an existing file, every directory on its path
    must grant access.
    """
    visited_paths = set(path_finder.paths)
    for path, origin in path_finder.paths.items():
        if not is_below(path, ("/etc", "/var", "/srv", "/opt", "/home")) or is_below(path, cluster_mount_points):
            continue
        parent = os.path.dirname(path)
        while parent.count("/") >= 2:
            if parent not in visited_paths:
                visited_paths.add(parent)
                yield from path_facts(parent, origin.named_by, digester, cluster_mount_points)
            if not file_type(path):
                break
            parent = os.path.dirname(parent)
