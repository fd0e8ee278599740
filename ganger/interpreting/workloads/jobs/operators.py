"""The names of the operators of jobs, and the namespaces that they watch.

No field ties an operator to its kind, so the name of its Deployment must. Arguments and variables can have
secrets. So they are interpreted when the Deployment is read, and only the names of the namespaces are stored.

Sources: the flags in the main programs of these operators, and WATCH_NAMESPACE of the Operator SDK.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

import msgspec

WATCHED: Final = "watchedNamespaces"
"""The field that ganger adds to an operator's Deployment. It is empty for all, and left out if not known."""

_LIKE_OPERATOR: Final = re.compile(r"operator|controller")
_NAMESPACE: Final = re.compile(r"[a-z0-9](?:[-a-z0-9]{0,61}[a-z0-9])?")
_REFERENCE: Final = re.compile(r"\$\((\w+)\)")
_UNKNOWN: Final = "?"
"""Stands for a value that cannot be read. No namespace has this name."""
_TRUE: Final = ("1", "t", "true")


class OperatorSignature(NamedTuple):
    """The way to recognize an operator's Deployment, and to read which namespaces it watches.

    `named` is a regex for the Deployment's name. The namespaces are listed in one of the command-line
    `flags`, or else in the environment `variable`. If the flag in `overruled_by` is set, they are unknown.
    """

    named: str
    flags: tuple[str, ...] = ()
    variable: str = ""
    overruled_by: str = ""

    def matches_name(self, name: str) -> bool:
        return re.search(rf"\b(?:{self.named})\b", name) is not None


_ARGO: Final = OperatorSignature("workflow-controller", ("managed-namespace",), "ARGO_MANAGED_NAMESPACE")
_ANY_OTHER: Final = OperatorSignature("", ("watch-namespace", "watch-namespaces"), "WATCH_NAMESPACE")

OPERATORS: Final[Mapping[str, OperatorSignature]] = {
    "appwrapper-controller": OperatorSignature("appwrapper|codeflare-operator"),
    "jobset-controller": OperatorSignature("jobset"),
    "kuberay-operator": OperatorSignature(
        "(?:kube)?ray-operator", ("watch-namespace",), overruled_by="config"
    ),
    "lws-controller": OperatorSignature("lws"),
    "mpi-operator": OperatorSignature("mpi-operator", ("namespace",), "KUBEFLOW_NAMESPACE"),
    "spark-operator": OperatorSignature(
        "spark-?operator", ("namespace", "namespaces"), overruled_by="namespace-selector"
    ),
    "training-operator": OperatorSignature("training-operator", ("namespace",), "KUBEFLOW_NAMESPACE"),
    "trainjob-controller": OperatorSignature("trainer-controller"),
    "vc-controller-manager": OperatorSignature("volcano-controllers?|vc-controller"),
    "workflow-controller": _ARGO,
}
"""By `JobReader.controller`, which several kinds can share. Another operator has that as its name."""


class _Variable(msgspec.Struct, rename="camel"):
    name: str
    value: str | None = None
    value_from: dict[str, dict[str, Any]] | None = None


class _Container(msgspec.Struct, rename="camel"):
    args: list[str] = []
    command: list[str] = []
    env: list[_Variable] = []
    env_from: list[Any] = []


def looks_like_operator(name: str) -> bool:
    """Whether the name of a Pod or a Deployment suggests an operator. Webhook servers do not count."""
    return _LIKE_OPERATOR.search(name) is not None and "webhook" not in name


def watched_namespaces(name: str, text: bytes | msgspec.Raw) -> dict[str, Any]:
    """Return `{WATCHED: namespaces}` from the JSON of an operator's Deployment; empty if unknown."""
    if not looks_like_operator(name):
        return {}
    deployment = msgspec.json.decode(text)
    try:
        home = str(deployment["metadata"]["namespace"])
        containers = msgspec.convert(deployment["spec"]["template"]["spec"]["containers"], list[_Container])
    except KeyError, TypeError, msgspec.ValidationError:
        return {}  # no API server has accepted it, so it says nothing about a program that runs
    operator = next(
        (each for each in OPERATORS.values() if each.flags and each.matches_name(name)), _ANY_OTHER
    )
    values = [value for each in containers for value in _watch_namespace_values(operator, each, home)]
    if not values:
        return {WATCHED: []} if operator is not _ANY_OTHER and _are_all_settings_visible(containers) else {}
    names = sorted({each.strip(' "') for value in values for each in value.split(",")})
    if not all(map(_NAMESPACE.fullmatch, filter(None, names))):
        return {}
    return {WATCHED: [] if "" in names else names}


def _are_all_settings_visible(containers: Sequence[_Container]) -> bool:
    """Whether the containers' manifests show all their arguments and environment variables.

    A dump omits the arguments, and a shell (`-c`) or `envFrom` can add settings.
    """
    words = [word for each in containers for word in (*each.command, *each.args)]
    return bool(words) and "-c" not in words and not any(each.env_from for each in containers)


def _watch_namespace_values(operator: OperatorSignature, container: _Container, home: str) -> list[str]:
    """Return the raw values of the flags or variables that set which namespaces an operator watches."""
    variables = {each.name: _env_value(each, home) for each in container.env}
    words = [
        _REFERENCE.sub(lambda found: variables.get(found[1], _UNKNOWN), word)
        for word in (*container.command, *container.args)
    ]

    def flag_or_env_values(flags: Sequence[str], variable: str, bare: str | None = None) -> list[str]:
        return _flag_values(words, flags, bare) or ([variables[variable]] if variable in variables else [])

    if operator.overruled_by and any(_flag_values(words, [operator.overruled_by])):
        return [_UNKNOWN]
    values = flag_or_env_values(operator.flags, operator.variable)
    if operator is not _ARGO:
        return values
    # Argo ignores --managed-namespace without --namespaced, which alone means its own namespace.
    switch = ["false", *flag_or_env_values(["namespaced"], "ARGO_NAMESPACED", bare="true")][-1]
    if switch == _UNKNOWN:
        return [_UNKNOWN]
    return [home, *filter(None, values)][-1:] if switch.lower() in _TRUE else []


def _env_value(variable: _Variable, home: str) -> str:
    """Return an environment variable's value; `_UNKNOWN` if the manifest omits it, as a dump does."""
    if (variable.value_from or {}).get("fieldRef", {}).get("fieldPath") == "metadata.namespace":
        return home
    return _UNKNOWN if variable.value is None else variable.value


def _flag_values(words: Sequence[str], flags: Sequence[str], bare: str | None = None) -> list[str]:
    """Return the values of `flags` in a command line. Without `=`, use `bare` if set, else the next word."""
    found = []
    for word, following in zip(words, [*words[1:], _UNKNOWN], strict=False):
        flag, equals, value = word.partition("=")
        if flag.startswith("-") and flag.lstrip("-") in flags:
            found.append(value if equals else bare or following)
    return found
