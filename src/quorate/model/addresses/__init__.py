"""Virtual IPs: the parameters of `ocf:quorate:address`, and what the nodes report about each address."""
