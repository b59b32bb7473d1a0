"""`quorate doctor`, the cluster's safety check: gathers the facts for `core/doctor` and prints its findings."""
