"""`quorate invite` and `quorate join`: a new node gets quorate.toml and the cluster key from a node that has them."""
