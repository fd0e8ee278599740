"""The web page: the jobs, the nodes, the decisions, and why an object has not started.

The server renders it, so that every view has a link and can be tested as text. Start with `routes.py`.

Every page is complete without JavaScript. The scripts need no library or build step: htmx and Turbo wait for
the whole response, whose slow part, the remedies, comes last. A live page fetches itself again after an
event, so one template serves the first load and the updates.
"""
