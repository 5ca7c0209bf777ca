"""The node and the coordinator report their readiness to a socket of the test, as they do to systemd's."""
import os
import pathlib
import re
import socket
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "guides"))

import reader_files
from harness import frozen_costs
from reader import TIMEOUT_S, Reader, accepts_connections

NODE = "tideline node --listen 127.0.0.1:0"
FLEET = """version: 1
models: [{name: people, file: detector.onnx, input: photo.jpg}]
tasks: [{name: door, model: people, rate: 1/s, deadline: 10s}]
"""


class Readiness(unittest.TestCase):
    def setUp(self):
        self.enterContext(frozen_costs())
        self.reader = self.enterContext(Reader(pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))))
        self.reader.install()
        self.manager = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        self.manager.settimeout(TIMEOUT_S)

    def listen(self, name):
        self.manager.bind(re.sub("^@", "\0", name))
        self.reader.environment["NOTIFY_SOCKET"] = name

    def test_a_node_listens_when_it_reports(self):
        self.listen(f"@tideline-readiness-{os.getpid()}")
        node = self.reader.start(NODE)
        self.assertEqual(self.manager.recv(100), b"READY=1")
        self.assertTrue(accepts_connections(*node.lines()[0].split()[-1].split(":")))

    def test_a_coordinator_answers_when_it_reports_and_its_node_does_not_report(self):
        self.listen(str(self.reader.logs / "notify"))
        reader_files.write_detector(self.reader.folder / "detector.onnx", 160)
        (self.reader.folder / "fleet.yaml").write_text(FLEET)
        self.reader.start("tideline fleet up fleet.yaml --dashboard off")
        self.assertEqual(self.manager.recv(100), b"READY=1")
        self.reader.run("tideline fleet reload fleet.yaml")
        self.manager.setblocking(False)
        self.assertRaises(BlockingIOError, self.manager.recv, 100)

    def test_a_node_runs_on_if_it_cannot_report(self):
        for name in (self.reader.logs / "absent", "/" + "x" * 200):
            self.reader.environment["NOTIFY_SOCKET"] = str(name)
            node = self.reader.start(f"{NODE} --store store{len(self.reader.commands)}")
            self.reader.wait_for("the node", lambda node=node: "is ready" in node.stderr.read_text())
            self.assertIn("cannot report readiness", node.stderr.read_text())


if __name__ == "__main__":
    unittest.main()
