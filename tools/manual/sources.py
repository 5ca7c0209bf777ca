"""A hook of MkDocs that selects the manual's files: docs/, the pages in the repository's root, and everything that they link to.

Each file keeps its path in the repository, so the same links work in both places. Browsers download most source files and
cannot list a folder, so a link to either leads to a generated page that shows the contents.
"""
import os
import re
import tempfile
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

ROOT = Path(__file__).resolve().parents[2]
# The path of a relative link, without its anchor.
LINK = re.compile(r"(?<=\]\()[^)\s#:]+(?=[)#])")
SHOWN_BY_BROWSERS = {".json", ".svg", ".png", ".jpg", ".webp", ".gif"}
# A folder's page leaves out other files, such as the models that running an example has left there.
LISTED_IN_FOLDERS = {".yaml", ".cpp", ".py"}
generated = tempfile.TemporaryDirectory(prefix="tideline-manual-")


def target(page: str, link: str) -> Path:
    return Path(os.path.normpath((ROOT / page).parent / link))


def needs_listing(path: Path) -> bool:
    return path.exists() and path.suffix not in {".md", *SHOWN_BY_BROWSERS}


def listing(path: Path) -> str:
    def block(file: Path) -> str:
        return f"``````text\n{file.read_text(encoding='utf-8').rstrip()}\n``````\n"

    if path.is_file():
        body = block(path)
    else:
        files = sorted(file for file in path.iterdir() if file.suffix in LISTED_IN_FOLDERS)
        body = "\n".join(f"## {file.name}\n\n{block(file)}" for file in files)
    return f"---\nis_listing: true\nsearch: {{exclude: true}}\n---\n# {path.relative_to(ROOT)}\n\n{body}"


def on_files(files: Files, config: MkDocsConfig) -> Files:
    selected = [file for file in files if Path(file.abs_src_path).is_relative_to(config.theme.dirs[0])]
    waiting = sorted({*ROOT.glob("*.md"), *(path for path in (ROOT / "docs").rglob("*") if path.is_file())})
    seen = set(waiting)
    for path in waiting:
        name, folder = str(path.relative_to(ROOT)), str(ROOT)
        if needs_listing(path):
            name, folder = f"{name}.md", generated.name
            Path(folder, name).parent.mkdir(parents=True, exist_ok=True)
            Path(folder, name).write_text(listing(path), encoding="utf-8")
        elif path.suffix == ".md":
            linked = {target(name, link) for link in LINK.findall(path.read_text(encoding="utf-8"))}
            # MkDocs reports the links that lead nowhere.
            waiting += sorted(other for other in linked - seen if other.exists() and other.is_relative_to(ROOT))
            seen |= linked
        selected.append(File(name, folder, config.site_dir, config.use_directory_urls))
    return Files(selected)


def on_page_markdown(markdown: str, page: Page, **_: object) -> str:
    if page.meta.get("is_listing"):
        return markdown
    return LINK.sub(lambda link: f"{link[0].rstrip('/')}.md" if needs_listing(target(page.file.src_uri, link[0])) else link[0],
                    markdown)
