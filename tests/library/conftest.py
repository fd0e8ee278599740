from tests.cli.conftest import folder, ganger, memory_cluster

__all__ = ["folder", "ganger", "memory_cluster"]
