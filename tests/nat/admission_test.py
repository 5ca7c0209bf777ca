#!/usr/bin/env python3
"""Nodes that are started without options serve their own account and invited machines, and nobody else.

Three machines on one switch, each with a network namespace and a home folder of its own.
"""
import json
import os
import pathlib
import re
import shutil
import socket
import subprocess
import sys
import threading
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "chaos"))

import frames
import numpy
import onnx
from harness import BINARY, ROOT, Case, network, wire, write_json
from onnx import helper, numpy_helper

HOSTS = {"gateway": "192.0.2.10", "server": "192.0.2.20", "third": "192.0.2.99"}
DENIED = 6
ALICE = 61001
RUN = "run m.onnx --input x.npy --cluster cluster.yaml --cuts 1 --profile-time 0.05 -n 1 --verify"


class Machines(Case):
    def setUp(self):
        try:
            self.switch = network.Internet()
        except (PermissionError, subprocess.CalledProcessError) as error:
            print(f"NOT TESTED: admission of other machines needs network namespaces: {error}")
            raise unittest.SkipTest("no network namespaces") from error
        self.hosts = {name: network.Host() for name in HOSTS}
        for name, host in self.hosts.items():
            self.switch.attach(host, HOSTS[name])
        self.use_folder()
        random = numpy.random.default_rng(1)
        self.weights = [random.normal(size=shape).astype("float32") for shape in ((64, 64), (64, 3))]
        self.input = random.random((1, 64), dtype="float32")
        x, y = (helper.make_tensor_value_info(name, onnx.TensorProto.FLOAT, [1, size]) for name, size in (("x", 64), ("y", 3)))
        steps = [helper.make_node(op, list(inputs), [output])
                 for op, inputs, output in (("MatMul", "xa", "h"), ("Tanh", "h", "t"), ("MatMul", "tb", "z"), ("Softmax", "z", "y"))]
        graph = helper.make_graph(steps, "m", [x], [y], list(map(numpy_helper.from_array, self.weights, "ab")))
        onnx.save(helper.make_model(graph, ir_version=8, opset_imports=[helper.make_opsetid("", 13)]), self.folder / "m.onnx")
        numpy.save(self.folder / "x.npy", self.input)
        write_json(self.folder / "cluster.yaml", {
            "version": 2, "links": [{"from": "gateway", "to": "server", "bandwidth": "100Mbit/s", "rtt": "2ms"}],
            "nodes": [{"name": name, "tier": tier, "address": f"{HOSTS[name]}:7411"}
                      for name, tier in (("gateway", "edge"), ("server", "cloud"))]})

    def home(self, machine):
        variables = {name: value for name, value in os.environ.items() if name != "XDG_STATE_HOME"}
        return {**variables, "HOME": str(self.folder / f"{machine}.home"), "no_proxy": "*"}

    def on(self, machine, line, *arguments, **options):
        with self.hosts[machine].entered():
            return self.tideline(line, *arguments, env=self.home(machine), **options)

    def start_nodes(self, *options, names=("gateway", "server")):
        for name in names:
            with self.hosts[name].entered():
                self.new_node(name, *options, listen=f"{HOSTS[name]}:7411", env=self.home(name)).start()

    def admit(self, invitation=f"fleet invite server --listen {HOSTS['gateway']}"):
        with self.hosts["gateway"].entered():
            waiting = self.new_command(invitation, ready="tljoin1.", env=self.home("gateway")).start()
        command = re.search(r"tideline (trust join \S+)", waiting.output)[1]
        self.on("server", command, input=waiting.address + "\n")
        self.assertEqual(waiting.process.wait(60), 0)
        return command

    def record(self):
        """Returns what has crossed the server's link, as it grows."""
        packets = bytearray()
        with self.hosts["server"].entered():
            link = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
        link.bind(("wan", 0))
        link.settimeout(0.1)
        stop = threading.Event()

        def read():
            with link:
                while not stop.is_set():
                    try:
                        packets.extend(link.recv(1 << 17))
                    except TimeoutError:
                        continue

        threading.Thread(target=read).start()
        self.addCleanup(stop.set)
        return packets

    def weight_bytes(self):
        return self.weights[1].tobytes()[:48]


