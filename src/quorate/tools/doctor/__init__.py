"""`quorate doctor`, the cluster's safety check: gathers the facts for `diagnosis/doctor` and prints its findings."""
