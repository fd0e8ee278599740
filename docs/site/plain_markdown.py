"""A Sphinx extension for pages that are written for GitHub, and so cannot contain directives."""

import shutil
from collections.abc import Iterator
from html import escape
from pathlib import Path

from docutils import nodes
from pygments.lexers import find_lexer_class_for_filename
from sphinx import addnodes
from sphinx.application import Sphinx
from sphinx.util.osutil import relative_uri

SOURCE_FILES = "source_files"
"""The key, in a page's metadata, of the repository's files that the page links to."""


def choose_languages(_app: Sphinx, page: nodes.document) -> None:
    """Highlight a block that begins with `$ ` as a terminal session."""
    for block in page.findall(nodes.literal_block):
        block["force"] = True  # an example may leave parts out with `…`, which no lexer accepts
        if block.astext().startswith("$ "):
            block["language"] = "console"


def link_to_source_pages(app: Sphinx, page: nodes.document) -> None:
    """Let a link to a file of the repository open a page that shows it, where MyST would download it."""
    name = app.env.docname
    for download in list(page.findall(addnodes.download_reference)):
        path, _ = app.env.relfn2path(download["reftarget"], name)
        app.env.metadata[name].setdefault(SOURCE_FILES, []).append(path)
        address = relative_uri(name, f"source/{path}.html")
        download.replace_self(nodes.reference("", "", *download.children, refuri=address, internal=True))


def make_source_pages(app: Sphinx) -> Iterator[tuple[str, dict[str, str], str]]:
    """A highlighted page for each linked file, with a copy of the file beside it."""
    for path in sorted({path for page in app.env.metadata.values() for path in page.get(SOURCE_FILES, ())}):
        file, copy = app.srcdir / path, app.outdir / "source" / path
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(file, copy)
        body = f'<h1>{escape(path)}</h1><p><a href="{escape(file.name)}" download>Download this file</a></p>'
        yield f"source/{path}", {"title": escape(path), "body": body + _highlight(app, file)}, "page.html"


def _highlight(app: Sphinx, file: Path) -> str:
    try:
        text = file.read_text(encoding="utf-8")
    except UnicodeDecodeError:
        return ""
    lexer = find_lexer_class_for_filename(file.name)
    return app.builder.highlighter.highlight_block(text, lexer.aliases[0] if lexer else "text", force=True)


def mark_examples(
    _app: Sphinx, _what: str, _name: str, _of: object, _options: object, lines: list[str]
) -> None:
    """Turn an indented paragraph of a docstring into a block of code, as Markdown does."""
    for number in reversed(range(2, len(lines))):
        if lines[number].startswith("    ") and not lines[number - 1] and lines[number - 2][:1].strip():
            lines[number:number] = [".. code-block:: python", ""]


def copy_home_page(app: Sphinx, error: Exception | None) -> None:
    """A web server looks for index.html, and Sphinx names the home page after the README."""
    if error is None:
        shutil.copyfile(app.outdir / f"{app.config.root_doc}.html", app.outdir / "index.html")


def setup(app: Sphinx) -> None:
    app.connect("doctree-read", choose_languages)
    app.connect("doctree-read", link_to_source_pages, priority=400)  # before Sphinx collects downloads
    app.connect("html-collect-pages", make_source_pages)
    app.connect("autodoc-process-docstring", mark_examples)
    app.connect("build-finished", copy_home_page)
