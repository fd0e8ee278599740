from tests.cli.conftest import cluster, folder, ganger

__all__ = ["cluster", "folder", "ganger"]
