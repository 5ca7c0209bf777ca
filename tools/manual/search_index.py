"""A hook of MkDocs that writes the text of each section for theme/search.js.

The index is a script, because a page that was opened as a file may load scripts but cannot fetch JSON.
"""
import html
import json
import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.nav import Navigation
from mkdocs.structure.pages import Page

pages: list[Page] = []


def plain(markup: str) -> str:
    markup = re.sub(r'<a class="headerlink".*?</a>|<!--.*?-->', "", markup, flags=re.S)
    return " ".join(html.unescape(re.sub(r"<[^>]*>", "", markup)).split())


def on_nav(nav: Navigation, **_: object) -> Navigation:
    pages[:] = nav.pages
    return nav


def on_post_build(config: MkDocsConfig) -> None:
    sections = []
    for page in pages:
        parts = re.split(r'<h[1-6] id="([^"]*)">(.*?)</h[1-6]>', page.content)
        for anchor, heading, text in zip(parts[1::3], parts[2::3], parts[3::3]):
            sections.append({"url": f"{page.url}#{anchor}", "audience": page.ancestors[-1].title, "page": plain(parts[2]),
                             "heading": plain(heading), "text": plain(text)})
    Path(config.site_dir, "search_index.js").write_text(f"const kSections = {json.dumps(sections)};\n", encoding="ascii")
