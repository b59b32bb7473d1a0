"""The witness `quorate-witness`, a third party that decides which partition of a split cluster continues.

Each node reports its state to it. It gives its *grant* (the right to continue) to one partition at a time, and it
controls the fence devices.

The grant is a lock of the lock service, with the same table, store and rules after a restart. `core/witness` decides
who may take it and which node is powered off. Nodes use HTTP/JSON over TLS, with one token per node.

The modules are `config` (the configuration file), `api` (the HTTP interface), `power` (the fence agents), `record` (the
audit log) and `server` (the process). The command is in `cli/quorate_witness`.
"""
