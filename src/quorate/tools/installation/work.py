"""Puts links and units in place, and takes them away. What is not quorate's own is never touched."""

from __future__ import annotations

import os
from collections.abc import Iterable
from pathlib import Path

import msgspec

from ..setup.files import write_whole
from .places import MARK, UNITS_OF_PACKAGES, Link, Unit, inside


class Done(msgspec.Struct):
    """Places by what became of them; with `dry` in `Work`: what would."""

    changed: list[Path] = msgspec.field(default_factory=list)
    kept: int = 0  # were as they should be
    foreign: list[Path] = msgspec.field(default_factory=list)  # something else has this name


class Work(msgspec.Struct, frozen=True):
    root: Path = Path("/")
    dry: bool = False

    def place(self, links: Iterable[Link], units: Iterable[Unit]) -> Done:
        done = Done()
        for link in links:
            at = inside(self.root, link.place)
            if _leads_to(at, link.target):
                done.kept += 1
            elif os.path.lexists(at) and not (at.is_symlink() and not at.exists()):
                done.foreign.append(link.place)
            else:  # free, or a link to what is gone
                done.changed.append(link.place)
                self._link(at, link.target)
        for unit in units:
            self._place_unit(unit, done)
        return done

    def _link(self, at: Path, target: Path) -> None:
        if not self.dry:
            at.parent.mkdir(parents=True, exist_ok=True)
            at.unlink(missing_ok=True)
            at.symlink_to(target)

    def _place_unit(self, unit: Unit, done: Done) -> None:
        at = inside(self.root, unit.place)
        if at.exists() and (present := at.read_text(errors="replace")) != unit.text and not present.startswith(MARK):
            done.foreign.append(unit.place)
        elif at.exists() and present == unit.text:
            done.kept += 1
        elif not at.exists() and (packaged := self._packaged(unit)) is not None:
            done.foreign.append(packaged)
        else:
            done.changed.append(unit.place)
            if not self.dry:
                write_whole(at, unit.text, 0o644)

    def _packaged(self, unit: Unit) -> Path | None:
        places = (directory / unit.place.name for directory in UNITS_OF_PACKAGES)
        return next((place for place in places if inside(self.root, place).exists()), None)

    def remove(self, links: Iterable[Link], units: Iterable[Unit]) -> Done:
        done = Done()
        for place, is_own in (
            *((link.place, _leads_to(inside(self.root, link.place), link.target)) for link in links),
            *((unit.place, _is_written(inside(self.root, unit.place))) for unit in units),
        ):
            if is_own:
                done.changed.append(place)
                if not self.dry:
                    inside(self.root, place).unlink()
        return done


def _leads_to(at: Path, target: Path) -> bool:
    """Whether `at` is a link to `target`, by its own text: where it ends may be a link again."""
    return at.is_symlink() and os.readlink(at) == str(target)


def _is_written(at: Path) -> bool:
    return at.exists() and at.read_text(errors="replace").startswith(MARK)
