"""What Prometheus scrapes: `/metrics`, under the names of ClusterLabs' ha_cluster_exporter, and quorate's own beside them."""
