"""A contract for import-linter. Its own `acyclic_siblings` also forbids two folders that use each other."""

from importlinter import Contract, ContractCheck, fields, output


class NoCircles(Contract):
    """No module of one of `packages` imports itself through others, also not inside a function."""

    packages = fields.ListField(subfield=fields.StringField())

    def check(self, graph, verbose):
        circles = []
        for package in self.packages:
            modules = graph.find_descendants(package)
            for module in sorted(modules):
                imported = sorted(graph.find_modules_directly_imported_by(module) & modules)
                ways_back = (graph.find_shortest_chain(each, module) for each in imported)
                circles += [(module, *back) for back in ways_back if back]
        return ContractCheck(kept=not circles, metadata={"circles": circles})

    def render_broken_contract(self, check):
        for circle in check.metadata["circles"]:
            output.print_error(" -> ".join(circle))
