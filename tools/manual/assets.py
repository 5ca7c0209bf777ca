"""A hook of MkDocs that completes the theme's files for use without a network, and leaves out those that no page loads."""
import json
import re
from importlib.metadata import distribution
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.exceptions import PluginError
from mkdocs.structure.files import File, Files

HERE = Path(__file__).resolve().parent
PACKAGES = HERE.parents[1] / "build/third_party/node_modules"
# They are compiled into clipboard's file, so no source map names them.
IN_CLIPBOARD = {"delegate", "good-listener", "select", "tiny-emitter"}
ICONS = {"material-design-icons": "material/LICENSE", "font-awesome": "fontawesome/LICENSE.txt"}


def bundled_packages(files: Files) -> set[str]:
    """The npm packages in the theme's scripts and style sheets."""
    sources = [source for file in files if file.src_uri.endswith(".map") for source in json.loads(file.content_string)["sources"]]
    return IN_CLIPBOARD.union(re.findall(r"node_modules/((?:@[^/]+/)?[^/]+)", "\n".join(sources)))


def licence(package: str) -> str:
    """Its licence file, or else that section of its README."""
    for file in (PACKAGES / package).glob("LICENSE*"):
        return file.read_text()
    for file in (PACKAGES / package).glob("readme.md"):
        if section := file.read_text().partition("## License")[2]:
            return section.lstrip()
    raise PluginError(f"found no licence of {package}: list it in third_party/package.json, and run `tools/setup docs`")


def on_config(config: MkDocsConfig) -> MkDocsConfig:
    """404.html and the site map are for servers."""
    config.theme.static_templates.clear()
    return config


def on_files(files: Files, config: MkDocsConfig) -> Files:
    theme = distribution("mkdocs-material")
    added = {"manual.css": (HERE / "manual.css").read_text(),
             "flags.js": (HERE / "flags.js").read_text(),
             "iframe-worker.js": (PACKAGES / "iframe-worker/shim/index.js").read_text(),
             "mkdocs-material.LICENSE": theme.read_text("licenses/LICENSE")}
    added |= {f"{name}.LICENSE": licence(name) for name in ["iframe-worker", *sorted(bundled_packages(files))]}
    added |= {f"{name}.LICENSE": theme.locate_file(f"material/templates/.icons/{file}").read_text()
              for name, file in ICONS.items()}
    # The folder lunr has the stemmers of other languages.
    used = [file for file in files if not file.src_uri.endswith(".map") and "/lunr/" not in file.src_uri]
    return Files([*used, *(File.generated(config, f"assets/{name}", content=text) for name, text in added.items())])
