"""Mistakes in the parameters of `ocf:quorate:address`, and the reasons why a machine cannot add an address."""

from __future__ import annotations

from collections.abc import Mapping

_USE_STOCK = "Remove the parameter, or use ocf:heartbeat:IPaddr2"

SENTENCES: Mapping[str, str] = {
    "no-ip": "The parameter ip is missing. \nSet it to the virtual IP, such as ip=192.0.2.10",
    "not-an-ip": (
        "ip={value} is not an IPv4 or IPv6 address. \nGive the address alone, its prefix length as cidr_netmask, and "
        "its interface as nic"
    ),
    "not-unicast": "{ip} is not an address that a machine can have on a network. \nChoose a free unicast address",
    "link-local": "{ip} is link-local, so it fits every interface. \nName the interface with nic",
    "not-a-nic": "nic={value} is not the name of an interface. \nUse a name that `ip link` shows",
    "bad-label": (
        "The label {label} is invalid. \nUse one without spaces or slashes that has at most 15 characters together "
        "with the interface's name and a colon"
    ),
    "bad-netmask": (
        "cidr_netmask={value} is not a netmask for this address. \nUse a number from 1 to {maximum}, or for IPv4 a "
        "mask such as 255.255.255.0"
    ),
    "bad-broadcast": "broadcast={value} is invalid. \nUse an IPv4 address, + or -, and only for an IPv4 virtual IP",
    "bad-number": "{name}={value} is invalid. \nUse a whole number from 0 to {maximum}",
    "bad-switch": "{name}={value} is invalid. \nUse true or false",
    "no-lvs": "lvs_support is not supported, because this agent never moves an address to lo. \n" + _USE_STOCK,
    "no-address-label": (
        "lvs_ipv6_addrlabel is not supported. \nSet preferred_lft=0 instead, which also keeps the address from being "
        "chosen as a source"
    ),
    "no-unique-clone": "unique_clone_address is not supported. \nConfigure one resource for each address",
    "no-namespace": (
        "network_namespace is not supported, because this agent works only in the node's own namespace. \n" + _USE_STOCK
    ),
    "no-refresh": "arp_count_refresh is not supported, because a monitor announces nothing. \n" + _USE_STOCK,
    "no-route-lookup": (
        "{name} is not supported, because this agent finds the interface by its addresses and not by routes. \n"
        "Name the interface with nic"
    ),
    "heartbeat-address": (
        "{ip} is the heartbeat address of a node, so it must not move. \nChoose a free address as the virtual IP"
    ),
    "no-network": "No interface of this node is on the network of {ip}. \nCheck the address, or set nic and cidr_netmask",
    "no-nic": "This node has no interface {nic}. \nSet nic to a name that `ip link` shows",
    "no-netmask": "{nic} has no address on the network of {ip}, so the netmask is unknown. \nSet cidr_netmask",
    "kernel-refuses": "The kernel refuses to change {ip} on {nic}: {error}",
    "kernel-unreadable": "The kernel's addresses cannot be read: {error}",
}
