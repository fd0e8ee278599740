"""Objects as JSON or YAML, keys in the order that kubectl prints them."""

import json
from typing import Any

import yaml

from ganger.interpreting.admission.documents import needs_yaml_quotes
from ganger.tables.unsafe_characters import UNSAFE, escape_unsafe_characters


class _Dumper(yaml.SafeDumper):
    """Indents lists under their key, and writes repeated objects in full, without aliases."""

    def ignore_aliases(self, data: Any) -> bool:
        return True


def _represent_string(dumper: _Dumper, text: str) -> yaml.ScalarNode:
    """Emit a YAML string, quoted if kubectl would read it as a boolean or number, such as `y` or `1e3`."""
    style = '"' if UNSAFE.search(text) else "'" if needs_yaml_quotes(text) else None
    return dumper.represent_scalar("tag:yaml.org,2002:str", text, style)


_Dumper.add_representer(str, _represent_string)


def format_json_or_yaml(body: Any, output: str) -> str:
    if output == "json":
        return escape_unsafe_characters(json.dumps(body, indent=4, ensure_ascii=False)) + "\n"
    text: str = yaml.dump(body, Dumper=_Dumper, sort_keys=False, allow_unicode=True, width=2**31)
    return escape_unsafe_characters(text)
