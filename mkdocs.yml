# The HTML manual: `make docs` writes it to build/docs. It loads nothing from another host, and works without a server.
site_name: Tideline
site_dir: build/docs
strict: true
theme:
  name: material
  font: false
  palette: {primary: blue grey, accent: teal}
  features: [navigation.tabs, navigation.prune, navigation.footer, search.highlight]
plugins: [search, offline]
extra_css: [assets/manual.css]
extra_javascript: [assets/flags.js]
extra:
  homepage: index.html
  # Browsers start no web worker from a file. Without this entry, the offline plug-in loads the replacement from a CDN.
  polyfills: [assets/iframe-worker.js]
# There is no `nav`: navigation.py derives it from the index pages.
hooks:
  - tools/manual/sources.py
  - tools/manual/assets.py
  - tools/manual/navigation.py
  - tools/manual/github_markdown.py
  - tools/manual/flags.py
