"""What the console says at its door: to who has no session, follows the link of an alert, or sends what it cannot take."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "console": "Cluster console",
    "open": "Open the console",
    "opens": "Nothing is opened yet. The button opens the console for {hours} hours.",
    "left": "You have left the console.",
    "open-again": "To open it again, type this on a node:",
    "to-do": "What to do:",
    "no-page": "There is no such page.",
    "no-session": "This browser has no session on this node.",
    "session-ended": "Your session has ended.",
    "used-link": "This link was used already: each one works once.",
    "void-link": "This link is not valid, or its 5 minutes are over.",
    "old-link": "This link is older than a day.",
    "forged-link": "This link is not one that the cluster has sent, or it is not whole.",
    "no-keys": "This node has not heard yet who may enter. Try again in a moment.",
    "no-socket": "The console does not listen yet. Try again in a moment.",
    "no-user": "This node has no user {user}, so nobody has the rights of {user} here. Create the user, or use another one.",
    "no-groups": "This node cannot find out who {user} is: its directory service does not answer",
    "busy": "Too many requests of this user are under way. Try again in a moment.",
    "no-incident": "The cluster does not remember this incident, or does not know of it yet.",
    "nothing-yet": "Nothing is done yet. The button sends the answer.",
    "taken": "Your answer is taken: it is in the log of the cluster and is acted upon.",
    "no-answer-token": "This is not an answer's token. Use the whole link of the alert.",
    "no-manager": "The manager of this node does not answer. Use the link of another node, or `quorate answer`.",
    "many-answers": "Too many answers are being checked. Try again in a moment.",
    "foreign-origin": "This request comes from another site's page, so nothing was done.",
    "old-form": "This form is not of your present session, so nothing was done. Load the page again.",
    "too-many": "These are more than 10 requests a second. Wait a moment.",
    "body-not-json": "The body is not JSON.",
    "fields-malformed": "The fields of the request are malformed.",
    "body-too-long": "The body is too long.",
    "head-too-long": "The head of the request is too long.",
    "not-understood": "This is not a request that is understood here: {error}",
    "two-lengths": "The request names two lengths.",
    "address-malformed": "The address is malformed.",
    "only-answers": "Answers to alerts are received here, and nothing else.",
    "get-or-post": "Look at the link, or send the answer with POST.",
}
