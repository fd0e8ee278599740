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

    `named` is a pattern for its names. One of its `flags` lists its namespaces, or else its `variable`. With
    the flag `overruled_by`, they are chosen by something that ganger does not read.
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
    """Whether a Pod or a Deployment may be an operator. The server of an operator's webhooks is none."""
    return _LIKE_OPERATOR.search(name) is not None and "webhook" not in name


def watched_namespaces(name: str, text: bytes | msgspec.Raw) -> dict[str, Any]:
    """The field `WATCHED` for the Deployment `name`, whose JSON is `text`; empty if it is not known."""
    if not looks_like_operator(name):
        return {}
    deployment = msgspec.json.decode(text)
    try:
        home = str(deployment["metadata"]["namespace"])
        containers = msgspec.convert(deployment["spec"]["template"]["spec"]["containers"], list[_Container])
    except (KeyError, TypeError, msgspec.ValidationError):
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
    """Whether no setting is hidden: a dump has no arguments, and a shell or a ConfigMap can add some."""
    words = [word for each in containers for word in (*each.command, *each.args)]
    return bool(words) and "-c" not in words and not any(each.env_from for each in containers)


def _watch_namespace_values(operator: OperatorSignature, container: _Container, home: str) -> list[str]:
    """The values that choose the namespaces, as they are written."""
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
    """Return the variable's value, or `_UNKNOWN`: a dump leaves out each `value`, so none is not empty."""
    if (variable.value_from or {}).get("fieldRef", {}).get("fieldPath") == "metadata.namespace":
        return home
    return _UNKNOWN if variable.value is None else variable.value


def _flag_values(words: Sequence[str], flags: Sequence[str], bare: str | None = None) -> list[str]:
    """The values of `--flag=value` and `-flag value`. A flag that takes no next word has the value `bare`."""
    found = []
    for word, following in zip(words, [*words[1:], _UNKNOWN], strict=False):
        flag, equals, value = word.partition("=")
        if flag.startswith("-") and flag.lstrip("-") in flags:
            found.append(value if equals else bare or following)
    return found
