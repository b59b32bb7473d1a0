"""What `ocf:quorate:address` does on the machine. The decisions are made in `core/addresses`.

- `rtnetlink` reads and writes the kernel's interfaces and addresses.
- `snapshot` makes sure that a change in the kernel's tables hides no entry from the reader.
- `local` finds a virtual IP among them, and adds and removes it.
- `wire` sends and hears ARP and NDP packets.
- `multicast` makes the NIC and the switch pass the NDP packets on.
- `program` is the agent as a program. In a manager, `host/manager/address_driver` executes the actions instead.
"""
