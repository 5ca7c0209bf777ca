# The HTML manual: `make docs` writes it to build/docs. It loads nothing from another host, and works without a server.
site_name: Tideline
site_dir: build/docs
strict: true
use_directory_urls: false
# The themes of MkDocs search with a web worker, which browsers refuse to start from a file.
theme:
  name: null
  custom_dir: tools/manual/theme
  static_templates: [search.html]
plugins: []
# There is no `nav`: navigation.py derives it from the index pages.
hooks:
  - tools/manual/sources.py
  - tools/manual/navigation.py
  - tools/manual/github_markdown.py
  - tools/manual/flags.py
  - tools/manual/search_index.py
