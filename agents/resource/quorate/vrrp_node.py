"""Observes what keepalived's state depends on. Most of it is read locally, so it is known without the cluster."""

import array
import errno
import fcntl
import os
import re
import socket
import struct

from ocf_contract import Failure, Marker, run
from user_scripts import SHORTAGE_ERRNOS

_QUERY_SECONDS = 1
# Source: rtnetlink(7), netdevice(7).
_NEW_ADDRESS, _GET_ADDRESS, _REQUEST, _ADDRESS_ATTRIBUTE = 20, 22, 0x1, 1
_HEADER = struct.Struct("IHH8x")
_SIOCGIFCONF = 0x8912
_IFREQ = struct.Struct(f"16s4x4s{struct.calcsize('LLHBBB0L') - 8}x")  # struct ifreq: the label and the address


class LocalNode:
    """This node, as one service sees it. `member` is the ID of the service's ocf:quorate:notify."""

    def __init__(self, member, settings):
        self._settings, self.is_holder = settings, member_marker(member).exists

    def verdict(self, kind, subject):
        """Return "1" if a tracked check or interface is fine, "0" if it is not, and None if that is unknown."""
        if kind == "interfaces":
            return str(int(has_carrier(subject)))
        return next(iter(Marker(f"check-{subject}").names), None)

    def has_carrier(self):
        return all(map(has_carrier, self._settings["nics"]))

    def is_leaving(self):
        return is_leaving()


def member_marker(member):
    return Marker(f"notify-{member}")


def node_attribute(name):
    """Return the value of an attribute of this node, or None if it has none or the cluster does not answer."""
    try:
        match = re.search(r' value="([^"]*)"', run("attrd_updater", "--query", "--name", name))
    except (Failure, OSError):
        return None
    return match[1] if match else None


def is_leaving():
    return node_attribute("shutdown") not in (None, "", "0")


def first_addresses(member, *, unless_stopping=False):
    """Return the `ip` values of the first address in a member's group, or none if the cluster does not answer at once.

    With `unless_stopping`, an address has none if its stop is under way or has failed.
    """
    import subprocess  # imported late: the monitors run no command

    path = f"//group[primitive/@id='{member}']/primitive[@type='address' or @type='IPaddr2'][1]"
    if unless_stopping:
        path += "[not(@id=//lrm_resource[lrm_rsc_op[@operation='stop'][@rc-code!='0']]/@id)]"
    words = ["cibadmin", "--query", "--xpath", f"{path}/instance_attributes/nvpair[@name='ip']"]
    try:
        answer = subprocess.run(words, capture_output=True, text=True, timeout=_QUERY_SECONDS, check=True).stdout
        return [ip for ip in re.findall(r' value="([^"]*)"', answer) if pack_address(ip)]
    except (subprocess.SubprocessError, OSError):
        return []


def has_carrier(nic):
    try:
        with open(f"/sys/class/net/{os.path.basename(nic)}/carrier") as file:
            return file.read().strip() == "1"
    except OSError as error:
        if error.errno in SHORTAGE_ERRNOS:
            raise
        return False  # The interface is down or missing.


def pack_address(ip):
    """Return the family and the bytes of an IP address. Raises OSError if it is none."""
    family = socket.AF_INET6 if ":" in ip else socket.AF_INET
    return family, socket.inet_pton(family, ip)


def has_address(ip):
    """Return True unless the kernel says that no interface has this address.

    A bind would always succeed with ip_nonlocal_bind, and a netlink dump skips addresses while others are deleted.
    """
    try:
        return _find_address(ip, "")
    except OSError:
        return True


def has_address_on(ip, nics):
    """Return True only if the kernel says that one of these interfaces has this address."""
    try:
        return any(_find_address(ip, nic) for nic in nics or [""])
    except OSError:
        return False


def _find_address(ip, nic):
    """Return whether this interface, or any for "", has the address. Raises OSError."""
    family, packed = pack_address(ip)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as kernel:
        return (_has_ipv6_address if family == socket.AF_INET6 else _has_ipv4_address)(kernel, packed, nic)


def _has_ipv4_address(kernel, packed, nic):
    buffer = array.array("B", bytes(64 * _IFREQ.size))
    while True:
        request = struct.pack("iP", len(buffer), buffer.buffer_info()[0])
        length, _ = struct.unpack("iP", fcntl.ioctl(kernel, _SIOCGIFCONF, request))
        if length < len(buffer):
            labels = [label for label, address in _IFREQ.iter_unpack(buffer[:length]) if address == packed]
            return any(nic in ("", os.fsdecode(label).rstrip("\0").partition(":")[0]) for label in labels)
        buffer *= 4


def _has_ipv6_address(kernel, packed, nic):
    index = socket.if_nametoindex(nic) if nic else 0
    body = struct.pack("B3xIHH16s", socket.AF_INET6, index, 4 + len(packed), _ADDRESS_ATTRIBUTE, packed)
    kernel.send(_HEADER.pack(_HEADER.size + len(body), _GET_ADDRESS, _REQUEST) + body)
    reply = kernel.recv(65536)
    is_found = _HEADER.unpack_from(reply)[1] == _NEW_ADDRESS
    # EOPNOTSUPP comes from a kernel without IPv6.
    return is_found or -struct.unpack_from("i", reply, _HEADER.size)[0] not in (errno.EADDRNOTAVAIL, errno.EOPNOTSUPP)
