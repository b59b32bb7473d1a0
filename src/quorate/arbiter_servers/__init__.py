"""Services for a cluster that run on a machine outside it: the lock service, and the witness that is built on it."""
