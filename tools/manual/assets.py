"""A hook of MkDocs that completes the theme's files for use without a network, and leaves out those that no page loads."""
from importlib.metadata import distribution
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files

HERE = Path(__file__).resolve().parent
WORKER = HERE.parents[1] / "build/third_party/node_modules/iframe-worker"


def on_config(config: MkDocsConfig) -> MkDocsConfig:
    """404.html and the site map are for servers."""
    config.theme.static_templates.clear()
    return config


def on_files(files: Files, config: MkDocsConfig) -> Files:
    added = {"manual.css": (HERE / "manual.css").read_text(),
             "flags.js": (HERE / "flags.js").read_text(),
             "iframe-worker.js": (WORKER / "shim/index.js").read_text(),
             "iframe-worker.LICENSE": (WORKER / "LICENSE").read_text(),
             "mkdocs-material.LICENSE": distribution("mkdocs-material").read_text("licenses/LICENSE")}
    # The folder lunr has the stemmers of other languages.
    used = [file for file in files if not file.src_uri.endswith(".map") and "/lunr/" not in file.src_uri]
    return Files([*used, *(File.generated(config, f"assets/{name}", content=text) for name, text in added.items())])
