"""Other settings for a Corosync that runs: the texts of corosync.conf to be reloaded one after the other.

Corosync takes nodes, links and times while it runs (`corosync-cfgtool -R`), but no other address or port for a link that it has:
such a link goes with one reload and comes back with the next, while another one carries the cluster. Tried with 3.1.7. Its link 0
has to be in the file at every start.

What else stands in the file (log, options, a quorum device) is kept, comments too.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

import msgspec

from quorate.model.sentences import Sentence, say
from quorate.model.settings import Settings, UdpLink
from quorate.model.settings import corosync as corosync_conf

_TIMES = ("token", "token_coefficient", "token_retransmits_before_loss_const", "consensus")

_BAD_TOKEN = ("conf.token-short", "conf.token-refused")


class ReloadPlan(msgspec.Struct, frozen=True):
    """How a running Corosync gets to other settings. `steps`: texts to write and reload; `final`: what has to be there at the next start;
    `problem`: why the last of `steps` is not `final`; `is_asked`: whether the settings need it, and not only the links better times."""

    steps: tuple[str, ...]
    final: str
    problem: Sentence | None = None
    is_asked: bool = True


def plan(text: str, present: Settings, following: Settings) -> ReloadPlan:
    """Plan the way from a corosync.conf to one for the `following` settings. Raises ConfError for a file that is none, SaidError for
    settings that Corosync cannot do."""
    corosync_conf.write(following)
    root = corosync_conf.parse(text, "corosync.conf")
    faults = [each for each in corosync_conf.check(text, following) if each.severity == "error"]
    facts = [
        (each.nodes, each.links, each.quorum, each.token_ms, corosync_conf.is_pair(each, root))
        for each in (present, following)
    ]
    if not faults and facts[0] == facts[1]:
        better = corrected(text, following)
        return ReloadPlan((better,) if better != text else (), better, is_asked=False)
    links = corosync_conf.rings(following)
    keeps_times = present.token_ms == following.token_ms and not any(each.what.code in _BAD_TOKEN for each in faults)
    moved = tuple(number for number, link in links.items() if _is_moved(root, number, link))
    final = _rewritten(text, root, following, links, keeps_times)
    if not moved:
        return ReloadPlan((final,), final)
    steady = {number: link for number, link in links.items() if number not in moved}
    carried = [number for number in steady if _addresses(root, number)]
    if carried:
        return ReloadPlan((_rewritten(text, root, following, steady, keeps_times), final), final)
    return ReloadPlan((), final, say("conf.link-moved", links=tuple(links[number].name for number in moved)))


def corrected(text: str, chosen: Settings) -> str:
    """The file without times that an earlier version of quorate wrote, and with which links die or Corosync does not start. What a
    person has written stays, and so does a file with faults, for whoever reads about them."""
    try:
        root = corosync_conf.parse(text, "corosync.conf")
        links = corosync_conf.rings(chosen)
        if not corosync_conf.is_outdated(root, links):
            return text
        made = _rewritten(text, root, chosen, links, keeps_times=corosync_conf.is_taken(root))
    except ValueError:
        return text
    has_faults = any(each.severity == "error" for each in corosync_conf.check(made, chosen))
    return text if has_faults else made


def _addresses(root: corosync_conf.Section, number: int) -> dict[str, str]:
    """The addresses of a link in the file, by node."""
    nodes = root.merged("nodelist").all("node")
    found = {node.values.get("name", ""): node.values.get(f"ring{number}_addr", "") for node in nodes}
    return {name: address for name, address in found.items() if address}


def _is_moved(root: corosync_conf.Section, number: int, link: UdpLink) -> bool:
    before = _addresses(root, number)
    if not before:
        return False
    port = int(corosync_conf.interface(root, number).get("mcastport", corosync_conf.PORT_DEFAULT + number))
    return port != link.port or any(before[name] != link.addresses[name] for name in before if name in link.addresses)


def _rewritten(
    text: str, root: corosync_conf.Section, chosen: Settings, links: Mapping[int, UdpLink], keeps_times: bool
) -> str:
    """The file with these nodes, links and times."""
    totem = [] if "link_mode" in root.merged("totem").values else [f"    {corosync_conf.LINK_MODE}"]
    totem += [] if keeps_times else corosync_conf.time_lines(chosen.token_ms)
    for number, link in links.items():
        totem += corosync_conf.interface_lines(
            number, link, chosen.token_ms, corosync_conf.interface(root, number), len(links) == 1
        )
    quorum = [f"    expected_votes: {sum(node.votes for node in chosen.nodes)}"] if 0 not in links else []
    quorum += ["    two_node: 1"] if corosync_conf.is_pair(chosen, root) else []
    quorum += [f"    wait_for_all: {int(chosen.quorum.wait_for_all)}"]  # else two_node switches it on
    left_out = {("totem", key) for key in _TIMES if not keeps_times}
    left_out |= {("quorum", key) for key in ("expected_votes", "two_node", "wait_for_all")}
    lines = list(_kept(text, left_out, {"totem": totem, "quorum": quorum}))
    return "\n".join([*lines, *corosync_conf.nodelist_lines(chosen, links), ""])


def _kept(text: str, left_out: Collection[tuple[str, str]], added: dict[str, list[str]]) -> Iterator[str]:
    """All lines but the node list, the interfaces and these keys; `added` ends the first section of its name."""
    path: list[str] = []
    gone = 0  # the depth at which a section that is left out began
    for line in text.rstrip().splitlines():
        word = line.strip()
        if word.endswith("{") and not word.startswith("#"):
            path.append(word[:-1].strip())
            if not gone and (path == ["nodelist"] or path == ["totem", "interface"]):
                gone = len(path)
        elif word == "}":
            if gone == len(path):
                gone = 0
                path.pop()
                continue
            if len(path) == 1:
                yield from added.pop(path[0], [])
            path.pop()
        elif len(path) == 1 and (path[0], word.partition(":")[0].strip()) in left_out:
            continue
        elif word.startswith(corosync_conf.TIMES_COMMENT) and ("totem", "token") in left_out:
            continue
        if not gone:
            yield line
