"""An application that asks for the tokens of a file."""

from pathlib import Path
from typing import Any

import yaml

from ganger.api.access import AccessPolicy
from ganger.api.auth.token_file import TokenFile
from support.running.api_world import Api


def token_of(user: str) -> str:
    return f"secret-of-the-user-{user}"


def bearer(user: str) -> dict[str, str]:
    """The headers of a request by `user`."""
    return {"Authorization": f"Bearer {token_of(user)}"}


def write_tokens(folder: Path, **users: dict[str, Any]) -> Path:
    """A file of tokens for `users`, such as `ada={"namespaces": ["a"]}`."""
    path = folder / "tokens.yaml"
    entries = [{"user": user, "token": token_of(user)} | entry for user, entry in users.items()]
    path.write_text(yaml.safe_dump({"tokens": entries}))
    return path


def require_tokens(api: Api, folder: Path, **users: dict[str, Any]) -> None:
    """From now on `api` answers only `users`, which are as for `write_tokens`."""
    file = TokenFile(write_tokens(folder, **users), "default", api.clock.now)
    api.app.state.policy = AccessPolicy(file, now_us=api.clock.now)
