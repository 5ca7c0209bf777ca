#!/usr/bin/env python3
"""The upgrade from the previous release ($TIDELINE_PREVIOUS) to today's program ($TIDELINE_BINARY): docs/operate/upgrade.md.

Today's program continues what the previous one has stored. If their protocols differ, each refuses the other by name.
"""
import contextlib
import json
import os
import pathlib
import re
import shlex
import signal
import sqlite3
import sys
import tempfile
import unittest
from unittest import mock

sys.path += [str(pathlib.Path(__file__).resolve().parent.parent / name) for name in ("chaos", "hub")]

import frames
import invariants
import node_fetch_test
from chaos import Run
from deployment import Deployment, Fleet, Task
from harness import BINARY, own_loopback_address, tideline, wait_for, write_json

OLD_PROTOCOL, NEW_PROTOCOL = 1, 2
OLD, NEW = os.path.abspath(os.environ["TIDELINE_PREVIOUS"]), BINARY
UNREACHABLE = 5
NODES = ("gateway", "server")
NODE_SINK = "http-a"
FLEET = Fleet(sinks=("file",), tasks=(Task("door", 0, "gateway", ("file", "mqtt-a", NODE_SINK)),
                                      Task("hall", 2, "coordinator", ("file", "http-b"))))
SPLIT = ("run detector.onnx --config model.yaml --input sample.jpg --cluster site.yaml --warmup 0 -n 2 --cuts 2 --verify "
         "--profile gateway=gateway.profile.json --profile server=server.profile.json")
NUMBER_BITS = 40  # of a stored result's key


class Site(Deployment):
    """Its processes start with the previous release. The gateway publishes to NODE_SINK itself."""

    def __init__(self, folder):
        super().__init__(OLD, folder, own_loopback_address())
        self.gateway, self.server, self.coordinator = (self.services[name] for name in (*NODES, "coordinator"))
        self.gateway.command += ["--sinks", "sinks.yaml"]
        write_json(folder / "sinks.yaml", {"hook": self.http.sink(NODE_SINK)})
        self.write_site()
        self.write_model(swapped=False)

    def write_model(self, swapped):
        """With its limit of boxes. The releases have different defaults, and a node's stream goes on only in the same format."""
        config = frames.model_config(swapped)
        config["output"]["steps"][0]["boxes"]["candidates"] = 1000
        with mock.patch.object(frames, "model_config", return_value=config):
            super().write_model(swapped)

    def upgrade(self, *names):
        """For their next start. Commands have the version of the coordinator."""
        for name in names:
            self.services[name].command[0] = NEW
        self.binary = self.coordinator.command[0]

    def start_nodes(self):
        for name in NODES:
            self.services[name].start()

    def sink(self, destination):
        return {"node_sink": "hook"} if destination == NODE_SINK else super().sink(destination)

    def call(self, command, exit_code=0):
        return tideline(*shlex.split(command), program=self.binary, cwd=self.folder, exit_code=exit_code)

    def events(self, destination, task="door"):
        """In the order of their first arrival: delivery may repeat an event."""
        self.file.poll()
        return list({each.event["id"]: each for each in list(self.arrivals.all)
                     if (each.destination, each.event["task"]) == (destination, task)}.values())

    def ids(self, destination, task="door"):
        return [each.event["id"] for each in self.events(destination, task)]

    def wait_for_result(self, node):
        """Of a new frame, with `node` as the last one that computed."""
        now = self.clock.frame()
        wait_for(f"no result of the {node}",
                 lambda: any(each.frame > now and each.event["nodes"][-1] == node for each in self.events("file")))

    def stored_numbers(self):
        """Of the results in the store of the gateway, which must be stopped."""
        with contextlib.closing(sqlite3.connect(self.folder / "gateway/streams/gateway.sqlite")) as store:
            return {key % (1 << NUMBER_BITS) for (key,) in store.execute("SELECT key FROM answers")}


class Case(unittest.TestCase):
    maxDiff = None

    @contextlib.contextmanager
    def site(self):
        with tempfile.TemporaryDirectory() as folder, Site(pathlib.Path(folder)) as site:
            try:
                yield site
            except Exception as error:
                error.add_note("\n".join(site.lines[-60:]))
                raise

    def assert_names_the_versions(self, text, node):
        for words in f"'{node}'", f"protocol {OLD_PROTOCOL}", f"protocol {NEW_PROTOCOL}", "upgrade":
            self.assertIn(words, text)


