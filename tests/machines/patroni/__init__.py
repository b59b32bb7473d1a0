"""Test PostgreSQL with stock Patroni on two lab nodes that lose power and network while clients write.

Patroni uses either quorate's store or, for comparison, etcd on the same two nodes.
"""
