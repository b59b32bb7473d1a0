"""The storage sets in plain words, and as values for programs."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from quorate.model.storage_sets import Share
from quorate.tools.monitor.storage_sets import Cache, Path, SetState, Whereabouts

_CACHES = {
    Cache.NONE: "no write cache: an answer means that the data is on the disks",
    Cache.WRITE_BACK: "write cache on (write-back): an answer means that both controllers have the data in {}",
    Cache.WRITE_THROUGH: "write cache OFF (write-through): an answer means that the data is on the disks",
    Cache.UNKNOWN: "write cache {}: not known whether it is on",
}


def lines(found: Sequence[SetState]) -> list[str]:
    if not found:
        return ["There is no storage set; `quorate storage create --help` says how to make one"]
    width = max(len(each.each.name) for each in found)
    return [line for each in found for line in _of_set(each, width)]


def _of_set(state: SetState, width: int) -> list[str]:
    blanks = " " * (width + 2)
    about = [f"{volume}: {_paths(paths, volume in state.unsure)}" for volume, paths in state.paths.items()]
    about += [f"{share.name}: {_files(share, state)}" for share in state.each.shares]
    about += [f"port {port}: {_links(links)}" for port, links in state.ports.items()]
    about.append(_CACHES[state.cache].format(state.each.journal))
    about += [f"! {state.worry}"] if state.worry else []
    if state.whereabouts is Whereabouts.AWAY:
        about.append(f"give it back: quorate storage give-back {state.each.name}")
    return [f"{state.each.name:<{width}}  {state.sentence}", *(f"{blanks}{line}" for line in about)]


def _files(share: Share, state: SetState) -> str:
    missing = state.unserved[share.name]
    if missing:
        return f"no client reaches the files, because {missing[0]} does not run; see why: quorate explain {missing[0]}"
    if share.name in state.unsure:
        return "not known whether clients reach the files"
    return f"clients ({share.clients or 'all'}) reach the files in {share.directory}"


def _paths(paths: Sequence[Path], is_unsure: bool) -> str:
    if is_unsure:
        return "not known whether clients reach it"
    if not paths:
        return "no client reaches it"
    return "clients reach it by " + " and ".join(_path(path) for path in paths)


def _path(path: Path) -> str:
    remark = path.worry or ("best" if path.is_best else "")
    return f"{path.node} ({remark})" if remark else path.node


def _links(links: Mapping[str, bool | None]) -> str:
    words = {True: "up", False: "DOWN", None: "not known"}
    return ", ".join(f"{words[link]} on {node}" for node, link in links.items())


def _values(path: Path) -> dict[str, object]:
    return {"node": path.node, "best": path.is_best, "worry": path.worry or None}


def values(found: Sequence[SetState]) -> dict[str, object]:
    return {
        "sets": [
            {
                "set": state.each.name, "resource": state.each.resource, "state": state.whereabouts.value, "node": state.node or None,
                "home": state.each.home or None, "said": state.sentence, "disks": list(state.each.disks),
                "journal": state.each.journal or None, "cache": state.cache.value, "worry": state.worry or None,
                "ports": {port: dict(links) for port, links in state.ports.items()},
                "unsure": sorted(state.unsure),
                "volumes": {name: [_values(path) for path in paths] for name, paths in state.paths.items()},
                "files": {
                    each.name: {"directory": each.directory, "clients": each.clients, "missing": list(state.unserved[each.name])}
                    for each in state.each.shares
                },
            }
            for state in found
        ]
    }  # fmt: skip
