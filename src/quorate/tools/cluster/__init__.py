"""What commands ask the nodes of a cluster, apart from the CIB."""
