from tests.cli.conftest import book, folder, ganger

__all__ = ["book", "folder", "ganger"]
