"""Services that support a cluster from a machine outside it: the lock service, and the witness that is built on it."""
