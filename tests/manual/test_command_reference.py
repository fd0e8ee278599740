"""Generates docs/reference/commands.md from the help of the commands."""

import inspect
import re
from collections import defaultdict
from collections.abc import Iterator

import click
import pytest

from ganger.cli.main import run
from ganger.cli.root_command import COMMANDS, HELP_SECTIONS, ganger
from ganger.cli.source.flags import add_kubectl_flags
from support.manual.markdown import REFERENCE, table, with_generated

HEAD = ("option", "meaning")


def commands() -> Iterator[tuple[str, click.Command]]:
    context = click.Context(ganger)
    for name in COMMANDS:
        command = ganger.get_command(context, name)
        assert command is not None
        if isinstance(command, click.Group):
            yield from ((f"{name} {sub}", each) for sub, each in command.commands.items())
        else:
            yield name, command


def with_flags_as_code(text):
    return re.sub(r"`[^`]+`|(?<![\w-])--?[a-zA-Z][\w=-]*", lambda each: f"`{each[0].strip('`')}`", text)


def option_rows(params):
    """Return the row of each visible option, by its long flag."""
    rows = {}
    for option in params:
        if isinstance(option, click.Option) and (record := option.get_help_record(click.Context(ganger))):
            flag = next((each for each in option.opts if each.startswith("--")), option.opts[0])
            text = re.sub(r"(\d+)<=x<=", r"from \1 to ", record[1]).replace("x>=", "from ")
            rows[flag] = (f"`{record[0]}`", with_flags_as_code(text))
    return rows


def command_text(name, command, shared):
    context = click.Context(command, **ganger.context_settings)  # click caches the names of the help option
    usage = " ".join(["ganger", name, *command.collect_usage_pieces(context)])
    rows = option_rows(command.params)
    parts = [f"```text\n{usage}\n```", with_flags_as_code(inspect.cleandoc(command.help))]
    if own := [row for row in rows.values() if row not in shared]:
        parts.append(table(HEAD, own).strip())
    if flags := [f"`{flag}`" for flag, row in rows.items() if row in shared]:
        parts.append(f"[Shared options](#shared-options): {', '.join(flags)}.")
    return "\n\n".join(parts)


def test_command_reference_has_the_help_of_every_command(golden_page):
    by_name, global_rows = dict(commands()), option_rows(ganger.params)
    users = defaultdict(list)
    for name, command in by_name.items():
        for flag, row in option_rows(command.params).items():
            users[flag, row].append(name)
    # The formats of `--output` differ, so it stays with its command.
    shared = {key: names for key, names in users.items() if len(names) > 2 and key[0] != "--output"}
    parts = {name: command_text(name, each, {row for _, row in shared}) for name, each in by_name.items()}
    parts["global options"] = table(HEAD, global_rows.values())
    rows = [(*row, ", ".join(names)) for (flag, row), names in shared.items() if flag not in global_rows]
    parts["shared options"] = table((*HEAD, "commands"), rows)
    kubectl_flags = add_kubectl_flags(by_name["why"]).params[len(by_name["why"].params) :]
    parts["kubectl flags"] = table(HEAD, option_rows(kubectl_flags).values())
    links = [(name.split()[0], f"[{name}](#ganger-{name.replace(' ', '-')})") for name in by_name]
    parts["index"] = "\n".join(
        f"- **{title}:** {', '.join(link for name, link in links if name in section)}"
        for title, section in HELP_SECTIONS.items()
    )
    page = REFERENCE / "commands.md"
    golden_page(page, with_generated(page, parts))


def printed(capsys, *words):
    assert run(words) == 0
    return capsys.readouterr().out


@pytest.mark.parametrize(("name", "command"), [pytest.param(*each, id=each[0]) for each in commands()])
def test_every_command_has_help_with_usage_summary_and_option_texts(
    name: str, command: click.Command, capsys
) -> None:
    told = printed(capsys, *name.split(), "--help")

    assert command.help is not None
    assert told.startswith(f"Usage: ganger {name} ")
    assert printed(capsys, *name.split(), "-h") == told
    if name in COMMANDS:
        assert command.help.splitlines()[0] == COMMANDS[name]
    assert all(each.help for each in command.params if isinstance(each, click.Option))


def test_top_level_help_lists_exactly_the_registered_commands(capsys) -> None:
    told = printed(capsys, "--help")

    assert re.findall(r"^  ([a-z][a-z-]+)  ", told, flags=re.MULTILINE) == list(COMMANDS)
