"""The pages of the console, for a person who is called at night and opens them on a telephone.

The server makes each page complete; a browser without JavaScript can do everything. With it the page follows the cluster
(`static/page.js`). Pages are trees, never strings, so a text of the configuration or of an agent stays text.
"""
