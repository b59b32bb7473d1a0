"""The console's HTML pages, designed for an on-call administrator who opens them on a phone at night.

Each page is rendered completely on the server, so everything works without JavaScript. With JavaScript, the page
updates as the cluster changes (`static/page.js`). Pages are built as element trees, never as strings, so text from the
configuration or from an agent cannot inject HTML.
"""
