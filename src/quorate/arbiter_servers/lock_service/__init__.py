"""The lock service `quorate-arbiter`. It runs on one machine outside the cluster, and grants each lock to one holder at
a time.

The decisions are made in `arbiter_servers/core/locks`. This package has the configuration file (`config`),
authentication (`access`), persistence (`store`, `sqlite_store`, `etcd_store`), the queue in which requests are decided
and written (`service`), the HTTP API (`api`, `openapi`) and the process (`server`). The command is in
`cli/quorate_arbiter`.
"""
