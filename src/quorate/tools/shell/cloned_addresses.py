"""How a commit treats the clone of a virtual IP: the agent changes with the clone, or the commit is refused.

A globally unique clone of an address is served by `ocf:quorate:SharedAddress`. When the clone is deleted, the address
gets an ordinary agent again. Both are always reported. Clones that the commit does not change are left alone.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterator, Mapping

from lxml import etree

from quorate.model.addresses.reports import ADDRESS_AGENT
from quorate.model.cib import Cib
from quorate.model.cib.overlap import overlap_declarations
from quorate.model.values import is_true

from ..commands import shared_addresses
from ..commands.shared_addresses import SHARED_AGENT, STOCK_AGENT, ClonedAddress, agent_of, is_in_unique_clone
from .agent_checks import ConfigFinding
from .language.kinds import Element

_AGENT_DIRECTORIES = "/usr/sbin:/sbin:/usr/bin:/bin"  # where the agent looks for nft, besides PATH


def has_nft(environ: Mapping[str, str]) -> bool:
    return shutil.which("nft", path=f"{environ.get('PATH', '')}:{_AGENT_DIRECTORIES}") is not None


def convert_addresses(original: Cib, staged: Cib, environ: Mapping[str, str]) -> list[str]:
    """Change the agent of each address that enters or leaves a load-sharing clone, and return what was done."""
    reports = []
    for address in list(shared_addresses.cloned_addresses(staged.configuration)):
        if _is_changed(original, address.clone) and not _obstacle(address, environ):
            has_notify = is_true(shared_addresses.clone_meta(address.clone, "notify"))
            dropped = shared_addresses.convert_to_shared(address.primitive)
            reports.append(
                f"{address.primitive_id} is now served by {SHARED_AGENT}, because {address.agent} cannot share an "
                f"address between nodes{_format_dropped(dropped)}"
                + ("" if has_notify else "; with notify=true on the clone, a lost node's clients are served sooner")
            )
    for primitive in list(_uncloned_addresses(original, staged)):
        name = primitive.get("id", "")
        if shared_addresses.has_plain_parameters(primitive):
            agent = ADDRESS_AGENT if overlap_declarations(staged.root).is_harmless(name) else STOCK_AGENT
            dropped = shared_addresses.convert_to_single(primitive, agent)
            reports.append(f"{name} is no longer shared, and is now served by {agent}{_format_dropped(dropped)}")
    if reports:
        staged.invalidate_caches()
    return reports


def check_addresses(original: Cib, staged: Cib, environ: Mapping[str, str], now: int) -> Iterator[ConfigFinding]:
    """Yield a finding for each address that a clone cannot serve, or that cannot leave its clone yet.

    It is an error if the commit would take a served address away, or asks for load sharing that cannot work.
    """
    known_ids = {address.primitive_id for address in shared_addresses.cloned_addresses(original.configuration)}
    for address in shared_addresses.cloned_addresses(staged.configuration):
        problem, obstacle = shared_addresses.format_problem(address), _obstacle(address, environ)
        is_new = address.primitive_id not in known_ids
        is_error = is_new and (address.is_unique or original.find_configured(address.primitive_id) is not None)
        if obstacle:
            text = f"{problem}, and {SHARED_AGENT} {obstacle}"
        elif _is_changed(original, address.clone):
            text, is_error = f"{problem}; the commit changes the agent to {SHARED_AGENT}", False
        else:
            text = f"{problem}; use {SHARED_AGENT}: crm configure edit {address.primitive_id}"
        yield ConfigFinding(is_error=is_error, message=text, source_id=address.clone_id, is_note=not is_error)
    for primitive in _shared_primitives(original):
        name, clone_id = primitive.get("id", ""), next(primitive.iterancestors("clone")).get("id")
        successor = staged.find_configured(name)
        # The ordinary agent's probe would find the address while the instances still stop, and take it for its own.
        if successor is not None and not is_in_unique_clone(successor) and _has_running_instance(original, name, now):
            text = f"{name} is still shared by several nodes; stop that first: crm -w resource stop {clone_id}"
            yield ConfigFinding(is_error=True, message=text, source_id=name)


def _obstacle(address: ClonedAddress, environ: Mapping[str, str]) -> str:
    return shared_addresses.sharing_obstacle(address) or (
        "" if has_nft(environ) else "needs the program nft: install the package nftables on all nodes"
    )


def _is_changed(original: Cib, clone: Element) -> bool:
    former = original.find_configured(clone.get("id", ""))
    return former is None or etree.tostring(former, with_tail=False) != etree.tostring(clone, with_tail=False)


def _shared_primitives(cib: Cib) -> Iterator[Element]:
    for primitive in cib.configuration.iterfind("resources/clone//primitive"):
        if agent_of(primitive) == SHARED_AGENT and is_in_unique_clone(primitive):
            yield primitive


def _uncloned_addresses(original: Cib, staged: Cib) -> Iterator[Element]:
    """Yield each staged SharedAddress that was in a clone, and is in none now."""
    for former in _shared_primitives(original):
        primitive = staged.find_configured(former.get("id", ""))
        if primitive is not None and agent_of(primitive) == SHARED_AGENT:
            if next(primitive.iterancestors("clone"), None) is None:
                yield primitive


def _has_running_instance(cib: Cib, name: str, now: int) -> bool:
    from quorate.core.scheduler import unpack

    instances = (rsc for rsc in unpack(cib.copy().root, now).all_resources if rsc.id.rpartition(":")[0] == name)
    return any(rsc.running_on for rsc in instances)


def _format_dropped(names: list[str]) -> str:
    return f" (dropped: {', '.join(names)})" if names else ""
