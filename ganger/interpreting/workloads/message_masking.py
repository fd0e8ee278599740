"""A message of the kubelet or of a controller as it is stored: without the commands and secrets it quotes.

A command can contain any text, and a long message may have been cut. So a command ends at the last text that
can follow it, or else with the message. Masking twice changes nothing, so a dump and its cluster give the
same log.

Sources: Kubernetes, pkg/kubelet/lifecycle/handlers.go, cri-client and mount-utils; Go, os/exec and net/http.
"""

import re
from typing import Final

from ganger.text.url_masking import HIDDEN, mask_secrets

_SIGNS: Final = ("://", "=", "command", "exec", "hook", "redirects", "spec.template")
"""Each form below has one of these. Most messages have none, and are not searched."""

_COMMANDS: Final = tuple(
    re.compile(rf"({before})(?:.*(?={after})|.*)", re.DOTALL)
    for before, after in (
        (r"lifecycle hook \(\[", r"\]\) for Container "),
        (r"lifecycle hook \((?!\[)[^?\s]*\?", r"\) for Container "),  # the query of an HTTP hook
        (r'Get "(?!\w+://)[^"?\s]*\?', r'": stopped after \d+ redirects'),  # the target of a redirect
        (r"spec\.template: Invalid value: [\w.]*\{", r"\}: field is immutable"),  # a whole Pod template
        (r"(?:^|[:=] )command '", "' (?:exited|failed|not found)"),
        ("executable file `", "` not found"),
        (r'(?:^|[:=] )command (?:timed out: )?\\*"', r'(?<!\\)\\*" (?:timed out|exited|failed|not found)'),
    )
)
_PROGRAM: Final = re.compile(
    r'(?<=exec: )(\\*)".*?(?:(?<!\\)\1"|$)(: stat .*?(?=: (?:no such file|permission denied)|$))?', re.DOTALL
)
"""A container runtime quotes the program that it cannot start, and may repeat it. Quotes within the program
have more backslashes than those around it."""

_QUOTED_URL: Final = re.compile(r'(?<=")[A-Za-z][\w+.-]*://[^"\n]*[^"\n\\](?=\\*")')
_BARE_URL: Final = re.compile(r"(?<![\w+.-])[\w+.-]+://[^\s\"]*[^\s\"\\'`:,;.)\]>]")
_IMAGE_TRANSPORT: Final = "docker://"
"""CRI-O writes this before an image, whose tag and digest look like a password."""

_SECRET_OPTION: Final = re.compile(
    r"(?<![\w./-])([\w-]*(?:password|passwd|\bpass|secret|token|(?:api|access|account)[_-]?key)=)"
    r'(?:\\*"[^"]*"|[^\s,"\\]+)',
    re.IGNORECASE,
)
"""As among the arguments of a mount that has failed."""


def mask_message(message: str) -> str:
    """Hide the commands, the passwords and queries of URLs, and the secret options that a message quotes."""
    if not any(map(message.__contains__, _SIGNS)):
        return message
    for command in _COMMANDS:
        message = command.sub(r"\1...", message)
    message = _PROGRAM.sub(lambda found: '"...": stat ...' if found[2] else '"..."', message)
    message = _SECRET_OPTION.sub(rf"\1{HIDDEN}", message)
    for url in (_QUOTED_URL, _BARE_URL):
        message = url.sub(_mask_url, message)
    return message


def _mask_url(found: re.Match[str]) -> str:
    return found[0] if found[0].startswith(_IMAGE_TRANSPORT) else mask_secrets(found[0])
