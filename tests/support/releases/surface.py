"""What a release offers: commands, flags, routes, JSON fields, metrics and documented Python names.

make.py writes these lists for a release, and test_releases.py makes them for the code of today. So nothing of
ganger is imported here by name.
"""

import ast
import inspect
import re
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from pkgutil import resolve_name

import click
from prometheus_client.parser import text_string_to_metric_families
from pydantic import BaseModel

PYTHON_PAGES = (
    "testing.md",
    "plugins.md",
    "python.md",
    "reference/testing.md",
    "reference/plugins.md",
    "reference/python.md",
)
_IMPORT = re.compile(r"^from (ganger[\w.]*) import (\([^)]+\)|.+)$", re.MULTILINE)
_MODULE = re.compile(r"`(ganger\.testing\.\w+)`")
_CODE = re.compile(r"```python.*?```|`[^`\n]+`", re.DOTALL)
_NOT_DOCUMENTED = {
    "ganger.domain.nodes.plugins.plugin:ClusterFacts.namespaces",
    "ganger.testing:MemoryCluster.append",
    "ganger:State.devices",
    "ganger:State.policy",
    "ganger:State.volumes",
}
"""The pages use these words for other things, such as a key of a scenario."""


def commands(command: click.Command, path: str = "ganger") -> Iterator[str]:
    """A line for `command`, each of its flags, their values and variables, and the same for subcommands."""
    yield f"command {path}"
    for option in (each for each in command.params if isinstance(each, click.Option)):
        for flag in (*option.opts, *option.secondary_opts):
            yield f"flag {path} {flag}"
            yield from (f"flag {path} {flag}={value}" for value in getattr(option.type, "choices", ()))
        if option.envvar:
            yield f"variable {option.envvar}"
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            yield from commands(command.get_command(context, name), f"{path} {name}")


def routes(openapi: dict) -> Iterator[str]:
    """A line for each route and its parameters; for ganger's own routes also for each field of a body."""
    schemas = openapi["components"]["schemas"]
    for path, operations in openapi["paths"].items():
        for method, operation in operations.items():
            route = f"{method.upper()} {re.sub(r'{[^}]*}', '{}', path)}"
            names = sorted(each["name"] for each in operation.get("parameters", ()) if each["in"] != "path")
            yield f"route {route}"
            if not path.startswith("/ganger/"):
                # All kinds have the same parameters, and the fields are those of Kubernetes.
                yield from (f"parameter {route} {name}" for name in names if "/pods" in path)
                continue
            yield from (f"parameter {route} {name}" for name in names)
            bodies = {
                "request": operation.get("requestBody", {}),
                "answer": operation["responses"].get("200", {}),
            }
            for side, body in bodies.items():
                schema = body.get("content", {}).get("application/json", {}).get("schema", {})
                yield from (f"field {route} {side}{field}" for field in _fields(schema, schemas))


def _fields(schema: dict, schemas: dict, above: tuple[str, ...] = ()) -> Iterator[str]:
    """Paths such as `.shapes[].pods`. A schema is not followed into itself."""
    if "$ref" in schema:
        name = schema["$ref"].rpartition("/")[2]
        if name in schemas and name not in above:
            yield from _fields(schemas[name], schemas, (*above, name))
    for choice in (*schema.get("anyOf", ()), *schema.get("oneOf", ()), *schema.get("allOf", ())):
        yield from _fields(choice, schemas, above)
    for key, step in (("items", "[]"), ("additionalProperties", ".*")):
        if isinstance(schema.get(key), dict):
            yield from (step + field for field in _fields(schema[key], schemas, above))
    for name, part in schema.get("properties", {}).items():
        yield f".{name}"
        yield from (f".{name}{field}" for field in _fields(part, schemas, above))


def metrics(text: str) -> Iterator[str]:
    """A line for each metric in Prometheus' text format, and for each label that a sample has."""
    for family in text_string_to_metric_families(text):
        yield f"metric {family.name} {family.type}"
        yield from (f"metric {family.name} label {name}" for each in family.samples for name in each.labels)


def recorder_metrics() -> Iterator[str]:
    """The same for a recorder which has not seen anything yet."""
    from prometheus_client import CollectorRegistry, generate_latest

    progress = resolve_name("ganger.record.progress:RecorderProgress")()
    registry = CollectorRegistry()
    registry.register(resolve_name("ganger.api.monitoring.recorder_metrics:RecorderMetrics")("c", progress))
    return metrics(generate_latest(registry).decode())


