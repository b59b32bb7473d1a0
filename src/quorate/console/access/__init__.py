"""Access to the web console: signing in and out, the links in alerts, and the authentication of users through the
node's peer RPC service.
"""
