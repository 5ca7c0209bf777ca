#!/usr/bin/env python3
"""What a finite run reports is what its sinks have accepted: with a slow reader, a broker that denies, and a disk that fills."""
import http.server
import os
import signal
import subprocess
import threading
import unittest

import onnx
import onnx.parser
from harness import TIMEOUT_S, Case, wait_for
from harness.disks import Disk, enter_mount_namespace

VALUES = 900


class Phone(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.messages.append(self.rfile.read(int(self.headers["Content-Length"])).decode())
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_):
        pass


class Delivery(Case):
    def setUp(self):
        self.use_folder()
        onnx.save(onnx.parser.parse_model(f"""<ir_version: 8, opset_import: ["": 13]> g (float[1,1,1] x) => (float[1,1,{VALUES}] y) {{
            shape = Constant <value = int64[3] {{1, 1, {VALUES}}}> ()
            wide = Expand (x, shape)
            y = Sin (wide) }}"""), self.folder / "wide.onnx")
        (self.folder / "wide.yaml").write_text("version: 1\ninput: {window: {length: 1, hop: 1}, fields: [flow]}\n")

    def command(self, rows, *sinks):
        (self.folder / "flow.csv").write_text("flow\n" + "".join(f"{row + 0.5}\n" for row in range(rows)))
        return ["run", "wide.onnx", "--config", "wide.yaml", "--input", "flow.csv", *(f"--events={sink}" for sink in sinks)]

    def wait_for_log(self, text):
        wait_for(lambda: (self.folder / "log").read_text(), lambda: text in (self.folder / "log").read_text())

    def test_denied_events_fail_the_run_and_are_sent_by_the_next(self):
        acl = self.folder / "acl"
        acl.write_text("topic readwrite alerts/status\n")
        broker = self.new_broker(f"acl_file {acl}", "log_type all").start()
        sink = f"mqtt://{broker.address}/alerts"
        denied = self.tideline("", *self.command(3, sink), exit_code=5)
        self.assertRegex(denied.output, "0 delivered, 3 queued .*Not authorized")
        acl.write_text("topic readwrite #\n")
        broker.signal(signal.SIGHUP)
        wait_for("the broker reads its ACL", lambda: any("Reloading config" in line for line in broker.lines))
        self.assertIn("4 delivered", self.tideline("", *self.command(1, sink)).output)

    def test_a_recording_waits_for_its_reader_and_for_room_on_the_disk(self):
        # More than a queue holds in memory, and than the disk.
        rows = 10_000
        sinks = ["-"]
        if IS_ISOLATED:
            disk = Disk(self.folder / "disk", is_mounted=True)
            self.addCleanup(disk.close)
            phone = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Phone))
            phone.messages = []
            threading.Thread(target=phone.serve_forever, daemon=True).start()
            self.addCleanup(phone.shutdown)
            sinks += ["disk/all.jsonl", f"{{post: 'http://127.0.0.1:{phone.server_port}/', format: ntfy}}"]
            # The disk is low, and still above its reserve.
            disk.ballast.write_bytes(bytes(62_500_000))
        run = self.spawn("", *self.command(rows, *sinks), log="log")
        self.wait_for_log("waits, because")
        if IS_ISOLATED:
            (alarm,) = wait_for("an alarm", lambda: phone.messages)
            self.assertRegex(alarm, "^storage: events for disk/all.jsonl will be lost: the disk has .* left")
            self.assertGreater(os.statvfs(disk.folder).f_bavail, 0, "the reserve is kept")
            subprocess.run(["mount", "-o", "remount,size=400m", disk.folder], check=True)
        self.assertEqual(sum(1 for _ in run.stdout), rows)
        self.assertEqual(run.wait(TIMEOUT_S), 0, (self.folder / "log").read_text())
        if IS_ISOLATED:
            self.assertEqual((disk.folder / "all.jsonl").read_bytes().count(b"\n"), rows)


if __name__ == "__main__":
    IS_ISOLATED = enter_mount_namespace()
    unittest.main()
