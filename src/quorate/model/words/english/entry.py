"""Texts of the web console: its login pages, the pages that links in alerts open, and its HTTP errors.

An "answer" is an operator's decision, such as "Fail over now", sent through a link in an alert.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "console": "Cluster console",
    "open": "Open the console",
    # shown before the user presses the button
    "opens": "Nothing is opened yet. The button opens the console for {hours} hours.",
    "left": "You have logged out.",  # after a logout
    "open-again": "To open it again, run this on a node:",
    "to-do": "What to do:",
    "no-page": "There is no such page.",
    "needs-user": "This request requires a signed-in user",
    "no-configuration": "The manager did not return the configuration",
    "unknown-token": "This token is not known here, or it was revoked.",
    "expired-token": "The token {name} has expired. Create another one.",
    "no-session": "This browser has no session on this node.",
    "session-ended": "Your session has expired.",
    "used-link": "This link has already been used: each link works once.",
    "void-link": "This link is not valid, or it has expired after 5 minutes.",
    "old-link": "This link is older than a day.",
    "forged-link": "This link was not sent by the cluster, or it is incomplete.",
    "no-keys": "This node does not know yet who may log in. Try again in a moment.",
    "no-socket": "The console is not listening yet. Try again in a moment.",
    "no-user": (
        "This node has no user {user}, so the permissions of {user} do not apply here. Create the user, or use "
        "another one."
    ),
    "no-groups": "This node cannot look up the user {user}: its directory service does not answer",
    "busy": "Too many requests from this user are in progress. Try again in a moment.",
    "no-incident": "The cluster does not remember this incident, or does not know of it yet.",
    "nothing-yet": "Nothing has been done yet. The button sends the answer.",
    # the answer was accepted
    "taken": "Your answer was accepted: it is in the cluster's log and is being acted on.",
    "no-answer-token": "This is not an answer token. Use the complete link from the alert.",
    # the manager is quorate's main daemon
    "no-manager": "The manager of this node does not answer. Use the link of another node, or `quorate answer`.",
    "many-answers": "Too many answers are being checked. Try again in a moment.",
    "foreign-origin": "This request comes from another site's page, so nothing was done.",
    "old-form": "This form does not belong to your current session, so nothing was done. Reload the page.",
    "too-many": "More than 10 requests per second were sent. Wait a moment.",
    "body-not-json": "The body is not JSON.",
    "fields-malformed": "The fields of the request are malformed.",
    "body-too-long": "The body is too long.",
    "head-too-long": "The request headers are too long.",
    "not-understood": "The request is not valid: {error}",
    "two-lengths": "The request specifies two content lengths.",
    "address-malformed": "The address is malformed.",
    "only-answers": "This address accepts only answers to alerts.",
    "get-or-post": "Open the link, or send the answer with POST.",
}