class Upgrade(Case):
    def test_results_that_wait_on_a_node_and_in_spools_all_arrive(self):
        with self.site() as site:
            site.broker.start()
            site.start_nodes()
            run = Run(site, None)
            run.note = lambda text: site.log("test", text)
            run.start_coordinator(FLEET)
            run.recover()
            site.wait_for_result("server")
            site.http.status = 503
            wait_for("few events are queued",
                     lambda: all(sink["queued"] > 5 for sink in site.status()["sinks"] if sink["kind"] == "post"))
            run.stop_coordinator(signal.SIGTERM)
            site.clock.sleep_until(site.clock.frame() + 2 * frames.FPS)
            for name in NODES:
                site.services[name].stop()

            def numbers(destination):
                return [int(each.rpartition("-")[2], 16) for each in site.ids(destination)]

            stored = site.stored_numbers()
            self.assertGreater(len(stored - set(numbers("file"))), 5, "results on the gateway")
            self.assertGreater(len(stored - set(numbers(NODE_SINK))), 5, "events in the gateway's spool")
            self.assertGreater(len(site.ids("file", "hall")) - len(site.ids("http-b", "hall")), 5, "events in the fleet's spool")

            site.upgrade(*NODES, "coordinator")
            site.http.status = 200
            site.start_nodes()
            run.start_coordinator(FLEET)
            run.recover()
            site.wait_for_result("server")
            for destination in FLEET.destinations("door"):
                self.assertEqual([each for each in numbers(destination) if each <= max(stored)], list(range(1, max(stored) + 1)))
            published = site.ids("file", "hall")
            wait_for("events are missing", lambda: site.ids("http-b", "hall")[:len(published)] == published)
            status = site.status()
            self.assertEqual(invariants.check(run.history, list(site.arrivals.all), status), [])
            self.assertEqual([task["lost"] for task in status["tasks"]], [0] * len(FLEET.tasks))

    def test_a_site_works_on_its_gateway_until_its_server_is_upgraded_too(self):
        with self.site() as site:
            home, join = site.coordinator, ("--join", site.address("issuer"), "--token-file", "token")
            home.ready = ""
            home.command[1:] = ["watch", "--site", "home", "--dashboard", "off", "--profile-time", "0.1"]
            site.http.status = 503
            home.start("detector.onnx", f"door={site.cameras.url(0)}", "--config", "model.yaml", "--rate", "4",
                       "--deadline", "10s", "--events", "coordinator/events.jsonl", "--events", json.dumps(site.sink("http-b")))
            site.wait_for_result("gateway")
            invited = site.call(f"fleet invite home --listen {site.address('issuer')} --address {site.address('server')} -o json")
            (site.folder / "token").write_text(invited.json()["token"])
            wait_for("no issuer", lambda: "invited nodes join" in home.output)
            site.server.start(*join)
            wait_for("no node is added", lambda: "reloaded" in home.output)
            # By these profiles and this link the server is faster, and its bytes are free.
            profiles = json.dumps(site.profiles("../"))
            for name, pattern, text in (("fleet", "(?=    config:)", f"    profiles: {profiles}\n"),
                                        ("cluster", r"rtt: [^,}\n]+", "rtt: 0.1ms, metered: false"),
                                        ("cluster", r"bandwidth: [^,}\n]+", "bandwidth: 1Gbit/s")):
                file = site.folder / f"home/{name}.yaml"
                file.write_text(re.sub(pattern, text, file.read_text()))
            site.call("fleet reload home")
            site.wait_for_result("server")
            home.stop()
            spooled = site.ids("file")

            site.upgrade("coordinator")
            site.http.status = 200
            home.start()
            if OLD_PROTOCOL != NEW_PROTOCOL:
                site.wait_for_result("gateway")
                wait_for(lambda: site.call("fleet status home").output,
                         lambda: f"protocol {OLD_PROTOCOL}" in site.call("fleet status home").output)
                self.assert_names_the_versions(site.call("fleet status home").output, "server")
            site.server.stop()
            site.upgrade("server")
            site.server.start(*join)
            site.wait_for_result("server")
            wait_for("spooled events are missing", lambda: site.ids("http-b")[:len(spooled)] == spooled)
            for each in site.events("http-b"):
                self.assertEqual(frames.boxes_of(each.event), frames.expected_boxes(0, each.frame))
            home.stop()

    def test_certificates_tokens_and_the_ledger_stay_valid(self):
        with self.site() as site:
            site.call("trust init ca")
            for name, role in ("gateway", "node"), ("laptop", "caller"):
                site.call(f"trust issue ca {name} --role {role} --out {name}/trust")
            site.call("trust token ca server --role node --out token")
            site.upgrade(*NODES, "coordinator")
            issuer = site.coordinator
            issuer.command[1:], issuer.ready = ["trust", "serve", "ca", "--listen", site.address("issuer")], "listening on"
            issuer.start()
            site.gateway.start("--trust", "gateway/trust")
            site.server.start("--join", site.address("issuer"), "--token-file", "token")
            self.assertTrue(site.call(f"{SPLIT} --trust laptop/trust -o json").json()["verified"])
            site.call("trust revoke ca laptop")


class HubModels(node_fetch_test.Fetches):
    def test_a_store_keeps_its_fetched_model(self):
        self.start("--fetch-models", "hub", gateway=OLD, server=OLD)
        self.assertEqual(self.copies_sent(program=OLD), 0)
        self.server.stop()
        self.start()
        self.link.target = self.new_node("server", store="server1").start().address
        self.assertEqual(self.copies_sent(), 0)


@unittest.skipIf(OLD_PROTOCOL == NEW_PROTOCOL, "the releases have the same protocol")
class Refusals(Case):
    def test_a_new_caller_names_an_old_node(self):
        for node, upgraded in ("gateway", ["server"]), ("server", ["gateway"]):
            with self.subTest(old=node), self.site() as site:
                site.upgrade("coordinator", *upgraded)
                site.start_nodes()
                for command in SPLIT, "status site.yaml":
                    self.assert_names_the_versions(site.call(command, UNREACHABLE).output, node)
                error = site.call(f"{SPLIT} -o json", UNREACHABLE).json()["error"]
                self.assertEqual((error["reason"], error["node"]), ("other_version", node))
                self.assert_names_the_versions(error["message"], node)

    def test_a_new_node_tells_an_old_caller_to_upgrade(self):
        with self.site() as site:
            site.upgrade(*NODES)
            site.start_nodes()
            for command in SPLIT, "status site.yaml":
                done = site.call(command, exit_code=None)
                self.assertNotEqual(done.returncode, 0, done.output)
                for words in "gateway", "upgrade":
                    self.assertIn(words, done.output)


if __name__ == "__main__":
    unittest.main()
