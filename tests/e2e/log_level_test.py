"""--log-level on every long-running command, and messages without module tags."""
import json
import os
import pathlib
import subprocess
import tempfile
import unittest

SOURCE = pathlib.Path(__file__).resolve().parents[2]
BINARY = os.path.abspath(os.environ.get("TIDELINE_BINARY", "build/release/bin/tideline"))
LONG_RUNNING = ["watch", "run", "fleet up", "serve", "detector", "node", "operator", "local up", "local run", "local fleet",
                "local train", "train", "tiles", "multiview", "trust serve", "trust join"]


class LogLevel(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def tideline(self, *words):
        return subprocess.run([BINARY, *words], cwd=self.folder, capture_output=True, text=True, timeout=120, check=False)

    def run_until_ready(self, *words):
        """Stops the command once it has printed its address, and returns its standard error."""
        with subprocess.Popen([BINARY, *words], cwd=self.folder, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                              text=True) as process:
            self.assertTrue(process.stdout.readline())
            process.terminate()
            return process.communicate(timeout=120)[1]

    def test_every_long_running_command_checks_the_level(self):
        for command in LONG_RUNNING:
            with self.subTest(command):
                done = self.tideline(*command.split(), "--log-level", "loud")
                self.assertEqual(done.returncode, 2)
                self.assertRegex(done.stderr, "--log-level.*debug,info,warning,error")

    def test_the_level_takes_precedence_over_quiet(self):
        node = ["node", "--name", "a", "--listen", "127.0.0.1:0", "--store", "store", "--quiet"]
        self.assertNotIn("is ready", self.run_until_ready(*node))
        self.assertIn("is ready", self.run_until_ready(*node, "--log-level", "info"))

    def test_local_passes_the_level_to_its_nodes(self):
        for level, is_logged in ("info", True), ("warning", False):
            self.run_until_ready("local", "up", SOURCE / "examples/clusters/demo.yaml", "--links", "none", "--logs", level,
                                 "--log-level", level)
            self.assertEqual({"is ready" in log.read_text() for log in (self.folder / level).glob("*.log")}, {is_logged})

    def test_an_error_has_no_module_tag(self):
        done = self.tideline("inspect", "missing.onnx", "-o", "json")
        for message in done.stderr, json.loads(done.stdout)["error"]["message"]:
            self.assertIn("missing.onnx", message)
            self.assertNotIn("[", message)


if __name__ == "__main__":
    unittest.main()
