"""The files of a node that is taken over: quorate.toml, the key, and the configuration with which its manager starts.

All nodes get the same key without anybody carrying it: it is made of Corosync's own, which they share. What was there before stays
beside as NAME.old, and comes back with `undo`.
"""

from __future__ import annotations

import hashlib
import hmac
import os
from collections.abc import Iterator
from pathlib import Path

from quorate import directories
from quorate.model.cib import Cib
from quorate.model.entries import Position
from quorate.model.files import authkey
from quorate.model.settings import Settings
from quorate.model.settings import corosync as corosync_conf
from quorate.model.settings.corosync import Section
from quorate.model.state.files import GENERATION_NAME, JOURNAL_NAME, sealed, unsealed

from ..failure import CommandFailed, Exit
from ..node_files import is_running, write_whole

FIRST = Position(0, 1)  # before anything that a cluster has written, and after nothing at all
_FORMER = "imported.xml"  # in the state directory: the CIB as it was read


def key_text(root: Section, cluster: str) -> str | None:
    """The text of a key file that is derived from Corosync's key. None: Corosync has no key, so nobody shares one."""
    totem = root.merged("totem").values
    shared = totem.get("key", "").encode()
    path = Path(totem.get("keyfile") or corosync_conf.KEY_FILE_DEFAULT)
    if "keyfile" in totem or not shared:
        try:
            shared = path.read_bytes()
        except FileNotFoundError:
            return None
        except OSError as error:
            raise CommandFailed(Exit.INSUFFICIENT_PRIV, f"{path} cannot be read ({error.strerror}); run this as root") from None
    if len(shared) < authkey.SECRET_BYTES:
        return None
    secret = hmac.digest(shared, b"quorate key of cluster " + cluster.encode(), hashlib.sha256)
    return authkey.render([authkey.AuthKey(epoch=1, secret=secret)])


def former_cib(settings: Settings) -> Cib | None:
    """Pacemaker's CIB as it was when it was read last; None: this node was not imported."""
    try:
        return Cib.parse((Path(settings.state_dir) / _FORMER).read_bytes())
    except FileNotFoundError:
        return None


def objections(settings: Settings, target: Path, text: str, key: str | None) -> Iterator[str]:
    """What is there already and says something else."""
    for path, wanted in ((target, text), (Path(settings.key_file), key)):
        if wanted is not None and path.exists() and path.read_text(errors="replace") != wanted:
            yield f"{path} exists and says something else"
    if not _is_untouched(Path(settings.state_dir) / "cib"):
        yield f"{settings.state_dir} holds the configuration of a cluster that has run here"


def check_place(settings: Settings, target: Path) -> None:
    """Check that the files can be written, before the first file is written. Raises CommandFailed."""
    if is_running(settings):
        raise CommandFailed(Exit.EXISTS, "quorate runs on this node already; `quorate stop` it before you import")
    for path in (target, Path(settings.key_file), Path(settings.state_dir) / "cib" / "cib-1.xml"):
        nearest = next(parent for parent in path.absolute().parents if parent.exists())
        if not nearest.is_dir() or not os.access(nearest, os.W_OK | os.X_OK):
            raise CommandFailed(Exit.CANTCREAT, f"{path} cannot be written by this user; run this as root")


def write_settings(settings: Settings, target: Path, text: str, key: str | None) -> None:
    """The key first, so that a configuration never stands without it."""
    wanted = ((Path(settings.key_file), key, 0o600), (target, text, 0o644))
    for path, content, mode in wanted:
        if content is None or (path.exists() and path.read_text(errors="replace") == content):
            continue
        if path.exists():
            os.replace(path, _old(path))
        write_whole(path, content, mode)


def write_state(settings: Settings, former: Cib, first: Cib) -> None:
    """What another cluster had there stays beside."""
    state = Path(settings.state_dir)
    _set_aside(state)
    directories.own(state, 0o750)
    directories.own(state / "cib", 0o700)
    write_whole(state / _FORMER, former.serialize(pretty=True).decode(), 0o600)
    write_whole(state / "cib" / "cib-1.xml", sealed(1, 0, FIRST, first.serialize()).decode(), 0o600)


def undo(settings: Settings, target: Path) -> list[str]:
    """What was done. What the import has written stays beside, as NAME.undone. Raises CommandFailed."""
    state = Path(settings.state_dir)
    if is_running(settings):
        raise CommandFailed(Exit.EXISTS, "quorate runs on this node; go back to Pacemaker first: quorate import switch --undo")
    if not (state / _FORMER).exists():
        raise CommandFailed(Exit.NOSUCH, f"{target} was not imported, so there is nothing to undo")
    _set_aside(state)
    (state / _FORMER).unlink()
    done = []
    for path in (target, Path(settings.key_file)):
        if path.exists():
            os.replace(path, path.with_name(f"{path.name}.undone"))
            done.append(f"{path} is {path.name}.undone")
        if _old(path).exists():
            os.replace(_old(path), path)
            done.append(f"{path} is as before")
    return done


def _old(path: Path) -> Path:
    return path.with_name(f"{path.name}.old")


def _set_aside(state: Path) -> None:
    """What belongs to one cluster: its configuration with all changes, and the copy of its settings. A first one that nobody has started
    with is nothing."""
    for name in ("cib", "settings", "history"):
        place = state / name
        if not place.exists():
            continue
        if name == "cib" and _is_untouched(place):
            (place / "cib-1.xml").unlink(missing_ok=True)
            continue
        number = next(number for number in range(1, 10_000) if not (state / f"{name}.old{number}").exists())
        os.replace(place, state / f"{name}.old{number}")


def _is_untouched(directory: Path) -> bool:
    """Whether a directory has no stored state but, perhaps, what an import has written."""
    names = [path.name for path in directory.iterdir()] if directory.exists() else []
    kept = [name for name in names if GENERATION_NAME.fullmatch(name) or JOURNAL_NAME.fullmatch(name) or name == "promise"]
    if kept != ["cib-1.xml"]:
        return not kept
    first = unsealed(1, (directory / "cib-1.xml").read_bytes())
    return first is not None and first.position == FIRST and first.promised == 0
