"""The supervisor: starts the processes of a node and watches them."""
