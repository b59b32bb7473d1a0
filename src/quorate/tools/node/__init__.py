"""The files and programs of the local node, as commands use them."""
