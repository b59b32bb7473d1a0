"""Finds the outdated copies of /etc/hosts and /etc/resolv.conf in a service's chroot, such as /var/spool/postfix."""

from __future__ import annotations

import os
from collections.abc import Collection, Iterator

from quorate.model.readiness import ReadinessFact

from . import local_services, network
from .paths import ServicePathFinder, is_below, read_text_file

_POSTFIX_QUEUES = "/var/spool/postfix"  # Each is a chroot even before anything has been copied there.


def stale_copy_facts(path_finder: ServicePathFinder, skipped_paths: Collection[str]) -> Iterator[ReadinessFact]:
    """Yield the name servers, and each host that the service names, if a chroot among its paths has other ones."""
    for root in path_finder.paths:
        directory = os.path.join(root, "etc")
        if is_below(root, skipped_paths) or is_below(directory, skipped_paths):
            continue
        real_directory = os.path.realpath(directory)
        if real_directory == "/etc" or is_below(real_directory, skipped_paths) or not os.path.isdir(directory):
            continue
        hosts_copy, resolver_copy = f"{directory}/hosts", f"{directory}/resolv.conf"
        if root.startswith(_POSTFIX_QUEUES) or os.path.lexists(hosts_copy):
            addresses = network.addresses_by_name(read_text_file(hosts_copy) or "")
            for host in network.host_name_facts(path_finder.texts.values()):
                if addresses.get(host.name) != host.value:
                    yield ReadinessFact("stale-copy", host.name, hosts_copy, network.HOSTS_FILE)
        if root.startswith(_POSTFIX_QUEUES) or os.path.lexists(resolver_copy):
            if _name_servers(resolver_copy) != _name_servers(local_services.RESOLVER_FILE):
                yield ReadinessFact("stale-copy", "nameserver", resolver_copy, local_services.RESOLVER_FILE)


def _name_servers(path: str) -> set[str]:
    return set(local_services.NAME_SERVER.findall(read_text_file(path) or ""))
