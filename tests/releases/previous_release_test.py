#!/usr/bin/python3
"""Today's program ($TIDELINE_BINARY) and the previous release's ($TIDELINE_PREVIOUS) work together: docs/operate/upgrade.md.

What the previous release lacks is read from its node's HELLO, so the two may also be the same program. The previous release is
1.2.0. With an earlier one (`tools/released-program COMMIT`), the same tests check that each newer feature is refused or replaced.
"""
import contextlib
import functools
import itertools
import json
import os
import pathlib
import shlex
import shutil
import signal
import socket
import struct
import sys
import tempfile
import unittest
import unittest.mock
import wave

import numpy
import onnx
from onnx import TensorProto, helper
from PIL import Image

sys.path += [str(pathlib.Path(__file__).resolve().parent.parent / name) for name in ("chaos", "hub", "private")]

import frames
import harness
import invariants
from chaos import Run
from deployment import PORTS, Deployment, Fleet, Task
from harness import BINARY, ROOT, TIMEOUT_S, Failure, Node, Service, own_loopback_address, tideline, wait_for, write_json
from node_fetch_test import Fetches
from tap import HELLO_BYTES, crc32c

PROGRAMS = {"old": os.path.abspath(os.environ["TIDELINE_PREVIOUS"]), "new": BINARY}
NODES = ("gateway", "server")
# The versions of the client or coordinator, the gateway and the server.
MIXES = [mix for mix in itertools.product(PROGRAMS, repeat=3) if len(set(mix)) > 1]
DENIED = 6
# Capability bits (docs/internals/protocol.md), and the words with which `doctor` names them.
CODE_STREAMS, QUANTISER, QUIET_POLLS, STREAM_DISPATCH, FETCH = 36, 39, 41, 55, 58
EVERY_FRAME, RESULT_TYPES, STRINGS, ZONE_STAYS, TASK_PROGRAMS = 47, 48, 52, 53, 54
GATEWAY_MERGE, GROUP_SINKS, HEDGES, SHARED_CONTROL, PIECES, COMPACT_FRAMES = 56, 57, 60, 61, 62, 63
# They came together, so `doctor` names only the first.
URGENCY, CORE_SPEEDS, ACCOUNTS, LOAD = 42, 43, 49, 59
FEATURES = {EVERY_FRAME: "`drop: none`", RESULT_TYPES: "magnitudes", STRINGS: "string tensors", ZONE_STAYS: "minimum stay",
            TASK_PROGRAMS: "second models on its own sources", GATEWAY_MERGE: "merging tiles", GROUP_SINKS: "sinks of groups",
            HEDGES: "hedging", SHARED_CONTROL: "shared heartbeats", PIECES: "uploads without the weights",
            COMPACT_FRAMES: "compact frames", CODE_STREAMS: "a bottleneck's codes", QUANTISER: "encoding the video",
            STREAM_DISPATCH: "spare capacity and `max_loss`", FETCH: "fetching models", QUIET_POLLS: "quiet polls",
            **dict.fromkeys((URGENCY, CORE_SPEEDS, ACCOUNTS, LOAD), "deadlines and priorities")}
NODE_SINK = "http-a"
FLEET = Fleet(sinks=("file", "mqtt-a"), tasks=(Task("door", 0, "gateway", ("file", "mqtt-a", NODE_SINK)),
                                               Task("hall", 2, "coordinator", ("file", "http-b"))))
RUN = "--cluster site.yaml --profile-time 0.1 --warmup 0 -n 3"
SPLIT = f"run lenet5.onnx {RUN} --cuts 3 --verify"


def write_string_model(folder):
    graph = helper.make_graph(
        [helper.make_node("Relu", ["x"], ["scores"]), helper.make_node("ArgMax", ["scores"], ["best"], axis=1),
         helper.make_node("Gather", ["names", "best"], ["name"])], "names",
        [helper.make_tensor_value_info("x", TensorProto.FLOAT, [1, 2])],
        [helper.make_tensor_value_info("name", TensorProto.STRING, [1, 1])],
        [helper.make_tensor("names", TensorProto.STRING, [2], [b"left", b"right"])])
    onnx.save(helper.make_model(graph, ir_version=7, opset_imports=[helper.make_opsetid("", 13)]), folder / "names.onnx")


def write_sound_model(folder, **keys):
    """A model with state, and a recording of three windows."""
    harness.run(ROOT / "tests/sound/probe_model.py", folder / "probe.onnx")
    write_json(folder / "probe.yaml", {"input": {"type": "sound", "tensor": "x", "rate": 8000, "window": {"length": 400}, **keys},
                                       "state": [{"input": "before", "output": "after"}]})
    with wave.open(str(folder / "hall.wav"), "wb") as file:
        file.setparams((2, 2, 8000, 0, "NONE", ""))
        file.writeframes(struct.pack("<2h", 1024, 2048) * 1200)


