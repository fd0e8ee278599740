"""A contract for import-linter. Its own `acyclic_siblings` counts a module as a sibling of a folder."""

from collections import defaultdict
from graphlib import CycleError, TopologicalSorter
from itertools import takewhile

from importlinter import Contract, ContractCheck, fields, output


class NoCircles(Contract):
    """In `packages`, no modules import each other in a circle, and no folders with one parent do.

    Imports inside functions and for type checks count, too.
    """

    packages = fields.ListField(subfield=fields.StringField())

    def check(self, graph, verbose):
        modules = {each for package in self.packages for each in graph.find_descendants(package)}
        imports = {each: graph.find_modules_directly_imported_by(each) & modules for each in sorted(modules)}
        between_folders = defaultdict(set)
        for module, imported in imports.items():
            for paths in ((module.split("."), each.split(".")) for each in imported):
                depth = (
                    len(list(takewhile(lambda names: names[0] == names[1], zip(*paths, strict=False)))) + 1
                )
                if all(len(path) > depth for path in paths):
                    first, second = (".".join(path[:depth]) for path in paths)
                    between_folders[first].add(second)
        circles = list(filter(None, map(_find_cycle, (imports, between_folders))))
        return ContractCheck(kept=not circles, metadata={"circles": circles})

    def render_broken_contract(self, check):
        for circle in check.metadata["circles"]:
            output.print_error(" -> ".join(circle))


def _find_cycle(imports):
    try:
        TopologicalSorter(imports).prepare()
    except CycleError as error:
        return error.args[1][::-1]
    return None
