#!/usr/bin/env python3
"""A link's monthly budget on real nodes: the count outlives the coordinator, a spent budget keeps frames local, edits apply."""
import json
import pathlib
import signal
import sys
import tempfile
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "chaos"))

from deployment import Deployment, Fleet, Task
from harness import BINARY, frozen_costs, own_loopback_address, tideline, wait_for, write_json


class MonthlyBudget(unittest.TestCase):
    def setUp(self):
        self.enterContext(frozen_costs())
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.site = self.enterContext(Deployment(BINARY, self.folder, own_loopback_address()))
        self.site.write_site()
        self.site.write_model(swapped=False)
        self.site.write_fleet(Fleet(sinks=("file",), tasks=(Task("door", 5, "coordinator"),)))
        self.coordinator = self.site.services["coordinator"]
        self.count_file = self.folder / "coordinator/fleet.state.month"

    def set_link(self, **keys):
        self.site.write_site()
        cluster = json.loads((self.folder / "site.yaml").read_text())
        cluster["links"][0] |= keys
        write_json(self.folder / "site.yaml", cluster)

    def set_budget(self, size):
        # The month ends in about two weeks, and so not during the test.
        self.set_link(monthly=size, billing_day=(time.gmtime().tm_mday + 13) % 28 + 1)

    def month(self):
        return self.site.status()["monthly"]

    def wait_for_events_on(self, node):
        def newest():
            self.site.file.poll()
            return [arrival.event["nodes"][-1] for arrival in list(self.site.arrivals.all)[known:]][-5:]

        self.site.file.poll()
        known = len(self.site.arrivals.all)
        wait_for(lambda: "\n".join([f"no events on {node}", *self.site.lines[-30:]]), lambda: newest() == [node] * 5)

    def refusal(self, *words):
        done = tideline(*words, exit_code=None, cwd=self.folder)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        return done.stderr

    def test_a_month(self):
        for name in ("gateway", "server", "coordinator"):
            self.site.services[name].start()
        self.wait_for_events_on("server")
        self.assertIsNone(self.month()["budget_bytes"])
        self.set_budget("1GB")
        self.site.run("fleet", "reload", "fleet.yaml")
        used = wait_for("nothing is counted", lambda: self.month()["used_bytes"])
        self.assertEqual(self.month()["state"], "open")
        self.coordinator.stop(signal.SIGTERM)
        count = json.loads(self.count_file.read_text())
        self.assertGreaterEqual(count["bytes"], used)

        write_json(self.count_file, count | {"bytes": 10**9})
        self.coordinator.start()
        self.wait_for_events_on("gateway")
        self.assertEqual((self.month()["state"], self.month()["since_unix_s"]), ("spent", count["since_ms"] // 1000))
        self.assertIn("frames stay local until then", self.site.run("fleet", "status", "fleet.yaml"))
        before = self.month()["used_bytes"]
        doctor = tideline("doctor fleet.yaml", exit_code=None, cwd=self.folder)
        self.assertIn("its monthly budget is spent", doctor.stdout)
        self.assertLess(self.month()["used_bytes"] - before, 30_000_000)

        self.set_budget("100GB")
        self.site.run("fleet", "reload", "fleet.yaml")
        self.wait_for_events_on("server")
        self.assertGreater(self.month()["used_bytes"], 10**9)
        self.set_budget("2GB")
        self.site.run("fleet", "reload", "fleet.yaml")
        self.wait_for_events_on("gateway")
        self.assertEqual(self.month()["state"], "held")
        fleet = self.folder / "fleet.yaml"
        fleet.write_text(fleet.read_text().replace('"10s"', '"11s"'))
        self.assertEqual(json.loads(self.site.run("fleet", "reload", "fleet.yaml", "-o", "json"))["not_running"], [])
        self.wait_for_events_on("gateway")
        self.set_link()
        self.site.run("fleet", "reload", "fleet.yaml")
        self.wait_for_events_on("server")

        # Without a budget the month is still counted, and on a metered link the task stays on its gateway.
        self.set_link(metered=True)
        self.site.run("fleet", "reload", "fleet.yaml")
        self.wait_for_events_on("gateway")
        month = self.month()
        self.assertEqual((month["link"], month["state"], month["budget_bytes"]), ("uplink", "open", None))
        self.assertGreaterEqual(month["forecast_bytes"], month["used_bytes"])
        wait_for("health checks are not counted", lambda: self.month()["used_bytes"] > max(month["used_bytes"], 10**9))
        self.assertRegex(self.site.run("fleet", "status", "fleet.yaml"), r"monthly +uplink: 1(\.\d+)? GB used; forecast ")

        self.coordinator.stop(signal.SIGTERM)
        self.count_file.write_text('{"version": 2}')
        self.set_budget("100GB")
        self.coordinator.start()
        self.wait_for_events_on("gateway")
        self.assertIn("reads version 1, found 2", self.month()["error"])
        self.count_file.unlink()
        self.wait_for_events_on("server")

    def test_what_cannot_be_kept_is_refused(self):
        for keys, reason in (({"monthly": "5"}, "at least 500 MB"), ({"billing_day": 3}, "needs `monthly`"),
                             ({"monthly": "5GB", "billing_day": 31}, "from 1 to 28"),
                             ({"monthly": "5GB", "from": "server", "to": "gateway"}, "a gateway's uplink")):
            self.set_link(**keys)
            self.assertIn(reason, self.refusal("config", "validate", "site.yaml"))
        self.set_budget("5GB")
        run = "run detector.onnx --config model.yaml --input sample.jpg --cluster site.yaml"
        self.assertIn("only `fleet up` and `watch`", self.refusal(*run.split()))
        fleet = json.loads((self.folder / "fleet.yaml").read_text())
        for keys, reason in (({"node": "server"}, "pinned there"), ({"frames": {"camera": "door"}}, "a node reads")):
            write_json(self.folder / "fleet.yaml", fleet | {"tasks": [fleet["tasks"][0] | keys]})
            self.assertIn(reason, self.refusal("fleet", "plan", "fleet.yaml"))


if __name__ == "__main__":
    unittest.main()