class Invitation(Machines):
    def test_one_token_admits_one_machine_and_the_link_shows_nothing(self):
        packets = self.record()
        self.start_nodes()
        refusal = self.on("gateway", RUN, exit_code=DENIED).stderr
        self.admit(re.search(r"`tideline (fleet invite server --listen [\d.]+)`", refusal)[1])
        # The nodes have not been restarted. The server's account is a member too.
        for machine in ("gateway", "server"):
            self.assertIn("identical to the unsplit model", self.on(machine, RUN).stdout)
        self.wait_for("the link has carried no model", lambda: len(packets) > self.weights[0].nbytes)
        for secret in (self.weight_bytes(), self.input.tobytes()[:48], b"TIDELINE"):
            self.assertNotIn(secret, packets)

        for options in ((), ("--open-to", "192.0.2.0/24")):
            nodes = self.on("third", "status cluster.yaml -o json", *options, exit_code=DENIED).stdout
            self.assertEqual([node["up"] for node in json.JSONDecoder().raw_decode(nodes)[0]["nodes"]], [False, False])
        # An open network of an HTTP client leaves the links to admitted machines encrypted.
        self.on("gateway", RUN, "--open-to", "192.0.2.0/24")
        self.assertIn("invite from that one", self.on("server", "fleet invite third --listen", HOSTS["server"], exit_code=3).stderr)
        self.assertIn("has invited machines", self.on("gateway", "trust join 192.0.2.99:7410", exit_code=3).stderr)

    def test_a_service_account_invites_from_a_folder_that_it_cannot_read(self):
        # Root without its capabilities, which can still run the program wherever that lies.
        program = ["setpriv", "--bounding-set=-all", "--inh-caps=-all", BINARY]
        closed = self.folder / "closed"
        closed.mkdir(mode=0)
        self.on("gateway", "fleet invite server --out", self.folder / "server", program=program, cwd=closed)
        self.assertIn("permission denied", self.on("gateway", "fleet invite closed", program=program, exit_code=3).stderr)

    def test_a_name_is_one_machine_of_one_cluster(self):
        def token_of(machine):
            with self.hosts[machine].entered():
                waiting = self.new_command("fleet invite server --listen", HOSTS[machine], ready="tljoin1.",
                                           env=self.home(machine)).start()
            waiting.stop()
            return waiting.address

        join = f"trust join {HOSTS['gateway']}:7410"
        self.start_nodes()
        leaked, stolen = token_of("gateway"), token_of("gateway")
        self.assertIn("revoked", self.on("third", join, input=leaked, exit_code=DENIED).stderr)
        self.on("third", join, input=stolen)
        self.admit()
        self.wait_for("the thief stays", lambda: self.on("third", "status cluster.yaml", exit_code=None).output.count("revoked") > 1)
        shutil.rmtree(self.folder / "third.home")
        refusal = self.on("server", f"trust join {HOSTS['third']}:7410", input=token_of("third"), exit_code=3).stderr
        self.assertIn("has joined another cluster", refusal)
        self.on("gateway", "status cluster.yaml")

        unused = token_of("gateway")
        self.on("gateway", "fleet invite server --out folder")
        self.wait_for("the old server stays", lambda: "revoked" in self.on("gateway", "status cluster.yaml", exit_code=None).output)
        self.assertIn("revoked", self.on("third", join, "--out", "late", input=unused, exit_code=DENIED).stderr)
        with self.hosts["gateway"].entered():
            self.assertIn("[::1]:7410", self.new_command("fleet invite other --listen ::1", ready="trust join",
                                                         env=self.home("gateway")).start().output)

    def test_the_gateways_node_renews_and_revokes(self):
        self.admit()
        authority = self.folder / "gateway.home/.local/state/tideline/trust/authority"
        self.start_nodes(names=["gateway"])
        token = self.on("gateway", "trust token", authority, "server", "--role", "node", "--valid", "6s").stdout
        first = self.on("server", f"trust join {HOSTS['gateway']}:7410 -o json", input=token).json()
        self.start_nodes(names=["server"])
        show = f"trust show {first['folder']} -o json"
        self.wait_for("no renewal", lambda: self.on("server", show, exit_code=None).json()["serial"] != first["serial"])
        self.wait_for("the server is not used", lambda: self.on("gateway", "status cluster.yaml", exit_code=None).returncode == 0)
        self.on("gateway", "trust revoke", authority, "server")
        self.wait_for("no refusal", lambda: "revoked" in self.on("gateway", "status cluster.yaml", exit_code=None).output)