def write_scene(site):
    """A still scene with a moving dot, and LeNet-5 for it. Returns the words of a run."""
    site.run("zoo", "lenet5")
    write_json(site.folder / "digits.yaml", {"input": {"size": [32, 32], "channels": "grey"}, "output": {"steps": ["softmax"]}})
    (site.folder / "scene").mkdir()
    background = numpy.random.default_rng(1).integers(200, size=(8, 8), dtype=numpy.uint8).repeat(4, 0).repeat(4, 1)
    for number in range(60):
        pixels = background.copy()
        pixels[2:5, number // 2:number // 2 + 3] = 255
        Image.fromarray(pixels).save(site.folder / f"scene/{number:02}.png")
    return "--config digits.yaml --input scene"


class Site(Deployment):
    """Each process has its own version. The gateway publishes to NODE_SINK itself."""

    def __init__(self, folder, client, gateway, server):
        super().__init__(PROGRAMS[client], folder, own_loopback_address())
        self.versions = {}
        for name, version in (("coordinator", client), ("gateway", gateway), ("server", server)):
            self.install(name, version)
        self.services["gateway"].command += ["--sinks", "sinks.yaml"]
        write_json(folder / "sinks.yaml", {"hook": self.http.sink(NODE_SINK)})
        self.write_site()

    def install(self, name, version):
        self.versions[name], self.services[name].command[0] = version, PROGRAMS[version]
        if name == "coordinator":
            self.binary = PROGRAMS[version]

    def restart(self, name, version):
        self.services[name].stop(signal.SIGTERM)
        self.install(name, version)
        self.services[name].start()

    def start_nodes(self):
        for name in NODES:
            self.services[name].start()

    def add_devices(self, *names):
        """Starts them behind the gateway, with the previous release."""
        cluster = json.loads((self.folder / "site.yaml").read_text())
        for port, name in enumerate(names, max(PORTS.values()) + 1):
            address = f"{self.host}:{port}"
            self.enter_context(Node(name, "--cameras", "cameras.yaml", listen=address, program=PROGRAMS["old"], log=self.log,
                                    folder=self.folder))
            cluster["nodes"].append({"name": name, "tier": "device", "address": address})
            cluster["links"].append(cluster["links"][0] | {"to": name})
        write_json(self.folder / "site.yaml", cluster)

    def write_task(self, model, **keys):
        """A fleet of one task, `door`, on a camera of its nodes."""
        task = {"name": "door", "model": "net", "source": "gateway", "frames": {"camera": "camera-0"}, "rate": "4/s",
                "deadline": "10s", "events": [self.sink("file")]}
        write_json(self.folder / "fleet.yaml", {"version": 1, "cluster": "site.yaml", "tasks": [task | keys],
                                                "models": [{"name": "net"} | model]})

    def sink(self, destination):
        return {"node_sink": "hook"} if destination == NODE_SINK else super().sink(destination)

    def call(self, command, version=None):
        return tideline(*shlex.split(command), program=PROGRAMS.get(version, self.binary), cwd=self.folder, exit_code=None)

    def json(self, command, version=None):
        done = self.call(f"{command} -o json", version)
        if done.returncode != 0:
            raise Failure(f"{command} exited with {done.returncode}: {done.stderr}{done.stdout}")
        return json.loads(done.stdout)

    def capabilities(self, node):
        hello = struct.pack("<8sHHBBHQ16s64p148x", b"TIDELINE", 1, 1, 1, 1, 0, 0, os.urandom(16), b"test")
        with socket.create_connection((self.host, PORTS[node]), TIMEOUT_S) as connection, connection.makefile("rb") as reply:
            connection.sendall(hello + crc32c(hello))
            refusal, bits = struct.unpack_from("<HQ", reply.read(HELLO_BYTES), 14)
        assert not refusal
        return {bit for bit in range(64) if bits >> bit & 1}

    def task(self, name):
        return next(task for task in self.status()["tasks"] if task["name"] == name)

    def events(self, destination, task):
        self.file.poll()
        return [each for each in list(self.arrivals.all) if each.destination == destination and each.event["task"] == task]


@functools.cache
def previous_capabilities():
    with tempfile.TemporaryDirectory() as folder, Site(pathlib.Path(folder), "old", "old", "old") as site:
        site.services["gateway"].start()
        return site.capabilities("gateway")


def mixes_for(capability, *mixes):
    """These mixes, and the previous release as the client of today's nodes if it has the feature."""
    return [*mixes, ("old", "new", "new")] if capability in previous_capabilities() else mixes


class PreviousRelease(unittest.TestCase):
    maxDiff = None

    @contextlib.contextmanager
    def site(self, client, gateway, server):
        with self.subTest(client=client, gateway=gateway, server=server), tempfile.TemporaryDirectory() as folder, \
                Site(pathlib.Path(folder), client, gateway, server) as site:
            try:
                yield site
            except Exception as error:
                error.add_note("\n".join(site.lines[-60:]))
                raise

    def assert_split(self, site, options="", version=None):
        report = site.json(f"{SPLIT} {options}", version)
        self.assertEqual([stage["node"] for stage in report["stages"] if stage["compute_ms"] > 0], list(NODES))
        self.assertEqual((report["requests"], report["verified"]), (3, True))
        return report

    def assert_every_event_arrived(self, run):
        site = run.deployment
        status = site.status()
        self.assertEqual(invariants.check(run.history, list(site.arrivals.all), status), [])
        self.assertEqual([task["lost"] for task in status["tasks"]], [0] * len(FLEET.tasks))

    def start_fleet(self, site):
        site.broker.start()
        site.start_nodes()
        run = Run(site, None)
        run.note = lambda text: site.log("test", text)
        run.start_coordinator(FLEET)
        run.recover()
        return run

    def test_old_nodes_profile_a_config_with_a_hash_and_run_its_plan_with_new_weights(self):
        with self.site("new", "old", "old") as site:
            site.start_nodes()
            site.run("zoo", "lenet5")
            write_json(site.folder / "net.yaml", {"model_sha256": "a" * 64, "accuracy": 0.9})
            model = "lenet5.onnx --config net.yaml"
            planned = site.call(f"plan {model} --cluster site.yaml --profile-time 0.1 --split --plan-out plan.json")
            self.assertIn("saved in site.yaml.profiles", planned.stderr)
            (site.folder / "lenet5.onnx").unlink()
            site.run("zoo", "lenet5", "--seed", "7")
            self.assertTrue(site.json(f"run {model} {RUN} --plan plan.json --verify")["verified"])

    def test_split_runs_codecs_and_tiles_equal_the_whole_model(self):
        for mix in MIXES:
            with self.site(*mix) as site:
                site.start_nodes()
                site.run("zoo", "lenet5")
                raw, packed, lossy = (self.assert_split(site, f"--codec {codec}")
                                      for codec in ("raw", "raw+zstd", "int8+lz4 --tolerance 0.05"))
                self.assertEqual([each["bit_identical"] for each in (raw, packed, lossy)], [True, True, False])
                self.assertLess(lossy["stages"][0]["bytes"], raw["stages"][0]["bytes"] / 2)
                for division in ("--grid 2x2", "--strips"):
                    report = site.json(f"tiles lenet5.onnx --cluster site.yaml {division} --last-block 2 -n 4 --verify")
                    self.assertTrue(report["verified"], report)
                    self.assertEqual([(node["node"], node.get("failure") or None) for node in report["nodes"]],
                                     [(name, None) for name in NODES])

    def test_codes_are_streamed_only_between_nodes_that_can(self):
        sizes = {}
        for mix in ("old", "new", "new"), ("new", "old", "new"), ("new", "new", "old"):
            with self.site(*mix) as site:
                site.start_nodes()
                scene = write_scene(site)
                site.json(f"compress lenet5.onnx {scene} --method bottleneck --set epochs=0 --set background=0 --out neck.onnx", "new")
                site.call(f"profile neck.onnx {scene}/00.png --time 0.1s --out neck.json", "new")
                blocks = [block["name"] for block in json.loads((site.folder / "neck.json").read_text())["blocks"]]
                report = site.json(f"run neck.onnx {scene} --cluster site.yaml --profile neck.json --codec raw+range --verify "
                                   f"--cuts {blocks.index('bottleneck_code') + 1} -n 40 --in-flight 4")
                self.assertTrue(report["bit_identical"])
                sizes[mix] = report["stages"][0]["bytes"]
        streamed, *others = sizes.values()
        self.assertEqual([streamed < 0.7 * size for size in others], [CODE_STREAMS not in previous_capabilities()] * 2, sizes)

    def test_an_older_gateway_sends_the_video_of_a_budget(self):
        wanted = r"h264:qp\d+" if QUANTISER in previous_capabilities() else r"h264:\d+"
        with self.site("new", "old", "new") as site, unittest.mock.patch.dict(os.environ, XDG_CACHE_HOME=str(site.folder)):
            site.start_nodes()
            scene = write_scene(site)
            site.call(f"profile lenet5.onnx {scene}/00.png --time 0.1s --out server.json")
            # As planned, the gateway can afford the input steps and no layer, and each byte counts.
            profile, cluster = (json.loads((site.folder / name).read_text()) for name in ("server.json", "site.yaml"))
            for block in profile["blocks"][2:]:
                block["time_ms"] = 5000
            write_json(site.folder / "gateway.json", profile)
            write_json(site.folder / "slow.yaml", cluster | {"links": [link | {"bandwidth": "10kbit/s"} for link in cluster["links"]]})
            site.json(f"run lenet5.onnx {scene} --cluster slow.yaml --max-loss 20% --profile gateway=gateway.json "
                      "--profile server=server.json -n 3 --events video.jsonl")
            variant = json.loads((site.folder / "video.jsonl").read_text().splitlines()[0])["variant"]
            self.assertRegex(variant, wanted)

    def test_hosts_join_and_are_revoked_across_versions(self):
        for authority, other in itertools.permutations(PROGRAMS):
            with self.site(authority, other, authority) as site:
                site.run("zoo", "lenet5")
                site.json("trust init ca")
                address = site.address("issuer")
                issuer = Service("issuer", [site.binary, "trust", "serve", "ca", "--listen", address], "listening on", site.log,
                                 site.folder)
                site.callback(issuer.close)
                issuer.start()
                for name in NODES:
                    site.json(f"trust token ca {name} --role node --out {name}.token")
                    site.services[name].start("--join", address, "--token-file", f"{name}.token")
                # A caller has the name of its version.
                for version in PROGRAMS:
                    site.json(f"trust token ca {version} --role caller --out {version}.token")
                    site.json(f"trust join {address} --token-file {version}.token --out {version}", version)
                    self.assertTrue(self.assert_split(site, f"--trust {version}", version)["bit_identical"])
                    self.assertNotEqual(site.call("status site.yaml", version).returncode, 0, "without a certificate")

                def revoke(name, by, holders):
                    site.json(f"trust revoke ca {name}", by)
                    # Otherwise they fetch it from the issuer within a minute.
                    for folder in holders:
                        shutil.copy(site.folder / "ca/revoked.pem", site.folder / "copy")
                        (site.folder / "copy").replace(site.folder / folder / "revoked.pem")

                def is_denied(caller, node):
                    cluster = {"nodes": [{"name": node, "tier": "edge", "address": site.address(node)}]}
                    write_json(site.folder / "one.yaml", cluster)
                    return site.call(f"status one.yaml --trust {caller}", caller).returncode == DENIED

                revoke(other, authority, [f"{name}/trust" for name in NODES])
                for name in NODES:
                    wait_for(f"the {name} accepts a revoked caller", functools.partial(is_denied, other, name))
                self.assert_split(site, f"--trust {authority}")
                # Today's program also takes over the ledger of the previous release.
                revoke("gateway", "new", [authority])
                self.assertEqual([is_denied(authority, name) for name in NODES], [True, False])

    def test_a_site_invites_a_node_of_the_other_version_and_is_upgraded(self):
        # Site folders came in the same release as task programs.
        if TASK_PROGRAMS not in previous_capabilities():
            self.skipTest("the previous release has no site folders")
        for first, other in itertools.permutations(PROGRAMS):
            with self.site(first, first, other) as site:
                site.write_model(swapped=False)
                home = site.services["coordinator"]
                home.ready = ""
                home.command[1:] = ["watch", "--site", "home", "--dashboard", "off", "--profile-time", "0.1"]
                home.start("detector.onnx", f"door={site.cameras.url(0)}", "--config", "model.yaml", "--rate", "2",
                           "--deadline", "10s", "--events", "coordinator/events.jsonl")
                wait_for("the site gives no result", lambda: site.events("file", "door"))
                invited = site.json(f"fleet invite home --listen {site.address('issuer')} --address {site.address('server')}")
                (site.folder / "token").write_text(invited["token"])
                wait_for("no issuer", lambda: any("invited nodes join" in line for line in site.lines))
                site.services["server"].start("--join", site.address("issuer"), "--token-file", "token")
                wait_for("no node is added", lambda: site.address("server") in (site.folder / "home/cluster.yaml").read_text())
                fleet = site.folder / "home/fleet.yaml"
                fleet.write_text(fleet.read_text().replace("    source:", "    node: server\n    source:"))
                site.json("fleet reload home")
                wait_for("no result of the node", lambda: "server" in site.events("file", "door")[-1].event["nodes"])
                if first == "old":
                    site.restart("coordinator", "new")
                    now = site.clock.frame()
                    wait_for("no result after the upgrade", lambda now=now: site.events("file", "door")[-1].frame > now)
                last = site.events("file", "door")[-1]
                self.assertEqual((frames.boxes_of(last.event), last.event["nodes"][-1]),
                                 (frames.expected_boxes(0, last.frame), "server"))
                home.stop(signal.SIGTERM)

    def test_a_fleet_with_a_camera_and_a_sink_on_a_node(self):
        for mix in MIXES:
            with self.site(*mix) as site:
                run = self.start_fleet(site)
                site.wait_for_frame(FLEET, site.clock.frame() + frames.FPS)
                run.recover()
                self.assert_every_event_arrived(run)
                for version in PROGRAMS:
                    door = site.json("fleet status fleet.yaml", version)["tasks"][0]
                    self.assertEqual((door["name"], door["nodes"]), ("door", ["server"]))

    def test_a_fleet_leaves_a_silent_server_and_returns(self):
        for mix in MIXES:
            with self.site(*mix) as site:
                self.start_fleet(site)
                for change, node in ((signal.SIGSTOP, "gateway"), (signal.SIGCONT, "server")):
                    site.services["server"].signal(change)
                    wait_for(f"no results from the {node}", lambda node=node: all(
                        site.events("file", task.name)[-1].event["nodes"][-1] == node for task in FLEET.tasks))
                for task in FLEET.tasks:
                    numbers = [each.event["number"] for each in site.events("file", task.name)]
                    self.assertEqual(numbers, sorted(set(numbers)))

    def test_a_run_continues_after_idle_heartbeats(self):
        for mix in (("new", "old", "new"), ("old", "new", "old")):
            with self.site(*mix) as site:
                site.start_nodes()
                site.run("zoo", "lenet5")
                self.assert_split(site, "--rate 0.1")
                # The run would succeed by reconnecting too.
                self.assertEqual([line for line in site.lines if "stopped sending heartbeats" in line], [])

    def test_a_running_site_is_upgraded_and_rolled_back(self):
        for order in (("server", "gateway", "coordinator"), ("coordinator", "gateway", "server")):
            with self.site("old", "old", "old") as site, self.subTest(order=order):
                run = self.start_fleet(site)
                for name in order:
                    self.upgrade(run, name)
                self.assert_every_event_arrived(run)
                self.roll_back(run)
                self.assert_every_event_arrived(run)

    def upgrade(self, run, name):
        """The new program inherits events that the HTTP server has refused."""
        site = run.deployment
        site.http.status = 503
        wait_for("no events are queued", lambda: all(sink["queued"] for sink in site.status()["sinks"] if sink["kind"] == "post"))
        if name == "coordinator":
            run.stop_coordinator(signal.SIGTERM)
            shutil.copy(site.folder / "coordinator/fleet.state", site.folder / "backup")
            site.install(name, "new")
            run.start_coordinator(FLEET)
        else:
            site.restart(name, "new")
        site.http.status = 200
        run.recover()

    def roll_back(self, run):
        site, coordinator = run.deployment, run.services["coordinator"]
        site.restart("server", "old")
        run.recover()
        wait_for("events stay queued", lambda: not any(sink["queued"] for sink in site.status()["sinks"]))
        # It ends the cameras' streams, so their serial numbers start again.
        for reader in ("gateway", "coordinator"):
            run.history.losses.append(invariants.Loss("fleet down", reader, run.history.drained, is_partial=True, slack=0))
        site.run("fleet", "down", "fleet.yaml")
        self.assertEqual(coordinator.process.wait(TIMEOUT_S), 0)
        coordinator.close()
        run.history.generations[-1].stopped = site.clock.frame()
        site.restart("gateway", "old")
        site.install("coordinator", "old")
        try:
            run.start_coordinator(FLEET)
        except Failure as refusal:
            self.assertIn("fleet.state", str(refusal))
            shutil.copy(site.folder / "backup", site.folder / "coordinator/fleet.state")
            coordinator.start()
        run.recover()
        run.recover()

    def test_status_and_doctor_tell_the_versions_apart(self):
        versions = {name: tideline("--version", program=program).stdout.strip().removeprefix("tideline ")
                    for name, program in PROGRAMS.items()}
        for old, new in itertools.permutations(NODES):
            with self.site("new", *("old" if name == old else "new" for name in NODES)) as site:
                # Both keep streams, so that only the release decides their capabilities.
                site.services["server"].command += ["--cameras", "cameras.yaml"]
                site.start_nodes()
                for client in PROGRAMS:
                    nodes = site.json("status site.yaml --links", client)["nodes"]
                    self.assertEqual({node["name"]: (node["up"], node["version"]) for node in nodes},
                                     {old: (True, versions["old"]), new: (True, versions["new"])})
                    # Not the exit code, which also depends on this machine's free disk space.
                    report = json.loads(site.call("doctor site.yaml --no-links -o json", client).stdout)
                    self.assertEqual([node["up"] for node in report["nodes"]], [True, True])
                    self.assertEqual([each for each in report["findings"]
                                      if each["severity"] == "error" and each["check"] != "disk"], [])
                findings = json.loads(site.call("doctor site.yaml --no-links -o json").stdout)["findings"]
                said = {name: " ".join(each["message"] for each in findings if (each["check"], each["subject"]) == ("version", name))
                        for name in NODES}
                lacking = site.capabilities(new) - site.capabilities(old)
                self.assertEqual(lacking - set(FEATURES), set(), "add these capabilities to FEATURES, and test their absence")
                self.assertEqual({bit for bit, words in FEATURES.items() if words in said[old]}, lacking, said[old])
                self.assertEqual(versions["old"] in said[old], bool(lacking) or versions["old"] != versions["new"], said[old])
                self.assertEqual(said[new], "")

    def test_newer_features_of_run_work_or_name_the_node(self):
        for mix in mixes_for(STRINGS, *(mix for mix in MIXES if mix[0] == "new")):
            with self.site(*mix) as site:
                site.start_nodes()
                write_string_model(site.folder)
                done = site.call(f"run names.onnx {RUN} --cuts 1 --verify")
                lacking = [name for name in NODES if STRINGS not in site.capabilities(name)]
                self.assertEqual(done.returncode != 0, bool(lacking), done.stderr)
                if lacking:
                    self.assertRegex(done.stderr, f"node '?({'|'.join(lacking)})[':].* is too old .* string")

                site.run("zoo", "lenet5")
                for node, block in zip(NODES, ("s2", "s4")):
                    write_json(site.folder / "cached.yaml", {"gates": [{"cache": "features", "at": block, "distance": 8}]})
                    done = site.call(f"{SPLIT} --config cached.yaml -o json")
                    self.assertEqual(done.returncode, 0, done.stderr)
                    self.assertEqual(f"'{node}' is too old" in done.stderr, RESULT_TYPES not in site.capabilities(node), done.stderr)

    def test_a_model_of_a_newer_onnx_runs_or_names_the_node_and_the_remedy(self):
        with self.site("new", "new", "old") as site:
            site.start_nodes()
            site.run("zoo", "lenet5")
            model = onnx.load(site.folder / "lenet5.onnx")
            for what, model.ir_version, model.opset_import[0].version in ("IR version 14", 14, 13), ("opset 28", 13, 28):
                onnx.save(model, site.folder / "lenet5.onnx")
                is_too_new = site.call("inspect lenet5.onnx", "old").returncode != 0
                done = site.call(SPLIT)
                self.assertEqual(done.returncode != 0, is_too_new, done.stderr)
                if is_too_new:
                    self.assertRegex(done.stderr, f"node '?server.* too old for {what}: update Tideline")
                self.assertTrue(site.json(f"run lenet5.onnx {RUN} --verify")["verified"])

    def test_newer_features_of_a_fleet_work_or_name_the_node(self):
        count = 2 * frames.FPS
        for mix in mixes_for(ZONE_STAYS, ("new", "old", "new"), ("new", "new", "old")):
            with self.site(*mix) as site:
                (site.folder / "clip.mjpeg").write_bytes(b"".join(frames.jpeg(0, number) for number in range(count)))
                write_json(site.folder / "cameras.yaml", {"camera-0": site.cameras.url(0), "clip": "clip.mjpeg"})
                site.write_model(swapped=False)
                site.write_fleet(Fleet(sinks=("file",), tasks=(Task("door", 0, "gateway"),)))
                fleet = json.loads((site.folder / "fleet.yaml").read_text())
                (door,) = fleet["tasks"]
                zoned = door | {"zones": {"all": {"points": [[0, 0], [1, 0], [1, 1], [0, 1]], "min_stay": "200ms"}}}
                fleet["tasks"] = [door | {"name": "clip", "frames": {"camera": "clip"}, "drop": "none"},
                                  zoned | {"name": "central", "answers": [site.sink("http-b") | {"visits": True}]},
                                  zoned | {"name": "local", "answers": [site.sink(NODE_SINK) | {"visits": True}]}]
                write_json(site.folder / "fleet.yaml", fleet)
                site.start_nodes()
                site.services["coordinator"].start()
                known = site.capabilities("gateway")

                wait_for("the coordinator tracks no visit", lambda: site.events("http-b", "central"))
                if ZONE_STAYS in known:
                    wait_for("the gateway tracks no visit", lambda: site.events(NODE_SINK, "local"))
                else:
                    wait_for("no reason", lambda: "'gateway' is too old for a zone's `min_stay`" in (site.task("local")["why"] or ""))
                    self.assertEqual(site.task("local")["state"], "down")
                if EVERY_FRAME in known:
                    wait_for("frames are missing", lambda: {each.frame for each in site.events("file", "clip")} == set(range(count)))
                else:
                    wait_for("no note", lambda: "node 'gateway' is too old to read every frame" in str(site.task("clip")["notes"]))
                    wait_for("the video gives no result", lambda: site.events("file", "clip"))

    def test_only_the_source_node_must_know_task_programs(self):
        for mix in mixes_for(TASK_PROGRAMS, ("new", "old", "new"), ("new", "new", "old")):
            with self.site(*mix) as site:
                write_sound_model(site.folder)
                write_json(site.folder / "cameras.yaml", {"camera-0": site.cameras.url(0), "hall": "hall.wav"})
                site.write_model(swapped=False)
                site.write_fleet(Fleet(sinks=("file",), tasks=(Task("door", 0, "gateway"),)))
                fleet = json.loads((site.folder / "fleet.yaml").read_text())
                (door,) = fleet["tasks"]
                fleet["models"].append({"name": "probe", "file": "probe.onnx", "config": "probe.yaml"})
                fleet["tasks"] = [
                    door | {"name": "hall", "model": "probe", "frames": {"node_source": "hall"}, "rate": "20/s",
                            "node": "server"},
                    door | {"name": "crops", "then": {"model": "detector", "rate": "40/s", "node": "server"}}]
                write_json(site.folder / "fleet.yaml", fleet)
                site.start_nodes()
                site.services["coordinator"].start("--profile-time", "0.1")
                if TASK_PROGRAMS in site.capabilities("gateway"):
                    wait_for("windows are missing", lambda: len(site.events("file", "hall")) == 3)
                    wait_for("no crop has a result", lambda: any("boxes" in each.event["answer"]["boxes"][0]["then"]
                                                                 for each in site.events("file", "crops")))
                    continue
                for name, needs in (("hall", "sound, state"), ("crops", "second model")):
                    reason = f"node 'gateway' is too old to host this task ({needs}): update it"
                    wait_for(reason, lambda name=name, reason=reason: reason in (site.task(name)["why"] or ""))
                    self.assertEqual(site.events("file", name), [])

    def test_a_budget_on_a_nodes_camera_works_or_names_the_node(self):
        for mix in ("new", "old", "new"), ("new", "new", "old"):
            with self.site(*mix) as site:
                site.write_model(swapped=False)
                site.write_task({"file": "detector.onnx", "config": "model.yaml", "input": "sample.jpg"}, max_loss="3%")
                site.start_nodes()
                site.services["coordinator"].start("--profile-time", "0.1")
                if STREAM_DISPATCH in site.capabilities("gateway"):
                    wait_for(lambda: site.task("door"), lambda: site.events("file", "door"))
                else:
                    reason = "'gateway' is too old to check its camera for `max_loss`"
                    wait_for(lambda: site.task("door"), lambda reason=reason: reason in str(site.task("door")["why"]))
                    self.assertEqual(site.events("file", "door"), [])

    def test_the_source_merges_tiles_for_a_node_that_cannot(self):
        with self.site("new", "new", "old") as site:
            site.services["server"].command += ["--cameras", "cameras.yaml"]
            site.add_devices("board")
            site.write_model(swapped=False)
            site.write_task({"file": "detector.onnx", "config": "model.yaml", "input": "sample.jpg",
                             "profiles": site.profiles("")["gateway"]},
                            tiles="2x3", work_stealing={"nodes": ["gateway", "board"], "gateway": "server"})
            site.start_nodes()
            site.services["coordinator"].start()
            wait_for(lambda: site.task("door"), lambda: len(site.events("file", "door")) >= 3)
            for each in site.events("file", "door"):
                boxes = frames.boxes_of(each.event)
                self.assertEqual((boxes, each.event["nodes"][-1]), (frames.expected_boxes(0, each.frame), "server"))
            self.assertEqual("'server' is too old" in str(site.task("door")["notes"]),
                             GATEWAY_MERGE not in site.capabilities("server"))

    def test_a_sink_of_a_group_works_or_names_the_node(self):
        for mix in mixes_for(GROUP_SINKS, ("new", "old", "old"), ("new", "new", "old")):
            with self.site(*mix) as site:
                devices = [f"camera-{number}" for number in range(1, 7)]
                site.add_devices(*devices)
                site.run("zoo", "ddnn", "-o", "ddnn.onnx")
                write_json(site.folder / "ddnn.yaml", {"input": {"size": [16, 16], "channels": "grey"}})
                write_json(site.folder / "sinks.yaml", {"hook": {"command": "cat >> group.jsonl"}})
                (published := site.folder / "group.jsonl").touch()
                site.write_task({"file": "ddnn.onnx", "config": "ddnn.yaml"}, devices=devices, events=[site.sink(NODE_SINK)])
                site.start_nodes()
                site.services["coordinator"].start("--profile-time", "0.1")
                if GROUP_SINKS in site.capabilities("gateway"):
                    wait_for(lambda: site.task("door"), lambda published=published: '"classes"' in published.read_text())
                else:
                    wait_for(lambda: site.task("door"), lambda: "'gateway' is too old for `devices`" in str(site.task("door")["why"]))
                    self.assertEqual((site.task("door")["state"], published.read_text()), ("down", ""))

    def test_plans_avoid_a_server_that_lacks_a_feature(self):
        # With profiles the server is far faster and refuses its segment; without them it is asked to measure the model.
        for model, has_profiles in itertools.product(("names", "probe"), (True, False)):
            with self.subTest(model=model, has_profiles=has_profiles), self.site("new", "new", "old") as site:
                write_string_model(site.folder)
                write_sound_model(site.folder, channel=2)
                site.start_nodes()
                profiles = {node: f"{node}.json" for node in NODES if has_profiles}
                source = "--input hall.wav" if model == "probe" else ""
                site.json(f"profile {model}.onnx {source} --time 0.05s --codecs none --out measured.json")
                profile = json.loads((site.folder / "measured.json").read_text())
                for file, whole_ms in zip(profiles.values(), (10, 0.1)):
                    for block in profile["blocks"]:
                        block.update(time_ms=whole_ms / len(profile["blocks"]), spread_ms=0)
                    write_json(site.folder / file, profile | {"whole_ms": whole_ms, "whole_wall_ms": whole_ms,
                                                              "whole_spread_ms": 0, "segment_overhead_ms": 0})
                options = [f"--profile {node}={file}" for node, file in profiles.items()]
                task = {"name": "task", "model": model, "source": "gateway", "rate": "20/s", "deadline": "30s"}
                if source:
                    task["frames"] = "hall.wav"
                report = site.json(f"run {model}.onnx {RUN} {source} --verify {' '.join(options)}")
                self.assertEqual((report["requests"], report["verified"]), (3, True))

                write_json(site.folder / "fleet.yaml", {
                    "version": 1, "cluster": "site.yaml", "events": [site.sink("file")], "tasks": [task],
                    "models": [{"name": model, "file": f"{model}.onnx"} | ({"profiles": profiles} if profiles else {})]})
                site.services["coordinator"].start("--profile-time", "0.1")
                wait_for(lambda: site.task("task"), lambda: len(site.events("file", "task")) >= 3)
                # The `channel` of sound came with string tensors.
                if STRINGS not in site.capabilities("server"):
                    self.assertEqual({stage["node"] for stage in report["stages"]}, {"gateway"})
                    self.assertEqual({tuple(each.event["nodes"]) for each in site.events("file", "task")}, {("gateway",)})


class HubModels(Fetches):
    def test_the_weights_are_uploaded_if_any_party_cannot_fetch(self):
        old, fetch = PROGRAMS["old"], ("--fetch-models", "hub")
        copies = 0 if fetch[0] in self.tideline("manual --markdown", program=old).stdout else 1
        self.start(server=old)
        self.assertEqual(self.copies_sent(), 1)
        self.start(*fetch, gateway=old)
        self.assertEqual(self.copies_sent(), copies)
        self.start(*fetch)
        self.assertEqual(self.copies_sent(program=old), copies)

    def test_a_store_with_a_fetched_model_survives_a_roll_back(self):
        self.start("--fetch-models", "hub")
        self.assertEqual(self.copies_sent(), 0)
        self.server.stop()
        self.link.target = self.new_node("server", store="server1", program=PROGRAMS["old"]).start().address
        self.assertEqual(self.copies_sent(), 0)
        self.write_derived_model("Abs")
        self.copies_sent("Abs.onnx --cuts 1")


if __name__ == "__main__":
    unittest.main()
