"""The tools that decide what CI checks, on a small repository and a test log of their own."""
import os
import pathlib
import re
import runpy
import shutil
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parent.parent
UNTYPED = "def twice(x):\n    return 2 * x\n"


class InFolder(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def write(self, name, text):
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / name).write_text(text)

    def call(self, *command, **environment):
        return subprocess.run(command, cwd=self.folder, env={**os.environ, **environment}, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


@unittest.skipUnless((ROOT / "build/checkers/ok").exists(), "needs the linters: tools/setup lint")
class Lint(InFolder):
    def setUp(self):
        super().setUp()
        self.call("git", "init")
        self.write(".gitignore", "/build\n/tools\n")
        (self.folder / "build").symlink_to(ROOT / "build")
        shutil.copytree(ROOT / "tools", self.folder / "tools")
        self.write("old.py", "import os\n" + UNTYPED)
        first = self.commit()
        self.write("released.py", "import re\n")
        self.set_commits(first, self.commit())

    def commit(self):
        self.call("git", "add", "-A")
        self.call("git", "-c", "user.name=test", "-c", "user.email=test@example.org", "commit", "-m", "change")
        return self.call("git", "rev-parse", "HEAD").stdout.strip()

    def set_commits(self, first, release):
        text = (ROOT / "tools/new_files.py").read_text()
        text = re.sub(r'FIRST_LINTED = ".*"', f'FIRST_LINTED = "{first}"', text)
        self.write("tools/new_files.py", re.sub(r'LAST_RELEASE = ".*"', f'LAST_RELEASE = "{release}"', text))

    def findings(self, *options):
        """The files that have some."""
        done = self.call(sys.executable, "-B", "tools/lint_scripts", *options)
        files = set(re.findall(r"^(?: *--> )?([\w/.]+):(?:\d| not)", done.stdout, re.M))
        self.assertEqual(done.returncode, 1 if files else 0, done.stdout)
        return files

    def test_changed_checks_new_files_that_differ_from_the_release(self):
        self.assertEqual(self.findings("--changed"), set())
        self.write("released.py", "import re\nimport sys\n")
        self.write("old.py", "import os\nimport sys\n" + UNTYPED)
        self.commit()
        self.assertEqual(self.findings("--changed"), {"released.py"})

    def test_a_moved_file_stays_old_when_it_is_rewritten_later(self):
        self.call("git", "mv", "old.py", "moved.py")
        self.commit()
        self.write("moved.py", "import json\n")
        self.commit()
        self.assertEqual(self.findings(), {"released.py"})

    def test_source_needs_types_and_tests_need_ruff_only(self):
        self.write("bench/script", "#!/usr/bin/env python3\n" + UNTYPED)
        self.write("tests/untyped.py", UNTYPED)
        self.write("tests/script", "#!/usr/bin/python3\nimport os\n")
        self.write("web/page.js", "export const a = 1;\n")
        self.assertEqual(self.findings("--changed"), {"bench/script", "tests/script", "web/page.js"})

    def test_a_missing_base_commit_fails(self):
        self.set_commits("HEAD", "1234567")
        for tool in ("lint", "lint_scripts"):
            done = self.call(sys.executable, "-B", f"tools/{tool}")
            self.assertEqual(done.returncode, 1)
            self.assertIn("commit 1234567 is missing", done.stdout)


class Layers(InFolder):
    """The rules of tools/tidy, with the project's order of layers and one library in each."""

    def problems(self, layer, other, is_linked):
        """What tidy reports if a source file of `layer` includes a header of `other`."""
        shutil.copytree(ROOT / "tools", self.folder / "tools", dirs_exist_ok=True)
        self.write("src/CMakeLists.txt", (ROOT / "src/CMakeLists.txt").read_text())
        self.write(f"src/{other}/part/CMakeLists.txt", f"tideline_library({other})")
        self.write(f"src/{layer}/part/CMakeLists.txt", f"tideline_library({layer} PRIVATE {f'tideline_{other}' * is_linked})")
        tidy, found = runpy.run_path(str(self.folder / "tools/tidy")), []
        tidy["check_walls"](found)
        tidy["check_line"](f"src/{layer}/part/a.cpp", 1, f'#include "{other}/part/b.h"', found)
        shutil.rmtree(self.folder / "src")
        return "\n".join(found)

    def test_research_may_use_every_layer_and_none_may_use_it(self):
        for layer in {path.name for path in (ROOT / "src").iterdir() if path.is_dir()} - {"research"}:
            with self.subTest(layer):
                self.assertEqual(self.problems("research", layer, is_linked=True), "")
                self.assertIn("is not built on research/part/", self.problems(layer, "research", is_linked=False))
                self.assertIn("which is in a higher layer", self.problems(layer, "research", is_linked=True))


class HarnessUse(InFolder):
    def test_copies_are_reported(self):
        check = runpy.run_path(str(ROOT / "tools/tidy"))["check_harness_use"]
        check.__globals__["ROOT"] = self.folder
        for line, advice in {"    def tideline(self):": "tideline()", "def free_port():": "the definition",
                             'os.environ["TIDELINE_BINARY"]': "BINARY", "subprocess.run([*prefix, BINARY])": "tideline() or Child",
                             'self.spawn(f"node --name {a}")': "Node", 'Child("mosquitto", "-c", file)': "Broker",
                             'Child(ROOT / "tests/cameras/rtsp_camera.py")': "Camera",
                             'self.tideline("node --workers 0", exit_code=2)': None}.items():
            with self.subTest(line):
                self.write("bench/new", f"#!/usr/bin/env python3\n{line}\n")
                check("bench/new", found := [])
                self.assertEqual([each.split(": use ")[1] for each in found], [f"{advice} of tests/harness"] if advice else [])


class StandardNames(InFolder):
    def test_a_name_that_the_compiler_of_the_downloads_lacks_is_reported(self):
        check = runpy.run_path(str(ROOT / "tools/tidy"))["check_standard_names"]
        check.__globals__["ROOT"] = self.folder
        self.write("src/a.cpp", "std::ranges::count(a, b);  // not std::absent()\nstd::vector<int> c = std::views::absent(a);\n")
        check(["src/a.cpp"], found := [])
        self.assertEqual(found, ["src/a.cpp:2: Debian's GCC, which compiles the downloads, has no std::views::absent"])


class Skips(InFolder):
    def skips(self, name, ci):
        self.write("Testing/Temporary/LastTest.log",
                   "[ RUN      ] Other.Test\n[       OK ] Other.Test (0 ms)\n"
                   f"[ RUN      ] {name}\na_test.cpp:3: Skipped\nthe reason\n[  SKIPPED ] {name} (0 ms)\n[  SKIPPED ] {name}\n")
        done = self.call(ROOT / "tools/skips", ".", CI=ci)
        self.assertIn(f"{name}: the reason", done.stdout)
        return done.returncode

    def test_only_an_unlisted_skip_in_ci_fails(self):
        self.assertEqual(self.skips("Cameras.NotListed", ci="true"), 1)
        self.assertEqual(self.skips("Cameras.NotListed", ci=""), 0)
        self.assertEqual(self.skips("Tcp.NamesAndIpv6Work", ci="true"), 0)
        self.assertEqual(self.skips("OldKernels/RefusedCalls.Any/0", ci="true"), 0)

    def test_python_skips_count_too(self):
        def exit_code(name, ran, skipped):
            self.write("Testing/Temporary/LastTest.log", f"1/2 Test: other\nRan 2 tests in 1s\n\nOK\n2/2 Test: {name}\n"
                       f"Ran {ran} tests in 1.0s\n\nOK (skipped={skipped})\n")
            return self.call(ROOT / "tools/skips", ".", CI="true").returncode

        self.assertEqual([exit_code("nat_test.Nat", 9, 3), exit_code("nat_test.Nat", 0, 1), exit_code("nat_test.Nat", 9, 9),
                          exit_code("not_listed", 9, 1)], [0, 1, 1, 1])


@unittest.skipUnless(shutil.which("git"), "needs git")
class CheckRelease(InFolder):
    def setUp(self):
        super().setUp()
        shutil.copytree(ROOT / "tools", self.folder / "tools")
        self.write(".gitignore", "/build\n")
        self.write("Makefile", "good:\n\t@true\nbad:\n\t@test -e build/repaired\nedit:\n\t@touch edited\n")
        self.call("git", "init")
        self.call("git", "-c", "user.name=test", "-c", "user.email=test@example.org", "commit", "--allow-empty", "-m", "start")

    def check(self, *targets, **options):
        """The exit code, and the targets that ran."""
        done = self.call("tools/check-release", *targets, MAKE="make", MAKEFLAGS="", **options)
        return done.returncode, re.findall(r"^check-release: running (.*)", done.stdout, re.M)

    def test_it_continues_after_a_failure_and_repeats_only_that_target(self):
        self.assertEqual(self.check("bad", "good"), (1, ["bad", "good"]))
        self.write("build/repaired", "")
        self.assertEqual(self.check("bad", "good"), (0, ["bad"]))
        self.assertEqual(self.check("bad", "good"), (0, []))

    def test_a_shortened_run_does_not_count_for_a_longer_one(self):
        self.assertEqual(self.check("good", FUZZ_SECONDS="1"), (0, ["good"]))
        self.assertEqual(self.check("good", FUZZ_SECONDS="1"), (0, []))
        self.assertEqual(self.check("good", FUZZ_SECONDS="60"), (0, ["good"]))

    def test_a_result_holds_for_the_checked_files_only(self):
        self.assertEqual(self.check("good"), (0, ["good"]))
        self.write("new.cpp", "")
        self.assertEqual(self.check("good"), (0, ["good"]))
        self.assertEqual(self.check("edit"), (1, ["edit"]))


class Sanitize(InFolder):
    def test_a_report_fails_the_run_although_its_test_passes(self):
        self.write("main.cpp", "int main(int count, char**) { volatile int sum = 2147483646 + count; }\n")
        compiled = self.call("g++", "-fsanitize=undefined", "-fno-sanitize-recover=undefined", "main.cpp")
        self.assertEqual(compiled.returncode, 0, compiled.stdout)
        for command, code in (("./a.out overflow || true", 1), ("./a.out", 0), ("false", 1)):
            self.write("CTestTestfile.cmake", f'add_test(one sh -c "{command}")\n'
                       "set_tests_properties(one PROPERTIES LABELS sanitize)\n")
            done = self.call(ROOT / "tools/sanitize", ".")
            self.assertEqual(done.returncode, code, done.stdout)


if __name__ == "__main__":
    unittest.main()
