"""The subset of etcd's JSON API that Patroni uses, for programs on this node.

It runs as an unprivileged process that only translates requests for the store.
"""
