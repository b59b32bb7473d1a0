"""The third-party witness `quorate-witness`: each node writes its state to it, it grants to one side at a time, and it holds
the power switches.

The grant is a lock of the lock service (same table, same store, same rules after a restart); `core/witness` decides who may
take it and whose power is cut. HTTP/JSON over TLS, a token for each node. `config` the file, `api` the interface,
`power` the fence agents, `record` what was done, `server` the process, `command` the command.
"""
