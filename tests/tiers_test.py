"""cmake/tests.cmake and tools/test-tier, on a small project whose tests record that they ran."""
import json
import pathlib
import subprocess
import sys
import tempfile
import unittest

from harness import ROOT, THIRD_PARTY

SCRIPT = """
|import os, unittest
|class Base(unittest.TestCase):
|    def tearDown(self):
|        with open("ran", "a") as log:
|            print(self.id(), file=log)
|class First(Base):  # An unbalanced [ or a ; means nothing here.
|    def test_a(self): self.assertFalse(os.path.exists("broken"))
|    def test_alone(self): pass
|class Inherits(First):
|    pass
|class Training(Base):
|    def test_b(self): pass
|unittest.main()
""".replace("|", "")


class Tiers(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.folder / "tests").mkdir()
        (self.folder / "tests/serial.txt").write_text("# A comment\nsample.First.test_alone\nsample.Inherits\n")
        (self.folder / "sample.py").write_text(SCRIPT)

    def call(self, *command, code=0):
        done = subprocess.run(command, cwd=self.folder, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout

    def configure(self, options="LABEL unit REST_CLASSES Inherits TRAINING_CLASSES Training", train="ON", code=0):
        (self.folder / "CMakeLists.txt").write_text(
            "cmake_minimum_required(VERSION 4.4)\nproject(sample NONE)\nenable_testing()\n"
            f'include("{ROOT}/cmake/tests.cmake")\ntideline_python_test(sample sample.py {options})\n')
        return self.call("cmake", ".", "-GNinja", "-DTIDELINE_TESTS=ON", f"-DTIDELINE_TRAIN={train}",
                         f"-DTIDELINE_THIRD_PARTY={THIRD_PARTY}", code=code)

    def cases_run_by(self, *command):
        (self.folder / "ran").write_text("")
        self.call(*command)
        return sorted((self.folder / "ran").read_text().replace("__main__.", "").split())

    def test_the_two_tiers_run_each_case_of_unittest_once(self):
        self.configure()
        quick, rest = (self.cases_run_by(ROOT / "tools/test-tier", ".", tier) for tier in ("quick", "rest"))
        self.assertEqual(quick, ["First.test_a", "First.test_alone"])
        self.assertEqual(sorted(quick + rest), self.cases_run_by(sys.executable, "sample.py"))

    def test_listed_classes_and_methods_are_serial_and_training_can_be_left_out(self):
        self.configure(train="OFF")
        tests = json.loads(self.call("ctest", "--show-only=json-v1"))["tests"]
        self.assertEqual({test["name"]: {"name": "RUN_SERIAL", "value": True} in test["properties"] for test in tests},
                         {"sample.First": False, "sample.First.test_alone": True, "sample.Inherits": True})

    def test_a_failing_tier_still_prints_its_slowest_tests(self):
        self.configure()
        (self.folder / "broken").touch()
        self.assertRegex(self.call(ROOT / "tools/test-tier", ".", "quick", code=1),
                         r"The slowest of 2 tests.*\n( +[\d.]+ s  sample.First.*\n){2}")

    def test_a_failing_tier_ends_with_the_output_of_its_failed_tests(self):
        self.configure()
        (self.folder / "broken").touch()
        _, failure = self.call(ROOT / "tools/test-tier", ".", "quick", code=1).split("The output of ")
        self.assertRegex(failure, r"(?s)^sample.First ends with:.*AssertionError: True is not false")

    def test_a_wrong_class_name_or_a_script_without_tests_is_an_error(self):
        self.assertIn("no test class Gone", self.configure("REST_CLASSES Gone", code=1))
        (self.folder / "sample.py").write_text("print()\n")
        self.assertIn("tideline_python_program", self.configure("", code=1))


if __name__ == "__main__":
    unittest.main()
