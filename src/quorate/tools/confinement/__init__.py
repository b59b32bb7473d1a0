"""`quorate confinement` and the matching check of `quorate doctor`: which processes SELinux or AppArmor confines, and
what they were denied.
"""
