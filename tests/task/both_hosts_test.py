#!/usr/bin/env python3
"""Outages and edits have the same effect on a task whether the coordinator or a node reads its source."""
import json
import signal
import socket
import threading
import time
import unittest
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from harness import TIMEOUT_S, free_port
from node_tasks_test import COORDINATOR, READINGS, SiteTest, sensors

# A command that is started again repeats its first readings.
LOGGER = {"command": "exec tail -n +1 -f rows.log", "fields": ["a", "b"], "gap": "never"}


class OnANode(SiteTest):
    is_on_node = True

    def write_task(self, source, **keys):
        self.site.write("cameras.yaml", {"task": source})
        frames = {"node_source": "task"} if self.is_on_node else source
        self.site.write_tasks(task={"frames": frames, "events": [self.site.sink(COORDINATOR)], **keys})

    def write_model(self, factor):
        site = self.site
        site.write_graph("sum", [("Flatten", ["x"], ["flat"]), ("MatMul", ["flat", "w"], ["y"])], {"x": [1, 4, 2]}, {"y": [1, 1]},
                         w=factor * sensors.WEIGHTS)
        site.write("sum.yaml", {"input": READINGS, "values": [{"name": "sum"}]})
        site.models.clear()
        site.add_model("sum")

    def start_sensor(self, **keys):
        """Its rate is too high for the gateway alone."""
        site = self.site
        self.write_model(1)
        cluster = json.loads((self.folder / "site.yaml").read_text())
        cluster["nodes"][0]["workers"] = 1
        site.write("site.yaml", cluster)
        self.rows, self.log = [], self.enterContext(open(self.folder / "rows.log", "w", buffering=1))
        self.write_task(LOGGER, model="sum", rate="300/s", **keys)
        site.start()
        self.send_readings()
        self.expect_all_results()

    def send_readings(self):
        more = sensors.rows_from(len(self.rows), 8)
        self.log.writelines(f"{a},{b}\n" for a, b in more)
        self.rows += more

    def expect_all_results(self):
        expected = sensors.expected(self.rows)
        self.assertEqual(sensors.results(self.site.wait_for_events(COORDINATOR, "task", len(expected))), expected)
        self.site.wait_for_task("task", lambda task: task["account"]["received"] == task["account"]["answered"] == len(expected))

    def test_a_command_keeps_running_while_its_task_is_down(self):
        self.start_sensor()
        self.site.server.stop(signal.SIGKILL)
        self.site.wait_for_task("task", lambda task: task["state"] == "down")
        self.send_readings()
        # Longer than a node keeps a microphone.
        time.sleep(4)
        self.site.server.start()
        self.expect_all_results()

    def test_a_command_outlasts_new_weights_during_an_outage(self):
        site = self.site
        self.start_sensor()
        before = sensors.expected(self.rows)
        site.server.stop(signal.SIGKILL)
        site.wait_for_task("task", lambda task: task["state"] == "down")
        self.write_model(2)
        site.run("fleet", "reload", "fleet.yaml")
        self.send_readings()
        # Longer than a node keeps the command of a removed task.
        time.sleep(5)
        self.send_readings()
        site.server.start()
        expected = before + [2 * result for result in sensors.expected(self.rows)[len(before):]]
        self.assertEqual(sensors.results(site.wait_for_events(COORDINATOR, "task", len(expected))), expected)

    def test_a_sensor_that_may_drop_windows_gets_a_lower_rate(self):
        self.start_sensor(drop="oldest")
        self.site.server.stop(signal.SIGKILL)
        self.site.wait_for_task("task", lambda task: task["state"] == "running" and task["nodes"] == ["gateway"])
        self.assertLess(self.site.task("task")["guaranteed_rate_hz"], 300)
        self.send_readings()
        self.expect_all_results()

    def test_a_camera_without_results_counts_its_dropped_frames(self):
        site = self.site
        site.add_detector()
        self.write_task(site.cameras.url(0), model="lines", rate="10/s", node="server", deadline="3s")
        site.server.command += ["--emulation-input", "--slowdown", "1000", "--slowdown-profile", "lines.server.json"]
        site.server.start(has_input=True)
        site.gateway.start()
        site.coordinator.start()
        site.wait_for_events(COORDINATOR, "task", 1)
        site.server.send_line("load 1000")
        first_drops = {}  # by the number of requests that have ended

        def has_only_more_drops(task):
            return task["dropped"] > first_drops.setdefault(task["requests"] - task["dropped"], task["dropped"]) + 10

        site.wait_for_task("task", has_only_more_drops)
        for service in site.coordinator, site.gateway, site.server:
            service.stop(signal.SIGKILL)

    def test_a_longer_deadline_restarts_no_camera(self):
        site = self.site
        site.add_detector()
        self.write_task(site.cameras.url(0), model="lines", rate="5/s")
        site.start()
        site.wait_for_events(COORDINATOR, "task", 1)
        self.write_task(site.cameras.url(0), model="lines", rate="5/s", deadline="40s")
        changes = json.loads(site.run("fleet", "reload", "fleet.yaml", "-o", "json"))
        self.assertEqual((changes["changed"]["tasks"], changes["restarted"]), (["task"], []))
        site.wait_for_events(COORDINATOR, "task", len(site.events(COORDINATOR, "task")) + 1)


