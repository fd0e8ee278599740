"""Formats times and resources for the pages. Times are in UTC."""

import re
from collections.abc import Callable, Iterable
from datetime import UTC, datetime
from functools import partial
from typing import Final

from markupsafe import Markup, escape

from ganger.domain.kube.readable_amounts import readable_quantity
from ganger.domain.kube.times import format_day, needs_year, rfc3339_micro, strip_zero_micros
from ganger.history.timeline import GPU_CARDS

CARDS: Final = "gpu-cards"
"""Stands for the `gpus` of a timeline where a resource is chosen."""

JOBS: Final = "jobs"
"""Stands for the number of jobs where a resource is chosen."""

_TIME = re.compile(r'(?<![">])\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z')
_CODE = re.compile(r"(?<!`)`([^`\n]+)`(?!`)")
_GPU: Final = "nvidia.com/gpu"
"""Only this one is shortened, so that two resources of a cluster never look alike."""
_GPUS = re.compile(rf"\b(\d+) {re.escape(_GPU)}(?![\w-]|\.\w)")


def format_short_time(moment: str, *, seconds: bool = False, year: bool = False, today: str = "") -> str:
    """An RFC 3339 time as `14 Jan 06:43`, with its year if that is asked for, or if `today` is far from it.

    A text that is no time stays as it is.
    """
    try:
        time = datetime.fromisoformat(moment).astimezone(UTC)
    except ValueError:  # the messages of other schedulers can have anything
        return moment
    year = year or needs_year(time, datetime.fromisoformat(today) if today else time)
    return f"{format_day(time, year=year)} {time:%H:%M{':%S' if seconds else ''}}"


def format_url_time(at: int) -> str:
    """Format a time in microseconds for the address of a page."""
    return strip_zero_micros(rfc3339_micro(at))


def html_time_element(moment: str, *, seconds: bool = False, year: bool = False, today: str = "") -> Markup:
    """Return a `<time>` element with the short time, and the exact one as tooltip; empty for no time."""
    if not moment:
        return Markup()
    shown = format_short_time(moment, seconds=seconds, year=year, today=today)
    return Markup('<time datetime="{0}" title="{0}">{1}</time>').format(strip_zero_micros(moment), shown)


def wrap_times_in_html(text: str, today: str = "") -> Markup:
    """Escape `text` as HTML, and wrap each RFC 3339 time in a `<time>` element."""
    wrap = partial(html_time_element, seconds=True, today=today)
    return Markup(_TIME.sub(lambda found: wrap(found[0]), str(escape(text))))


def sentence_html(text: str, words_html: Callable[[str], Markup] = wrap_times_in_html) -> Markup:
    """Return a sentence that was worded for the terminal as HTML. What stands between backticks becomes code.

    `words_html` formats the rest, so that a command is never changed.
    """
    return Markup().join(
        Markup("<code>{}</code>").format(each) if index % 2 else words_html(each)
        for index, each in enumerate(_CODE.split(text))
    )


def split_at_mentions(text: str, mentions: Iterable[str]) -> list[str]:
    """Split `text` so that every second part is one of `mentions`, where it is no part of a longer name."""
    names = "|".join(map(re.escape, sorted(mentions, key=len, reverse=True)))
    return re.split(rf"(?<![\w./-])({names})(?![\w/-]|\.\w)", text) if names else [text]


def resource_display_name(resource: str) -> str:
    """Return a resource's name for display, such as `GPUs` for `nvidia.com/gpu`."""
    return {_GPU: "GPUs", CARDS: GPU_CARDS}.get(resource, resource)


def shorten_gpu_amounts(text: str) -> str:
    """Replace amounts such as `8 nvidia.com/gpu` in `text` with `8 GPUs`."""
    return _GPUS.sub(lambda found: _count_gpus(found[1]), text)


def amount_with_unit(quantity: str, resource: str) -> str:
    """A Kubernetes quantity of `resource`: `8 GPUs`, `1956 GiB memory`."""
    amount = readable_quantity(resource, quantity)
    return _count_gpus(amount) if resource == _GPU else f"{amount} {resource}"


def _count_gpus(amount: str) -> str:
    return "1 GPU" if amount == "1" else f"{amount} GPUs"


def display_name(subject: str, namespace: str | None = None) -> str:
    """Strip the kind from `Kind/namespace/name`, and also the namespace if it equals `namespace`."""
    return subject.partition("/")[2].removeprefix(f"{namespace}/")
