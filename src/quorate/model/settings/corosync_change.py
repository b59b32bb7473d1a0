"""Plans a settings change for a running Corosync, as a series of corosync.conf texts to write and reload.

Corosync accepts changes to nodes, links and timeouts at run time (`corosync-cfgtool -R`), but not a new address or port
for an existing link. Such a link is removed in one reload and added back in the next, while another link carries the
traffic. This was tested with 3.1.7. Link 0 must be in the file whenever Corosync starts.

The rest of the file (logging, options, a quorum device, comments) is preserved.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

import msgspec

from quorate.model.sentences import Sentence, say
from quorate.model.settings import Settings, UdpLink
from quorate.model.settings import corosync as corosync_conf

_TIMEOUT_KEYS = ("token", "token_coefficient", "token_retransmits_before_loss_const", "consensus")

_BAD_TOKEN_CODES = ("conf.token-short", "conf.token-refused")


class ReloadPlan(msgspec.Struct, frozen=True):
    """The steps that bring a running Corosync to new settings."""

    step_texts: tuple[str, ...]  # the texts to write and reload, in order
    final_text: str  # the text that must be in place at the next start
    problem: Sentence | None = None  # set if reloads cannot reach `final_text`, so that Corosync needs a restart
    is_required: bool = True  # the new settings require the change; False if it only improves the link timeouts


def plan_reloads(text: str, current: Settings, target: Settings) -> ReloadPlan:
    """Plan the reloads from the corosync.conf `text` to one for the `target` settings.

    Raises ConfError if the text is invalid, and LocalizedError if Corosync cannot support the settings.
    """
    corosync_conf.format_conf(target)  # only to raise LocalizedError for unsupported settings
    root = corosync_conf.parse_conf(text, "corosync.conf")
    errors = [problem for problem in corosync_conf.check_conf(text, target) if problem.severity == "error"]
    relevant_values = [
        (
            settings.nodes,
            settings.links,
            settings.quorum,
            settings.token_ms,
            corosync_conf.needs_two_node(settings, root),
        )
        for settings in (current, target)
    ]
    if not errors and relevant_values[0] == relevant_values[1]:
        updated_text = update_pings(text, target)
        return ReloadPlan((updated_text,) if updated_text != text else (), updated_text, is_required=False)
    links = corosync_conf.udp_links_by_number(target)
    keeps_timeouts = current.token_ms == target.token_ms and not any(
        error.description.code in _BAD_TOKEN_CODES for error in errors
    )
    moved_links = tuple(number for number, link in links.items() if _is_link_moved(root, number, link))
    final_text = _rewrite_conf(text, root, target, links, keeps_timeouts)
    if not moved_links:
        return ReloadPlan((final_text,), final_text)
    unchanged_links = {number: link for number, link in links.items() if number not in moved_links}
    remaining_links = [number for number in unchanged_links if _addresses(root, number)]
    if remaining_links:
        return ReloadPlan((_rewrite_conf(text, root, target, unchanged_links, keeps_timeouts), final_text), final_text)
    return ReloadPlan((), final_text, say("conf.link-moved", links=tuple(links[number].name for number in moved_links)))


def update_pings(text: str, settings: Settings) -> str:
    """Return the file with outdated generated timeouts replaced.

    Earlier releases of quorate wrote timeouts that can make links fail or keep Corosync from starting.

    A user's values are kept. A file with errors is returned unchanged, so that it still matches the error messages.
    """
    try:
        root = corosync_conf.parse_conf(text, "corosync.conf")
        links = corosync_conf.udp_links_by_number(settings)
        if not corosync_conf.has_outdated_pings(root, links):
            return text
        updated_text = _rewrite_conf(text, root, settings, links, keeps_timeouts=corosync_conf.is_token_accepted(root))
    except ValueError:
        return text
    has_errors = any(problem.severity == "error" for problem in corosync_conf.check_conf(updated_text, settings))
    return text if has_errors else updated_text


def _addresses(root: corosync_conf.Section, number: int) -> dict[str, str]:
    """Return the addresses that the file has for a link, by node name."""
    nodes = root.merged_section("nodelist").subsections("node")
    addresses = {node.values.get("name", ""): node.values.get(f"ring{number}_addr", "") for node in nodes}
    return {name: address for name, address in addresses.items() if address}


def _is_link_moved(root: corosync_conf.Section, number: int, link: UdpLink) -> bool:
    """Return whether the link is in the file with a different port or address."""
    old_addresses = _addresses(root, number)
    if not old_addresses:
        return False
    port = corosync_conf.interface_values(root, number).get("mcastport") or str(corosync_conf.PORT_DEFAULT + number)
    return port != str(link.port) or any(
        old_addresses[name] != link.addresses[name] for name in old_addresses if name in link.addresses
    )


def _rewrite_conf(
    text: str, root: corosync_conf.Section, settings: Settings, links: Mapping[int, UdpLink], keeps_timeouts: bool
) -> str:
    """Return the file with its nodes, links and timeouts replaced."""
    totem = [] if "link_mode" in root.merged_section("totem").values else [f"    {corosync_conf.LINK_MODE_LINE}"]
    totem += [] if keeps_timeouts else corosync_conf.format_timeout_lines(settings.token_ms)
    for number, link in links.items():
        totem += corosync_conf.format_interface_lines(
            number, link, settings.token_ms, corosync_conf.interface_values(root, number), len(links) == 1
        )
    quorum = [f"    expected_votes: {sum(node.votes for node in settings.nodes)}"] if 0 not in links else []
    quorum += ["    two_node: 1"] if corosync_conf.needs_two_node(settings, root) else []
    quorum += [f"    wait_for_all: {int(settings.quorum.wait_for_all)}"]  # otherwise two_node enables it
    omitted_keys = {("totem", key) for key in _TIMEOUT_KEYS if not keeps_timeouts}
    omitted_keys |= {("quorum", key) for key in ("expected_votes", "two_node", "wait_for_all")}
    lines = list(_filter_lines(text, omitted_keys, {"totem": totem, "quorum": quorum}))
    return "\n".join([*lines, *corosync_conf.format_nodelist_lines(settings, links), ""])


def _filter_lines(
    text: str, omitted_keys: Collection[tuple[str, str]], added_lines: dict[str, list[str]]
) -> Iterator[str]:
    """Yield all lines except the node list, the interfaces and `omitted_keys`.

    The lines in `added_lines` are appended to the first section with the corresponding name.
    """
    path: list[str] = []
    skip_depth = 0  # the depth of the section that is being skipped; 0: none
    for line in text.rstrip().splitlines():
        stripped = line.strip()
        if stripped.endswith("{") and not stripped.startswith("#"):
            path.append(stripped[:-1].strip())
            if not skip_depth and (path == ["nodelist"] or path == ["totem", "interface"]):
                skip_depth = len(path)
        elif stripped == "}":
            if skip_depth == len(path):
                skip_depth = 0
                path.pop()
                continue
            if len(path) == 1:
                yield from added_lines.pop(path[0], [])
            path.pop()
        elif len(path) == 1 and (path[0], stripped.partition(":")[0].strip()) in omitted_keys:
            continue
        elif stripped.startswith(corosync_conf.TIMEOUTS_COMMENT_PREFIX) and ("totem", "token") in omitted_keys:
            continue
        if not skip_depth:
            yield line
