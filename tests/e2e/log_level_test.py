"""--log-level on every long-running command, and messages without module tags."""
import json
import subprocess
import unittest

from harness import ROOT, Case

LONG_RUNNING = ["watch", "run", "fleet up", "serve", "detector", "node", "operator", "local up", "local run", "local fleet",
                "local train", "train", "tiles", "multiview", "trust serve", "trust join"]


class LogLevel(Case):
    def setUp(self):
        self.use_folder()

    def run_until_ready(self, *words):
        """Stops the command once it has printed its address, and returns its standard error."""
        with self.spawn(*words, stderr=subprocess.PIPE) as process:
            self.assertTrue(process.stdout.readline())
            process.terminate()
            return process.communicate(timeout=120)[1]

    def test_every_long_running_command_checks_the_level(self):
        for command in LONG_RUNNING:
            with self.subTest(command):
                done = self.tideline(*command.split(), "--log-level", "loud", exit_code=None)
                self.assertEqual(done.returncode, 2)
                self.assertRegex(done.stderr, "--log-level.*debug,info,warning,error")

    def test_the_level_takes_precedence_over_quiet(self):
        node = ["node", "--name", "a", "--listen", "127.0.0.1:0", "--store", "store", "--quiet"]
        self.assertNotIn("is ready", self.run_until_ready(*node))
        self.assertIn("is ready", self.run_until_ready(*node, "--log-level", "info"))

    def test_local_passes_the_level_to_its_nodes(self):
        for level, is_logged in ("info", True), ("warning", False):
            self.run_until_ready("local", "up", ROOT / "examples/clusters/demo.yaml", "--links", "none", "--logs", level,
                                 "--log-level", level)
            self.assertEqual({"is ready" in log.read_text() for log in (self.folder / level).glob("*.log")}, {is_logged})

    def test_an_error_has_no_module_tag(self):
        done = self.tideline("inspect", "missing.onnx", "-o", "json", exit_code=None)
        for message in done.stderr, json.loads(done.stdout)["error"]["message"]:
            self.assertIn("missing.onnx", message)
            self.assertNotIn("[", message)


if __name__ == "__main__":
    unittest.main()
