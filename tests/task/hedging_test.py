#!/usr/bin/env python3
"""A slow link fails no request, so only hedges move the results to the gateway and back. NumPy judges the state."""
import json
import signal
import subprocess
import time
import unittest

import numpy as np
from harness import BINARY, TIMEOUT_S, Child
from node_routes_test import write_network
from node_tasks_test import COORDINATOR, READINGS, SiteTest, sensors


class Hedging(SiteTest):
    def test_state_advances_once_on_either_route(self):
        site, rows, tasks = self.site, [], ("here", "hosted")
        source = {"mqtt": site.address("broker"), "topic": "pump", "fields": ["a", "b"], "gap": "never"}
        site.add_running_sum("sum", READINGS)
        site.write("cameras.yaml", {"hosted": source})
        site.write_tasks(here={"model": "sum", "frames": source, "events": [site.sink(COORDINATOR)]}, hosted={"model": "sum"})
        site.broker.server.command.append("-v")
        site.broker.start()
        site.server.start()
        site.gateway.start("--emulation-input", "--link=server=rtt:1ms,bandwidth:1Gbit/s", has_input=True)
        site.coordinator.start("--switch-interval", "1h")
        site.wait_for("no subscriptions", lambda: sum("Sending SUBACK to tideline" in line for line in site.lines) >= len(tasks))

        def results_come_from(node):
            rows.extend(sensors.rows_from(len(rows), sensors.LENGTH))
            subprocess.run(["mosquitto_pub", *site.broker.client, "-t", "pump", "-l"], text=True, check=True, timeout=TIMEOUT_S,
                           input="".join(json.dumps({"a": a, "b": b}) + "\n" for a, b in rows[-sensors.LENGTH:]))
            sums = np.cumsum(sensors.expected(rows)).tolist()
            events = [site.wait_for_events(COORDINATOR, task, len(sums)) for task in tasks]
            for own in events:
                self.assertEqual(sensors.results(own), sums)
            return all(own[-1]["nodes"][-1] == node for own in events)

        site.wait_for("no result of the server", lambda: results_come_from("server"))
        site.gateway.send_line("server=rtt:700ms,bandwidth:1Gbit/s")
        site.wait_for(site.status, lambda: results_come_from("gateway") and all(site.task(task)["notes"] for task in tasks))
        self.assertIn("results come from the standby", site.task("here")["notes"][0])
        self.assertGreater(site.task("here")["hedges"], 0)
        site.gateway.send_line("server=rtt:1ms,bandwidth:1Gbit/s")
        site.wait_for(site.status, lambda: results_come_from("server") and not any(site.task(task)["notes"] for task in tasks))
        self.assertEqual([site.task(task)["failed"] for task in tasks], [0, 0])

    def test_an_adaptive_run_drops_the_frames_that_an_outage_has_made_stale(self):
        site, events = self.site, self.folder / "run.jsonl"
        write_network(site)
        site.server.start()
        site.gateway.start()
        # With so many requests in flight, the source itself leaves out no frame.
        command = ("run net.onnx site.yaml --config net.yaml --profile net.json --input door.avi --adapt --limit latency=500ms "
                   "--in-flight 64 --rate 4 --timeout 120s --events run.jsonl -o json")
        with Child(BINARY, *command.split(), cwd=self.folder) as run:
            try:
                site.wait_for("no result", lambda: events.exists() and events.read_text())
                site.gateway.stop(signal.SIGKILL)
                time.sleep(2)
                before = events.read_text().count("\n")
                site.gateway.start()
                site.wait_for("no result after the outage", lambda: events.read_text().count("\n") > before + 2)
            finally:
                run.send_signal(signal.SIGINT)
            report = json.loads(run.communicate(timeout=TIMEOUT_S)[0])
        self.assertGreater(report["dropped"], 0)
        self.assertEqual(report["failed"], 0)


if __name__ == "__main__":
    unittest.main()
