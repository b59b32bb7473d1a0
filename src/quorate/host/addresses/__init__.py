"""What `ocf:quorate:address` does on the machine. The decisions are made in `core/addresses`.

- `rtnetlink` reads and writes the kernel's interfaces and addresses.
- `local` finds a virtual IP among them, and adds and removes it.
- `wire` sends and hears ARP and NDP packets.
- `program` is the agent as a program. In a manager, `host/manager/address_driver` executes the actions instead.
"""
