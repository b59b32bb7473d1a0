"""`quorate storage`: commands that manage the storage sets of a pair of storage controllers.

A storage set is a RAID array on disks that both controllers (the two cluster nodes) share, together with its volumes
and exports. `model.storage.storage_sets` describes how a set is represented in the configuration.
"""
