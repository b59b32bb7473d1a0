"""Authentication and authorization of the console's users.

The console faces the network, so it is not trusted: it only forwards the credentials that its users send. This package
runs as root, with keys that the console cannot read. The class `Authenticator` verifies the credentials.
`console_socket` forwards to the manager, in the user's name, the requests that the user's session or token permits.
`login_socket` issues login links to users with an account on this node.
"""
