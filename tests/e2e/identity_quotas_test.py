"""The quota flags of `tideline node`, and what `tideline status` and `run` do under each role."""
import json
import os
import pathlib
import subprocess
import tempfile
import unittest

BINARY = os.path.abspath(os.environ.get("TIDELINE_BINARY", "build/release/bin/tideline"))


class IdentityQuotas(unittest.TestCase):
    def setUp(self):
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.folder = pathlib.Path(scratch.name)
        self.tideline("trust init authority")
        for name, role in (("edge", "node"), ("alice", "caller"), ("watcher", "observer")):
            self.tideline(f"trust issue authority {name} --role {role} --out {name}")

    def tideline(self, words, exit_code=0):
        done = subprocess.run([BINARY, *words.split()], cwd=self.folder, capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual(done.returncode, exit_code, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def test_quotas_that_cannot_work_are_refused(self):
        too_large = {"--identity-connections": "300", "--identity-store-bytes": "21GB", "--identity-results-bytes": "2GB"}
        for flag, value in too_large.items():
            with self.subTest(flag=flag):
                node = f"node --listen 127.0.0.1:0 {flag} {value}"
                self.assertIn(f"{flag} needs --trust", self.tideline(node, exit_code=3))
                self.assertIn(f"{flag} must be", self.tideline(f"{node} --trust edge", exit_code=3))

    def test_roles_and_quotas_reach_the_exit_code(self):
        node = subprocess.Popen([BINARY, *"-q node --listen 127.0.0.1:0 --trust edge --identity-store-bytes 1kB".split()],
                                cwd=self.folder, stdout=subprocess.PIPE, text=True)
        self.addCleanup(node.communicate)
        self.addCleanup(node.terminate)
        nodes = [{"name": "edge", "tier": "edge", "address": node.stdout.readline().split()[-1]}]
        (self.folder / "site.yaml").write_text(json.dumps({"version": 2, "nodes": nodes}), encoding="utf-8")
        self.tideline("zoo lenet5 -o m.onnx")
        self.assertIn("yes", self.tideline("status site.yaml --trust watcher"))
        run = "run m.onnx --cluster site.yaml --profile-time 0.1 --trust"
        self.assertIn("needs role caller", self.tideline(f"{run} watcher", exit_code=6))
        self.assertIn("--identity-store-bytes", self.tideline(f"{run} alice", exit_code=7))


if __name__ == "__main__":
    unittest.main()
