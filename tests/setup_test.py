"""What tools/setup installs and refuses, on a system whose package tools are mocks that record their calls."""
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parent.parent
DEBIAN_12 = {"cmake": "3.25.1-1", "g++": "4:12.2.0-3", "libavcodec-dev": "7:5.1.6-0+deb12u1", "nodejs": "18.19.0+dfsg-6"}
TORCH = {"libtorch-dev", "libopenblas0-pthread"}


@unittest.skipUnless(shutil.which("dpkg"), "needs dpkg to compare versions")
class Setup(unittest.TestCase):
    def run_setup(self, target, architecture="amd64", versions=DEBIAN_12, user=0, kernel="Linux", has_dpkg=True):
        """Returns the messages and the packages given to `apt-get install`, whose failure ends the script."""
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        tools = folder / "tools"
        tools.mkdir()
        shutil.copy(ROOT / "tools/setup", tools)
        for program in ("bash", "dirname", "mkdir", "awk", "tee", "tail"):
            (tools / program).symlink_to(shutil.which(program))
        policy = "".join(f"{name}:\n  Installed: (none)\n  Candidate: {version}\n" for name, version in versions.items())
        mocks = {"id": f"echo {user}", "dpkg-query": "exit 1", "apt-cache": f"echo '{policy}'", "compiler": "echo c++",
                 "dpkg": f'[ "$1" = --print-architecture ] && echo {architecture} || {shutil.which("dpkg")} "$@"',
                 "apt-get": '[ "$1" = update ] || { echo "$@" >installed; exit 1; }'}
        if not has_dpkg:
            mocks.clear()
        mocks["uname"] = f'[ "$1" = -s ] && echo {kernel} || echo x86_64'
        for name, script in mocks.items():
            (tools / name).write_text(f"#!/bin/sh\n{script}\n")
            (tools / name).chmod(0o755)
        (folder / "installed").touch()
        done = subprocess.run([tools / "setup", target], env={"PATH": str(tools)}, capture_output=True, text=True)
        self.assertNotEqual(done.returncode, 0)
        return done.stderr, set((folder / "installed").read_text().partition("--no-install-recommends")[2].split())

    def packages(self, target):
        messages, installed = self.run_setup(target)
        self.assertIn("cmake", installed, messages)
        return installed

    def assert_refused(self, message, *arguments, **system):
        messages, installed = self.run_setup(*arguments, **system)
        self.assertIn(message, messages)
        self.assertNotIn("sudo", messages)
        self.assertEqual(installed, set())

    def test_training_adds_only_libtorch(self):
        self.assertEqual(self.packages("train") - self.packages(""), TORCH)
        self.assertEqual(self.packages("test-all") - self.packages("test-all-without-training"), TORCH)

    def test_only_the_second_tier_has_libtorch_and_a_browser(self):
        quick, both = self.packages("test"), self.packages("test-all")
        self.assertLess(quick, both)
        self.assertLess(TORCH | {"chromium"}, both - quick)
        self.assertEqual(quick & {"nodejs", "npm"}, {"nodejs"})

    def test_lint_installs_no_server_or_browser(self):
        self.assertEqual(self.packages("lint") & {"mosquitto", "chromium"}, set())

    def test_the_manual_needs_no_compiler(self):
        self.assertEqual(self.run_setup("docs")[1], {"python3", "python3-venv", "nodejs"})

    def test_an_old_distribution_is_refused_with_its_versions(self):
        old = {**DEBIAN_12, "cmake": "3.22.1-1", "g++": "4:11.2.0-1"}
        for user in (0, 1000):
            self.assert_refused("  cmake 3.22.1-1 (needs 3.25)\n  g++ 11.2.0-1 (needs 12)\nUse", "", versions=old, user=user)

    def test_other_systems_get_the_container_commands_of_the_install_page(self):
        commands = re.findall(r"^docker .*$", (ROOT / "docs/start/install.md").read_text(), re.M)
        for system in ({"kernel": "Darwin", "has_dpkg": False}, {"kernel": "Darwin"}, {"has_dpkg": False},
                       {"versions": {"cmake": "3.22.1-1"}}):
            messages, installed = self.run_setup("", **system)
            self.assertIn("Dockerfile", messages)
            self.assertEqual(re.findall(r"docker .*", messages), commands)
            self.assertNotIn("libonnx-dev", messages)
            self.assertEqual("TIDELINE_PACKAGES" in messages, "kernel" not in system)
            self.assertEqual(installed, set())

    def test_the_dockerfile_installs_the_packages_of_the_demo_and_the_tests(self):
        (target,) = re.findall(r"&& \S*tools/setup (\S+)", (ROOT / "Dockerfile").read_text())
        self.assertEqual(self.packages(target), self.packages("") | self.packages("test"))

    def test_a_32_bit_system_is_refused(self):
        self.assert_refused("this system is armhf", "demo", architecture="armhf")

    def test_an_unknown_target_is_refused(self):
        self.assert_refused("unknown target 'tests'", "tests")

    def test_a_user_without_package_lists_gets_the_command(self):
        messages, installed = self.run_setup("", versions={"cmake": "(none)"}, user=1000)
        self.assertRegex(messages, r"sudo apt-get install g\+\+ .* nodejs")
        self.assertEqual(installed, set())


if __name__ == "__main__":
    unittest.main()