def remedy_sources(checkout: Path) -> list[str]:
    """Return the texts of the modules in `checkout` that can make remedies."""
    in_ganger = ("interpreting", "explaining", "counterfactuals", "trial", "why")
    folders = ("domain", *(f"ganger/{each}" for each in in_ganger))
    paths = (path for each in folders for path in checkout.glob(f"{each}/**/*.py"))
    return [path.read_text() for path in paths if "admission" not in path.relative_to(checkout).parts[:3]]


def remedy_kinds(checkout: Path) -> set[str]:
    """Return the words that name a RemedyKind, or are the `kind` in a call that returns remedies."""
    nodes = [node for text in remedy_sources(checkout) for node in ast.walk(ast.parse(text))]
    positions, constants = {"Remedy": 0, "RemedyKind": 0}, {}
    for node in nodes:
        match node:
            case ast.FunctionDef(returns=ast.expr()) if "Remedy" in ast.unparse(node.returns):
                if "kind" in (names := [each.arg for each in node.args.args if each.arg != "self"]):
                    positions[node.name] = names.index("kind")
            case ast.AnnAssign(target=ast.Name(name), value=ast.Constant(value)) if name.isupper():
                constants[name] = value
    kinds = set()
    for call in (node for node in nodes if isinstance(node, ast.Call)):
        if (position := positions.get(ast.unparse(call.func).rpartition(".")[2])) is not None:
            given = [k.value for k in call.keywords if k.arg == "kind"] or call.args[position : position + 1]
            parts = [part for each in given for part in ast.walk(each)]
            kinds |= {each.value for each in parts if isinstance(each, ast.Constant)}
            kinds |= {constants.get(each.id) for each in parts if isinstance(each, ast.Name)}
    return {kind for kind in kinds if isinstance(kind, str) and re.fullmatch("[a-z][A-Za-z]+", kind)}


def python_names(docs: Path) -> dict[str, str | None]:
    """The names that the pages in `docs` import or show as code, as `module:name`, with their arguments."""
    text = "\n".join((docs / page).read_text() for page in PYTHON_PAGES if (docs / page).exists())
    words = set(re.findall(r"\b[A-Za-z]\w*", " ".join(_CODE.findall(text))))
    imports = _IMPORT.findall(text)
    names = {f"{module}:{name}" for module, listed in imports for name in re.findall(r"\w+", listed)}
    for module in {module for module, _ in imports if "testing" in module} | set(_MODULE.findall(text)):
        defined = vars(import_module(module)).items()
        own = (name for name, value in defined if getattr(value, "__module__", None) == module)
        names |= {f"{module}:{name}" for name in own if name in words}
    if "ganger.testing" in text:  # the page shows these two without their module
        names |= {f"ganger.replay.replay:{name}" for name in ("ArchivedLog", "StoredLog")}
        for package in ("ganger", "ganger.testing"):
            names |= {f"{package}:{name}" for name in import_module(package).__all__ if name in words}
    names |= {f"ganger:{name}" for name in re.findall(r"`ganger\.(open|[A-Z]\w+)\b", text)}
    for name in [name for name in names if inspect.isclass(resolve_name(name))]:
        bases = [base for base in resolve_name(name).__mro__ if base.__module__.startswith("ganger")]
        names |= {f"{name}.{member}" for base in bases for member in vars(base) if member in words}
    return {name: arguments(resolve_name(name)) for name in sorted(names - _NOT_DOCUMENTED)}


def arguments(value: object) -> str | None:
    """`name, *, labels=` for a function or class; `=` marks an optional argument. None for anything else."""
    if not (inspect.isfunction(value) or (inspect.isclass(value) and inspect.isfunction(value.__init__))):
        return None
    if inspect.isclass(value) and issubclass(value, BaseModel):
        value.model_rebuild()  # a model is built at its first use, and until then it takes only `**data`
    bare = [
        each.replace(annotation=each.empty, default=each.empty if each.default is each.empty else ...)
        for each in inspect.signature(value).parameters.values()
    ]
    return str(inspect.Signature(bare))[1:-1].replace("=Ellipsis", "=")


def still_takes(now: str, then: str) -> bool:
    """Whether each call that the arguments `then` allow is allowed by the arguments `now`."""
    old, new = ([each for each in text.split(", ") if each] for text in (then, now))
    by_position = [each.rstrip("=") for each in _positional(old)]
    return (
        by_position == [each.rstrip("=") for each in _positional(new)][: len(by_position)]
        and all(each == "*" or each in new or f"{each}=" in new for each in old)
        and all(each in old or each.startswith("*") or each.endswith("=") for each in new)
    )


def _positional(names: list[str]) -> list[str]:
    return names[: next((index for index, each in enumerate(names) if each.startswith("*")), None)]