class Readme(Machines):
    def test_its_commands_work_and_keep_the_third_machine_out(self):
        section = (ROOT / "README.md").read_text().split("## Run it on two machines")[1].split("\n## ")[0]
        cluster, invitation, services, client = re.findall(r"```\w+\n(.*?)```", section, re.S)
        (self.folder / "cluster.yaml").write_text(cluster)
        (self.folder / "yolox_nano.onnx").write_bytes(frames.detector(False))
        write_json(self.folder / "yolox_nano.yaml", frames.model_config(False))
        (self.folder / "photo.jpg").write_bytes(frames.jpeg(0, 7))
        packets = self.record()
        invite, join = re.findall(r"^tideline (.*?) +#", invitation, re.M)
        self.assertEqual(self.admit(invite), join)
        for line, machine in zip(re.findall(r"^tideline (.*) &", services, re.M), ("server", "gateway", "gateway"), strict=True):
            with self.hosts[machine].entered():
                self.new_command(line, ready="serving at" if line.startswith("serve") else "listening on",
                                 env=self.home(machine)).start()
        with self.hosts["gateway"].entered():
            self.assertIn("boxes", self.call("bash", "-e", "-c", client, env=self.home("gateway")).json()["result"])
        with self.hosts["third"].entered():
            for scheme, status in (("http", "400"), ("https", "401")):
                self.assertEqual(self.call("curl", "-sk", "-o", "reply", "-w", "%{http_code}",
                                           f"{scheme}://192.0.2.10:8000/v2/models", env=self.home("third")).stdout, status)
        self.on("third", "status cluster.yaml", exit_code=DENIED)
        self.assertGreater(len(packets), 0)
        self.assertNotIn(b"TIDELINE", packets)


class Strangers(Machines):
    def test_only_the_named_network_needs_nothing(self):
        packets = self.record()
        opened = ("--open-to", "192.0.2.0/27")
        self.start_nodes(*opened)
        self.assertIn("identical to the unsplit model", self.on("gateway", RUN, *opened).stdout)
        self.wait_for("the recording would not have shown weights", lambda: self.weight_bytes() in packets)
        nodes = self.on("gateway", "status cluster.yaml -o json", *opened).json()["nodes"]
        self.assertEqual([node["open_to"] for node in nodes], [["192.0.2.0/27"]] * 2)
        self.assertIn("requires TLS", self.on("third", "status cluster.yaml", *opened, exit_code=DENIED).output)
        self.assertIn("whole internet", self.on("third", "status cluster.yaml --open-to 0.0.0.0/0", exit_code=2).stderr)

    def test_results_on_a_node_are_private_until_their_folder_is_shared(self):
        self.start_nodes("--results", "results")
        self.admit()
        for mode, expected in ((0o755, 0), (0o2755, 0o050)):
            (self.folder / "results").chmod(mode)
            self.on("gateway", RUN.removesuffix(" --verify"), "--result-to", "server")
            self.assertEqual(max((self.folder / "results").glob("0*")).stat().st_mode & 0o077, expected)

    def test_loopback_serves_the_own_account_without_creating_keys(self):
        with self.hosts["gateway"].entered():
            self.new_node("gateway", listen="127.0.0.1:7411", env=self.home("gateway")).start()

        def is_welcome(account):
            with self.hosts["gateway"].entered():
                # A socket belongs to the account that creates it.
                os.seteuid(account)
                try:
                    connection = socket.socket()
                finally:
                    os.seteuid(0)
            with connection:
                connection.connect(("127.0.0.1", 7411))
                connection.sendall(wire.hello("caller"))
                return wire.read(connection.makefile("rb"), wire.HELLO_BYTES)[14:16] == bytes(2)

        self.assertTrue(is_welcome(0))
        self.assertFalse((self.folder / "gateway.home/.local/state").exists())
        self.assertFalse(is_welcome(ALICE))


class Training(Machines):
    def test_workers_follow_the_rule_of_their_nodes(self):
        (self.folder / "data").mkdir()
        numpy.save(self.folder / "data/x.npy", numpy.random.default_rng(1).normal(size=(60, 64)).astype("float32"))
        numpy.save(self.folder / "data/y.npy", numpy.arange(60, dtype="int64") % 3)
        write_json(self.folder / "job.yaml", {"version": 1, "model": "m.onnx", "data": {"train": "npy:data"}, "workers": 2,
                                              "strategy": {"name": "sync-sgd"}, "optimiser": {"name": "sgd", "rate": 0.1},
                                              "rounds": 2, "seed": 1})
        self.start_nodes("--train", ".")
        self.admit()
        packets = self.record()
        train = "train job.yaml --out out -o json"
        remote, local = (self.on("gateway", train, *options).json() for options in (("--cluster", "cluster.yaml"), ()))
        self.assertEqual(remote["weights_sha256"], local["weights_sha256"])
        self.wait_for("the link has carried no model", lambda: len(packets) > self.weights[0].nbytes)
        self.assertNotIn(self.weight_bytes(), packets)


if __name__ == "__main__":
    unittest.main()
