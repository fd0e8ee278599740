"""Sphinx's settings for `make site`. The source folder is the repository, and toc.yml is the navigation.

So a relative link means the same on the site and in the repository. MkDocs expects all pages in one folder.
"""

import sys
from pathlib import Path

import ganger

sys.path.append(str(Path(__file__).parent))

project = "ganger"
release = ganger.__version__
extensions = ["myst_parser", "sphinx_external_toc", "sphinx.ext.autodoc", "plain_markdown"]

root_doc = "README"
external_toc_path = "docs/site/toc.yml"
include_patterns = [
    "*.md",
    "docs/**.md",
    "docs/site/*.rst",
    "examples/**.md",
    "tests/README.md",
    "tests/data/recordings/README.md",
    "tests/data/releases/README.md",
    "tests/data/scenarios/conformance/README.md",
]
exclude_patterns = [".*", "build"]

myst_heading_anchors = 6
myst_enable_extensions = ["strikethrough"]
smartquotes = False  # else `--since` would become a dash
highlight_language = "text"

default_role = "literal"  # docstrings mark code with single backticks, as Markdown does
autodoc_member_order = "bysource"
autodoc_preserve_defaults = True
python_use_unqualified_type_names = True
maximum_signature_line_length = 90
toc_object_entries_show_parents = "hide"

html_theme = "furo"
html_title = f"ganger {release}"
html_static_path = ["static"]
html_css_files = ["site.css"]
html_search_scorer = str(Path(__file__).with_name("search_scorer.js"))
html_copy_source = False
html_show_copyright = False
html_domain_indices = False
html_use_index = False
