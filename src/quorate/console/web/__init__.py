"""What pages and API share: forms, refusals, and the guard in front of all routes.

A form that acts has a hidden field `FORM_TOKEN` with the value `form_token(request)`; JavaScript sends it as the header `X-Form-Token`. The
guard refuses a browser's POST without it, so no page has to look. `form_of(request)` gives the fields. Paths below `/static/` are for
everybody; each other one has `request.state.visitor`. A `Refused` that leaves a route becomes an answer by `refusal`.
"""
