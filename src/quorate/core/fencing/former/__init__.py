"""The rules of the fence race in earlier releases, which a node keeps while its peer runs such a release.

Both partitions must compute the same turns, so nothing here may change.
"""
