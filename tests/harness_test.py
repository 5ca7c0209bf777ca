#!/usr/bin/env python3
"""The harness reports what goes wrong, and leaves no process behind."""
import signal
import sys
import unittest

from harness import ROOT, THIRD_PARTY, Case, Failure, Proxy, Workspace, own_loopback_address, run, write_json


class Harness(Case):
    def setUp(self):
        self.use_folder()

    def test_another_exit_code_fails_with_the_output(self):
        self.assertIn("no such.yaml", self.tideline("config validate", "no such.yaml", exit_code=3).stderr)
        self.assertRaisesRegex(Failure, r"exit code 3, expected 0\n.*none.yaml", self.tideline, "config validate none.yaml")
        self.assertRaisesRegex(Failure, "exit code 0", self.tideline, "--help", exit_code=(2, 3))

    def test_a_node_that_cannot_start_fails_with_its_message(self):
        self.assertRaisesRegex(Failure, "(?s)code 2.*--workers", self.new_node("a", "--workers", 0).start)
        self.assertRaisesRegex(Failure, "(?s)never\na: .*--workers", self.wait_for, "never", lambda: False, 0)

    def test_a_node_returns_to_its_address_behind_a_proxy(self):
        node = self.new_node("a", listen=f"{own_loopback_address()}:0").start()
        proxy = self.enterContext(Proxy(node.address))
        write_json(self.folder / "site.yaml", {"version": 2, "nodes": [{"name": "a", "tier": "edge", "address": proxy.address}]})
        self.assertEqual(node.stop(signal.SIGKILL), -signal.SIGKILL)
        node.start()
        self.tideline("status site.yaml")
        self.assertTrue(proxy.has_seen(b"TIDELINE"))

    def test_a_broker_with_a_login(self):
        broker = self.new_broker(login=("plant", "secret")).start()
        broker.publish("pump", "1", "2", retain=True)
        self.assertEqual(run("mosquitto_sub", *broker.client, "-t", "pump", "-C", 1).stdout, "2\n")

    def test_a_workspace_ends_its_processes(self):
        with Workspace() as space:
            camera = space.new_camera("http", THIRD_PARTY / "photos/china.jpg").start().process
            frozen = space.spawn("600", program="sleep")
            frozen.send_signal(signal.SIGSTOP)
        self.assertEqual((camera.poll(), frozen.poll(), space.folder.exists()), (-signal.SIGKILL, -signal.SIGTERM, False))

    def test_a_child_ends_with_a_killed_script(self):
        script = "import harness, os; harness.Child('sh', '-c', 'echo; exec sleep 600').stdout.readline(); os._exit(0)"
        # The child inherits standard error, so this returns only when it has ended.
        run(sys.executable, "-B", "-c", script, cwd=ROOT / "tests", timeout=90)


if __name__ == "__main__":
    unittest.main()
