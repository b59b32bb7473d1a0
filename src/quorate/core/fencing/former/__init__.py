"""The fencing delay and the turns of releases up to 0.2.0, which a node keeps while its peer runs such a release.

Both partitions must compute the same turns, so nothing here may change.
"""
