"""The HTML manual builds without a warning, is complete and self-contained, and can be searched from the file system."""
import html
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
NEW_PAGE = """# A `new` page: quokkas

| flag | values |
|---|---|
| `--quokka` | `on\\|off` |

1. The first step, whose sentence ends with
   94. It goes on.

   ```sh
   tideline --quokka on
   ```
2. The second step.
   - A detail.
"""


def mkdocs(folder):
    (folder / "build").mkdir()
    (folder / "build/third_party").symlink_to(ROOT / "build/third_party")
    return subprocess.run([folder / "tools/manual/build"], capture_output=True, text=True)


def addresses(text):
    return [html.unescape(address) for address in re.findall(r'<\w+[^<>]* (?:href|src|action)="([^"]*)"', text)]


class Manual(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        """Builds the real pages, and two that no index links to."""
        cls.checkout = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        for path in ROOT.iterdir():
            if path.name in ("docs", "tools"):
                shutil.copytree(path, cls.checkout / path.name)
            elif path.name != "build":
                (cls.checkout / path.name).symlink_to(path)
        (cls.checkout / "docs/new-folder").mkdir()
        for name in ("docs/new-folder/new.md", "docs/internals/new.md"):
            (cls.checkout / name).write_text(NEW_PAGE)
        done = mkdocs(cls.checkout)
        if done.returncode != 0:
            raise AssertionError(done.stderr)
        cls.manual = cls.checkout / "build/docs"
        cls.pages = {str(path): path.read_text() for path in cls.manual.rglob("*.html")}

    def pages_under(self, tab):
        active = re.compile(rf'md-tabs__item--active">\s*<a [^>]*>\s*{tab}\s')
        return {os.path.relpath(page, self.manual) for page, text in self.pages.items() if active.search(text)}

    def test_each_page_is_in_the_navigation_of_one_audience(self):
        users, contributors = self.pages_under("Users"), self.pages_under("Contributors")
        sources = [*self.checkout.glob("*.md"), *self.checkout.glob("docs/**/*.md")]
        names = {str(path.relative_to(self.checkout).with_suffix(".html")).replace("README", "index") for path in sources}
        self.assertEqual(users | contributors, names)
        self.assertEqual(users & contributors, set())
        self.assertLess({"docs/start/install.html", "docs/new-folder/new.html"}, users)
        self.assertLess({"ARCHITECTURE.html", "docs/internals/new.html"}, contributors)

    def test_links_lead_to_a_file_and_an_anchor(self):
        broken = []
        for page, text in self.pages.items():
            for address in set(addresses(text)):
                if not re.match(r"\w+:", address):
                    name, _, anchor = address.partition("#")
                    path = os.path.normpath(os.path.join(os.path.dirname(page), name)) if name else page
                    exists = path in self.pages or os.path.isfile(path)
                    if not exists or (anchor and f' id="{anchor}"' not in self.pages[path]):
                        broken.append((page, address))
        self.assertEqual(broken, [])

    def test_nothing_is_loaded_from_another_host(self):
        for page, text in self.pages.items():
            self.assertEqual(re.findall(r'<(?!a )\w+[^<>]* (?:href|src)="(?:\w+:)?//[^"]*', text), [], page)

    def test_the_themes_libraries_have_their_licences(self):
        for name, text in ("rxjs", "Apache License"), ("lunr", "Oliver Nightingale"), ("select", "Zeno Rocha"):
            self.assertIn(text, (self.manual / f"assets/{name}.LICENSE").read_text())

    def test_markdown_is_read_as_on_github(self):
        text = re.sub(r"\s+", " ", self.pages[str(self.manual / "docs/internals/new.html")])
        self.assertIn('id="a-new-page-quokkas"', text)
        self.assertIn("<code>on|off</code>", text)
        self.assertRegex(text, r"<ol> <li> <p>The first step, whose sentence ends with 94\. It goes on\.</p> "
                               r"<pre><code>tideline --quokka on </code></pre> </li> "
                               r"<li> <p>The second step\.</p> <ul> <li>A detail")

    def test_a_flag_in_inline_code_is_kept_on_one_line(self):
        self.assertIn('<code><span class="flag">--quokka</span></code>', self.pages[str(self.manual / "docs/internals/new.html")])
        self.assertIn(".flag { white-space: nowrap; }", (self.manual / "assets/manual.css").read_text())

    def test_search_finds_a_flag_offline_and_prefers_pages_for_users(self):
        browser = shutil.which(os.environ.get("TIDELINE_CHROMIUM", "chromium"))
        seen = json.loads(subprocess.check_output(
            ["node", ROOT / "tests/manual/search.mjs", browser, (self.manual / "index.html").as_uri(), "--quokka"]))
        self.assertEqual([os.path.relpath(path, self.manual) for path in seen["results"]],
                         ["docs/new-folder/new.html", "docs/internals/new.html"])
        self.assertEqual([address for address in seen["requests"] if not address.startswith("file:")], [])

    def test_a_broken_link_fails_the_build(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(ROOT / "tools/manual", folder / "tools/manual")
        shutil.copy(ROOT / "mkdocs.yml", folder)
        (folder / "docs/internals").mkdir(parents=True)
        (folder / "docs/README.md").write_text("# Manual\n\n[A page](missing.md)\n")
        (folder / "docs/internals/README.md").write_text("# Internals\n")
        done = mkdocs(folder)
        self.assertNotEqual(done.returncode, 0)
        self.assertRegex(done.stderr, r"WARNING.*missing\.md")


if __name__ == "__main__":
    unittest.main()
