"""The lock service `quorate-arbiter`: runs outside the cluster, on one machine, and grants each lock to one holder at a time.

`core/locks` decides; here are its configuration file, who may ask (`access`), the disk (`store`, `sqlite_store`, `etcd_store`), the one
queue in which requests are decided and written (`service`), HTTP (`api`, `openapi`) and the command.
"""