class OnTheCoordinator(OnANode):
    is_on_node = False

    def test_a_restart_during_an_outage_queues_readings_at_once(self):
        site = self.site
        self.start_sensor()
        site.server.stop(signal.SIGKILL)
        site.coordinator.stop()
        site.coordinator.start()
        self.send_readings()
        site.wait_for_task("task", lambda task: task["state"] == "down" and task["account"]["queued"] > 0)

    def test_an_edit_refuses_no_posted_frame(self):
        site, is_edited = self.site, threading.Event()
        address = f"{site.host}:{free_port(site.host)}"
        task = {"model": "lines", "frames": {"listen": address}, "events": [site.sink(COORDINATOR)]}
        form = (b'--part\r\nContent-Disposition: form-data; name="image"; filename="a.jpg"\r\n\r\n'
                + (self.folder / "sample.jpg").read_bytes() + b"\r\n--part--\r\n")

        def post_until_edited():
            statuses = set()
            while not statuses or not is_edited.is_set():
                request = urllib.request.Request(f"http://{address}/v1/vision/detection", form,
                                                 {"Content-Type": "multipart/form-data; boundary=part"})
                with urllib.request.urlopen(request, timeout=TIMEOUT_S) as response:
                    statuses.add(response.status)
            return statuses

        site.add_detector()
        site.gateway.command += ["--link", "server=rtt:200ms"]
        site.write_tasks(task=task | {"node": "server"})
        site.start()
        site.wait_for_task("task", lambda task: task["state"] == "running")
        with ThreadPoolExecutor(4) as pool:
            clients = [pool.submit(post_until_edited) for _ in range(4)]
            try:
                site.write_tasks(task=task)
                self.assertEqual(json.loads(site.run("fleet", "reload", "fleet.yaml", "-o", "json"))["restarted"], ["task"])
            finally:
                is_edited.set()
        self.assertEqual([client.result() for client in clients], [{200}] * 4)

    def test_a_task_that_does_not_run_yet_gets_503(self):
        """The port is busy at the start, so only a deployment opens a feed, and tasks that are not admitted get none."""
        site, port = self.site, free_port(self.site.host)
        form = (b'--part\r\nContent-Disposition: form-data; name="image"; filename="a.jpg"\r\n\r\n'
                + (self.folder / "sample.jpg").read_bytes() + b"\r\n--part--\r\n")

        def statuses(*routes):
            for route in routes:
                request = urllib.request.Request(f"http://{site.host}:{port}/v1/{route}", form,
                                                 {"Content-Type": "multipart/form-data; boundary=part"})
                try:
                    response = urllib.request.urlopen(request, timeout=TIMEOUT_S)
                except urllib.error.HTTPError as error:
                    response = error
                with response:
                    yield response.status

        site.add_detector()
        site.add_running_sum("sum", READINGS)
        running = {"model": "lines", "frames": {"listen": f"{site.host}:{port}"}, "events": [site.sink(COORDINATOR)]}
        waiting = running | {"rate": "1000/s", "node": "gateway", "deadline": "6ms"}
        pump = waiting | {"model": "sum", "frames": running["frames"] | {"fields": ["a", "b"]}}
        site.write_tasks(first=waiting, second=running, pump=pump)
        with socket.create_server((site.host, port)):
            site.start()
            site.wait_for_task("second", lambda task: task["state"] != "running")
        site.wait_for_task("second", lambda task: task["state"] == "running")
        self.assertEqual([*statuses("vision/custom/first", "vision/detection", "readings/pump", "vision/custom/second")],
                         [503, 503, 503, 200])

        for tasks, default in ({"second": running}, 200), ({"new": waiting, "second": running}, 503):
            site.write_tasks(**tasks)
            site.run("fleet", "reload", "fleet.yaml")
            self.assertEqual([*statuses("vision/custom/first", "readings/pump", "vision/detection")], [404, 404, default])


if __name__ == "__main__":
    unittest.main()
