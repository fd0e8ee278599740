"""Ends a watch or a stream of events when its token has expired, or one of its rights is gone.

The check stands before sending. So an idle stream costs nothing, and no data passes without a recent check.
The client sees a normal end. Its next request gets the reason.
"""

from collections.abc import Awaitable, Callable
from typing import Final

from starlette.concurrency import run_in_threadpool
from starlette.types import Message, Send

from ganger.domain.errors import Refused

RECHECK_US: Final = 1_000_000


class _AccessEnded(Exception):
    """Stops the application. It has no handler for this error."""


async def answer_while_allowed(
    answer: Callable[[Send], Awaitable[None]],
    send: Send,
    check: Callable[[], None],
    now_us: Callable[[], int],
) -> None:
    """Let `answer` use `send` until `check`, which has just passed, raises a Refused."""
    checked_at = now_us()

    async def send_checked(message: Message) -> None:
        nonlocal checked_at
        if message.get("more_body") and now_us() - checked_at >= RECHECK_US:
            try:
                await run_in_threadpool(check)
            except Refused as refusal:
                raise _AccessEnded from refusal
            checked_at = now_us()
        await send(message)

    try:
        await answer(send_checked)
    except* _AccessEnded:
        await send({"type": "http.response.body", "body": b""})
