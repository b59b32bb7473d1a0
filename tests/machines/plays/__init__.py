"""Run Ansible plays with the collection in ansible/ on the nodes of a lab: `make demo ONLY=ansible`."""
