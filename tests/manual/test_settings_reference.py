"""Generates docs/reference/settings.md from the options, the configuration's struct, and the chart."""

import inspect
import re

import yaml

from ganger.cli.commands import why
from ganger.cli.root_command import ganger
from ganger.domain.default_configuration import DEFAULT_GPU_POLICY
from ganger.domain.events import SchedulerConfigured
from ganger.interpreting.admission.api_types.kube_scheduler import Ganger
from ganger.interpreting.admission.configuration.policy import dump_policy
from ganger.interpreting.admission.configuration.write import dump_configuration
from support.manual.markdown import REFERENCE, table, with_generated
from support.paths import REPO

PAGE = REFERENCE / "settings.md"


def ganger_section(defaults):
    described = re.findall(r'(\w+): [^\n]+\n +"""(.+?)"""', inspect.getsource(Ganger), re.DOTALL)
    texts = {re.sub("_(.)", lambda each: each[1].upper(), name): text for name, text in described}
    assert texts.keys() == defaults.keys(), "each field of Ganger needs a docstring"
    rows = [(f"`{key}`", f"`{defaults[key]}`", text) for key, text in texts.items()]
    return table(("key under `ganger`", "default", "meaning"), rows)


def test_settings_reference_is_current(golden_page):
    options = [each for each in (*ganger.params, *why.command.params) if each.envvar]
    variables = [(f"`{each.envvar}`", f"`{each.opts[0]}`", each.help) for each in options]
    defaults = dump_configuration(SchedulerConfigured())
    own_defaults = dump_policy(DEFAULT_GPU_POLICY) | defaults.pop("ganger")
    parts = {
        "variables": table(("variable", "option", "meaning"), variables),
        "ganger section": ganger_section(own_defaults),
        "defaults": f"```yaml\n{yaml.safe_dump(defaults, sort_keys=False, default_flow_style=None)}```",
        "chart values": f"```yaml\n{(REPO / 'deploy/chart/values.yaml').read_text(encoding='utf-8')}```",
    }
    golden_page(PAGE, with_generated(PAGE, parts))


def test_settings_reference_names_every_variable_of_the_source():
    paths = [path for folder in (REPO / "ganger").iterdir() for path in folder.glob("**/*.py")]
    paths += (REPO / "ganger").glob("*.py")
    source = "".join(path.read_text(encoding="utf-8") for path in paths)
    documented = re.findall(r"\| `(GANGER_\w+)`", PAGE.read_text(encoding="utf-8"))
    assert set(documented) == set(re.findall(r'"(GANGER_\w+)"', source))
