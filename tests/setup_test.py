"""What tools/setup installs and refuses, on a system whose package tools are mocks that record their calls."""
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parent.parent
DEBIAN_12 = {"libprotobuf-dev": "3.21.12-3", "libavcodec-dev": "7:5.1.6-0+deb12u1"}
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
        mocks = {"id": f"echo {user}", "dpkg-query": "exit 1", "apt-cache": f"echo '{policy}'",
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
        self.assertIn("libonnx-dev", installed, messages)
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

    def test_lint_installs_no_server_or_browser(self):
        self.assertEqual(self.packages("lint") & {"mosquitto", "chromium"}, set())

    def test_the_manual_needs_no_compiler(self):
        self.assertEqual(self.run_setup("docs")[1], {"python3", "python3-venv"})

    def test_an_old_distribution_is_refused_with_its_versions(self):
        old = {"libprotobuf-dev": "3.12.4-1", "libavcodec-dev": "7:4.4.2-0"}
        for user in (0, 1000):
            self.assert_refused("  libprotobuf-dev 3.12.4-1 (needs 3.15)\n  libavcodec-dev 4.4.2-0 (needs 5.1)\nUse", "",
                                versions=old, user=user)

    def test_other_systems_get_the_container_commands_of_the_install_page(self):
        commands = re.findall(r"^docker .*$", (ROOT / "docs/start/install.md").read_text(), re.M)
        for system in ({"kernel": "Darwin", "has_dpkg": False}, {"kernel": "Darwin"}, {"has_dpkg": False},
                       {"versions": {"libprotobuf-dev": "3.12.4-1"}}):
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
        messages, installed = self.run_setup("", versions={"libprotobuf-dev": "(none)"}, user=1000)
        self.assertRegex(messages, r"sudo apt-get install g\+\+ .* libonnx-dev")
        self.assertEqual(installed, set())


class Toolchain(unittest.TestCase):
    """The system's tools are mocks that print a version. That of conda's client records what it is asked to fetch."""
    CURRENT = {"g++": "g++ (GCC) 16.2.0", "cmake": "cmake version 4.10.0"}
    DEBIAN_12 = {"g++": "g++ (Debian 12.2.0-14+deb12u1) 12.2.0", "cmake": "cmake version 3.25.1"}

    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="with space")))
        (self.folder / "tools").mkdir()
        for name in ("setup", "toolchain.py"):
            shutil.copy(ROOT / "tools" / name, self.folder / "tools")

    def script(self, path, text):
        (self.folder / path).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / path).write_text(f"#!/bin/sh\n{text}\n")
        (self.folder / path).chmod(0o755)

    def fetched(self, versions, machine="x86_64", exit_code=0):
        for name, version in versions.items():
            self.script(f"system/{name}", f"echo '{version}'")
        self.script("system/uname", f'[ "$1" = -s ] && echo Linux || echo {machine}')
        self.script("build/third_party/conda/bin/pip", "")
        self.script("build/third_party/conda/bin/python", """echo "${3##*/}" >>fetched; mkdir -p "$3/bin"
            for name in cmake x86_64-conda-linux-gnu-g++; do printf '#!/bin/sh\\necho fetched 99.0 "$@"' >"$3/bin/$name"; done
            chmod +x "$3"/bin/*""")
        (self.folder / "fetched").write_text("")
        environment = {"PATH": f"{self.folder}/system:/usr/bin:/bin", "TIDELINE_PACKAGES": "here", "TIDELINE_ENGINE": "own"}
        done = subprocess.run([self.folder / "tools/setup"], env=environment, capture_output=True, text=True)
        self.assertEqual(done.returncode, exit_code, done.stderr)
        return (self.folder / "fetched").read_text().split()

    def test_a_system_with_current_tools_fetches_none(self):
        self.assertEqual(self.fetched(self.CURRENT), [])

    def test_only_what_is_too_old_is_fetched(self):
        self.assertEqual(self.fetched(self.CURRENT | {"cmake": "cmake version 4.3.9"}), ["cmake"])

    def test_tools_are_fetched_once_and_again_for_new_pins(self):
        self.assertEqual(self.fetched(self.DEBIAN_12), ["gcc", "cmake"])
        programs = self.folder / "build/third_party/toolchain/bin"
        self.assertEqual(subprocess.check_output([programs / "c++", "-c"], text=True), "fetched 99.0 --sysroot=/ -c\n")
        self.assertEqual(subprocess.check_output([programs / "cmake"], text=True), "fetched 99.0\n")
        self.assertEqual(self.fetched(self.DEBIAN_12), [])
        self.script("tools/toolchain.py", "# other pins")
        self.assertEqual(self.fetched(self.DEBIAN_12), ["gcc", "cmake"])

    def test_arm64_needs_its_own_tools(self):
        self.assertEqual(self.fetched(self.DEBIAN_12, machine="aarch64", exit_code=1), [])
        self.assertEqual(self.fetched(self.CURRENT, machine="aarch64"), [])


if __name__ == "__main__":
    unittest.main()
