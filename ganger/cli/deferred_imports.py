"""Lets a command import a module only when it first uses it, as if each import were written with `lazy`.

So no module of ganger may rely on a side effect of importing another one.
"""

import sys

_DEFERS_ALL = sys.stdlib_module_names | {"ganger", "click", "msgspec", "rich"}
_DEFERS_STANDARD_LIBRARY = {"numpy", "sqlalchemy"}
"""Their own modules register things when they are imported, as SQLAlchemy's do with its events."""


def defer_imports() -> None:
    """Defer the imports of the modules that are loaded from now on, in the whole process."""
    sys.set_lazy_imports_filter(_may_defer)
    sys.set_lazy_imports("all")


def stop_deferring_imports() -> None:
    """Undo `defer_imports`, if it was called. Modules that are loaded already keep their lazy names."""
    if sys.get_lazy_imports_filter() is _may_defer:
        sys.set_lazy_imports("normal")
        sys.set_lazy_imports_filter(None)


def _may_defer(importer: str | None, imported: str, names: tuple[str, ...] | None) -> bool:
    package = (importer or "").partition(".")[0]
    if package in _DEFERS_STANDARD_LIBRARY:
        return imported.partition(".")[0] in sys.stdlib_module_names
    return package in _DEFERS_ALL
