"""Ansible plays on nodes of a laboratory, with the collection in ansible/: `make demo-ansible`."""
