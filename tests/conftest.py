"""Fixtures that more than one room's tests use."""

import re

import yaml

pytest_plugins = ("support.suite.golden", "support.stores.store_fixtures")

# Tests write manifests for kubectl's YAML, in which a name such as `n` needs quotes.
yaml.SafeDumper.add_implicit_resolver("tag:yaml.org,2002:bool", re.compile("^[yYnN]$"), list("yYnN"))
