"""Draws a change of a sample. It knows the types of JSON, and nothing about what a field means.

An edit gives a field the value that another sample of the kind has there, or removes the field if that sample
lacks it. It can also scale a number or a quantity, negate a boolean, or replace a name.
"""

import re
from typing import NamedTuple

from support.twins.samples import copy_of, key_of, kind_of, merged

_IDENTITY = {("apiVersion",), ("kind",), ("metadata", "name"), ("metadata", "namespace")}
_FACTORS = (0, 0.25, 0.5, 2, 8)
_QUANTITY = re.compile(r"(\d+)(m|[KMGT]i)?")
_NAME = re.compile(r"[a-z][\w./:-]*")
"""The values of an enumeration begin with a capital letter, and cannot be invented."""


class Change(NamedTuple):
    """`before` is None for a creation, and `after` for a deletion."""

    before: dict | None
    after: dict | None
    words: str

    @property
    def manifest(self):
        return self.before or self.after

    @property
    def subject(self):
        return f"{self.manifest['kind']}/{key_of(self.manifest)}"

    def reversed(self):
        return Change(self.after, self.before, f"took back: {self.words}")

    def __str__(self):
        return f"{self.subject} {self.words}"


def draw_change(random, samples, kind):
    objects = [each for each in samples.objects if kind_of(each) == kind]
    spares = [each for each in samples.spares if kind_of(each) == kind]
    target = random.choice(objects)
    edit = draw_edit(random, target, objects + spares)
    copy = merged(edit.after, {"metadata": {"name": "copy"}})
    creations = [Change(None, each, "created") for each in spares]
    creations.append(Change(None, copy, f"created like {edit}"))
    return random.choices([edit, random.choice(creations), Change(target, None, "deleted")], (4, 1, 1))[0]


def draw_edit(random, manifest, others):
    labelled = merged(manifest, {"metadata": {"labels": {"owner": "ada"}}})
    values_by_path = dict(_other_values((), manifest, [*others, labelled]))
    path = random.choice(list(values_by_path))
    return edit_of(manifest, path, random.choice(values_by_path[path]))


def edit_of(manifest, path, value):
    """Return the change that sets a field. None removes the field."""
    edited = copy_of(manifest)
    parent = edited
    for step in path[:-1]:
        parent = parent[step]
    if value is None:
        del parent[path[-1]]
    elif path[-1] == len(parent):
        parent.append(value)
    else:
        parent[path[-1]] = value
    return Change(manifest, edited, f"{'.'.join(map(str, path))} = {value}")


def _other_values(path, value, others):
    """Yield each path at or below `path` with the values that it can get. None is an absent field."""
    if path in _IDENTITY:
        return
    if not isinstance(value, dict | list):
        if values := [each for each in (*others, *_invented_values(value)) if each != value]:
            yield path, values
        return
    if None in others:
        yield path, [None]
    own = _parts(value)
    theirs = [_parts(each) for each in others if each is not None]
    for step in dict.fromkeys(step for parts in (own, *theirs) for step in parts):
        yield from _other_values((*path, step), own.get(step), [parts.get(step) for parts in theirs])


def _parts(value):
    return value if isinstance(value, dict) else dict(enumerate(value))


def _invented_values(value):
    match value:
        case bool():
            return [not value]
        case int():
            return [int(value * factor) for factor in _FACTORS]
        case str() if found := _QUANTITY.fullmatch(value):
            return [f"{int(int(found[1]) * factor)}{found[2] or ''}" for factor in _FACTORS]
        case str() if _NAME.fullmatch(value):
            return [f"{value}x"]
        case _:
            return []
