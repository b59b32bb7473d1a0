"""The Prometheus endpoint `/metrics`. It serves the metrics of ClusterLabs' ha_cluster_exporter under the same names,
plus quorate's own.
"""
