"""Who may enter the console, and what each visitor may ask the cluster.

The console faces a network, so it is not believed: it hands on what its visitors have sent. Here, with root's rights and with keys that the
console cannot read, `judge` finds out who they are, and `console_socket` passes the requests that their session or token permits on to
the manager in their name. `login_socket` gives links to those who have an account on this node.
"""
