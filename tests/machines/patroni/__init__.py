"""PostgreSQL with stock Patroni on two nodes of a laboratory, which lose their power and their cables while programs write: with quorate's
store, and with etcd on the same two nodes."""
