"""A hook of MkDocs that derives the navigation from the index pages, so that no second list of pages has to be kept.

A page appears under the heading where its audience's index first links to it. A page without such a link appears under the
name of its folder.
"""
import posixpath
import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import Files
from mkdocs.structure.pages import Page

ROOT = Path(__file__).resolve().parents[2]
INDEXES = {"Users": "docs/README.md", "Contributors": "docs/internals/README.md"}
FOR_CONTRIBUTORS = ("docs/internals/", "docs/papers/", "ARCHITECTURE.md", "CONTRIBUTING.md")
# These pages stand above the sections, with these titles.
LEADING = {"README.md": "Overview", "docs/README.md": "Contents", "CONTRIBUTING.md": "Contributing",
           "ARCHITECTURE.md": "Architecture", "docs/internals/README.md": "Internals"}


def linked_pages(index: str) -> dict[str, str]:
    """Returns the heading of each page that the index links to, in the order of the links."""
    headings: dict[str, str] = {}
    parts = re.split(r"^#{2,} (.*)$", (ROOT / index).read_text(encoding="utf-8"), flags=re.M)
    for heading, text in zip(parts[1::2], parts[2::2]):
        for link in re.findall(r"\]\(([^)\s#:]+\.md)[)#]", text):
            headings.setdefault(posixpath.normpath(posixpath.join(posixpath.dirname(index), link)), heading)
    return headings


def entries(index: str, pages: list[str]) -> list[dict[str, object]]:
    headings = {page: heading for page, heading in linked_pages(index).items() if page in pages}
    for page in sorted(pages, key=lambda page: (not page.endswith("/README.md"), page)):
        headings.setdefault(page, Path(page).parent.name.replace("-", " ").capitalize() or "Project")
    sections: dict[str, list[str]] = {}
    for page, heading in headings.items():
        if page not in LEADING:
            sections.setdefault(heading, []).append(page)
    leading = {title: page for page, title in LEADING.items() if page in pages}
    return [{title: content} for title, content in [*leading.items(), *sections.items()]]


def on_files(files: Files, config: MkDocsConfig) -> Files:
    pages: dict[str, list[str]] = {audience: [] for audience in INDEXES}
    for name in (file.src_uri for file in files.documentation_pages()):
        # Examples and source files are reached only through the pages that link to them.
        if (ROOT / name).is_file() and (name.startswith("docs/") or "/" not in name):
            pages["Contributors" if name.startswith(FOR_CONTRIBUTORS) else "Users"].append(name)
    config["nav"] = [{audience: entries(index, pages[audience])} for audience, index in INDEXES.items()]
    return files


def on_page_markdown(markdown: str, page: Page, **_: object) -> str:
    """The search prefers the pages for users."""
    if page.file.src_uri.startswith((*FOR_CONTRIBUTORS, "CHANGELOG.md")):
        page.meta.setdefault("search", {"boost": 0.3})
    return markdown
