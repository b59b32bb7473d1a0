"""The witness `quorate-witness`, a third party that decides which partition of a split cluster continues.

The nodes report their state to the witness over HTTP/JSON with TLS, each with its own token. The witness gives its
*grant* (the right to continue) to one partition at a time, and powers off the other nodes through their fence devices.
`arbiter_servers/core/witness` makes these decisions.

The grant is implemented as a lock with a lease, using the code of the lock service in `../lock_service`.

The modules are `config` (the configuration file), `api` (the HTTP interface), `power` (the fence agents),
`fencing_marks` (the stored targets of power commands), `record` (the audit log) and `server` (the process). The command
is in `cli/quorate_witness`.
"""
