"""The quota flags of `tideline node`, and what `tideline status` and `run` do under each role."""
import json
import unittest

from harness import Case


class IdentityQuotas(Case):
    def setUp(self):
        self.use_folder()
        self.tideline("trust init authority")
        for name, role in (("edge", "node"), ("alice", "caller"), ("watcher", "observer")):
            self.tideline(f"trust issue authority {name} --role {role} --out {name}")

    def test_quotas_that_cannot_work_are_refused(self):
        too_large = {"--identity-connections": "9000", "--identity-store-bytes": "21GB", "--identity-results-bytes": "2GB"}
        for flag, value in too_large.items():
            with self.subTest(flag=flag):
                node = f"node --listen 127.0.0.1:0 --results-bytes 1GB {flag} {value}"
                self.assertIn(f"{flag} must be", self.tideline(node, exit_code=3).output)
                self.assertIn(f"{flag} must be", self.tideline(f"{node} --trust edge", exit_code=3).output)

    def test_roles_and_quotas_reach_the_exit_code(self):
        node = self.new_node("edge", "--trust", "edge", "--identity-store-bytes", "1kB", store="store", is_named=False).start()
        nodes = [{"name": "edge", "tier": "edge", "address": node.address}]
        (self.folder / "site.yaml").write_text(json.dumps({"version": 2, "nodes": nodes}), encoding="utf-8")
        self.tideline("zoo lenet5 -o m.onnx")
        self.assertIn("yes", self.tideline("status site.yaml --trust watcher").output)
        run = "run m.onnx --cluster site.yaml --profile-time 0.1 --trust"
        self.assertIn("needs role caller", self.tideline(f"{run} watcher", exit_code=6).output)
        self.assertIn("--identity-store-bytes", self.tideline(f"{run} alice", exit_code=7).output)


if __name__ == "__main__":
    unittest.main()
