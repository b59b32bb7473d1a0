"""The simulation campaign for membership and ordered messaging. It runs only the engines (the layer that replaces
Corosync), with stubs in place of the resource managers.
"""
