"""The HTTP API: Kubernetes' routes for its kinds, ganger's routes under `/ganger/v1`, and the web page.

Start with `app.py`, which puts the routes and the middleware together. `server.py` runs them.
"""

from typing import TYPE_CHECKING

if not TYPE_CHECKING:  # else a type checker would accept any name

    def __getattr__(name: str) -> object:
        if name == "create_app":  # `from … import` would drop the text of an AttributeError
            raise ImportError("ganger.api has no 'create_app': use ganger.asgi.create_app")
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
