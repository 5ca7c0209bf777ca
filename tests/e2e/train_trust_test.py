"""Training over TLS gives the weights of plain training, and a worker obeys only the identity that hired it."""
import json
import socket
import ssl
import struct
import unittest

import numpy
import onnx
import onnx.helper
import onnx.numpy_helper
from harness import Case, wire

HOLDERS = {"gw1": "node", "gw2": "node", "alice": "caller", "bob": "caller", "watcher": "observer"}
PERMISSION_DENIED = 12
HIRE_WORKERS, WORKERS_HIRED = 50, 51


def write_model(path, random):
    weights = [onnx.numpy_helper.from_array(random.normal(0, 0.4, shape).astype("float32"), name)
               for name, shape in (("a", (6, 10)), ("c", (10, 3)), ("b", (3,)))]
    steps = (("MatMul", "xa", "h"), ("Relu", "h", "r"), ("MatMul", "rc", "m"), ("Add", "mb", "z"), ("Softmax", "z", "y"))
    nodes = [onnx.helper.make_node(operator, list(inputs), [output]) for operator, inputs, output in steps]
    x, y = (onnx.helper.make_tensor_value_info(name, onnx.TensorProto.FLOAT, [1, size]) for name, size in (("x", 6), ("y", 3)))
    graph = onnx.helper.make_graph(nodes, "classifier", [x], [y], weights)
    onnx.save(onnx.helper.make_model(graph, opset_imports=[onnx.helper.make_opsetid("", 13)]), str(path))


class TrainOverTls(Case):
    @classmethod
    def setUpClass(cls):
        cls.use_folder()
        random = numpy.random.default_rng(1)
        write_model(cls.folder / "m.onnx", random)
        (cls.folder / "data").mkdir()
        numpy.save(cls.folder / "data/x.npy", random.normal(0, 1, (120, 6)).astype("float32"))
        numpy.save(cls.folder / "data/y.npy", numpy.arange(120, dtype="int64") % 3)
        cls.tideline("trust", "init", "authority")
        for name, role in HOLDERS.items():
            cls.tideline("trust", "issue", "authority", name, "--role", role, "--out", name)
        cls.addresses = {name: cls.start_node(name) for name in ("gw1", "gw2")}
        cls.write_cluster("site.yaml", cls.addresses)

    @classmethod
    def start_node(cls, name):
        return cls.new_node(name, "--trust", name, "--train", ".", store=f"store-{name}", is_named=False).start().address

    @classmethod
    def write_cluster(cls, file, addresses):
        nodes = [{"name": name, "tier": "edge", "address": address} for name, address in addresses.items()]
        (cls.folder / file).write_text(json.dumps({"version": 2, "nodes": nodes, "links": []}), encoding="utf-8")

    def train(self, *options, exit_code=0, local=(), **keys):
        job = {"version": 1, "model": "m.onnx", "data": {"train": "npy:data"}, "workers": 2, "strategy": {"name": "sync-sgd"},
               "optimiser": {"name": "sgd", "rate": 0.1}, "rounds": 4, "seed": 1, **keys}
        (self.folder / "job.yaml").write_text(json.dumps(job), encoding="utf-8")
        done = self.tideline(*local, "train", "job.yaml", "--out", "out", "-o", "json", *options, exit_code=exit_code)
        return json.loads(done.stdout)["weights_sha256"] if exit_code == 0 else done.stdout + done.stderr

    def greet(self, holder, port, name):
        """Returns the stream, and the status and the reason in the reply to HELLO."""
        context = ssl.create_default_context(cafile=self.folder / holder / "authority.pem")
        context.check_hostname = False
        context.load_cert_chain(self.folder / holder / "certificate.pem", self.folder / holder / "key.pem")
        with context.wrap_socket(socket.create_connection(("127.0.0.1", port), timeout=120)) as connection:
            stream = connection.makefile("rwb")
        self.addCleanup(stream.close)
        stream.write(wire.hello(name, session=b"s" * 16))
        stream.flush()
        status, reason = struct.unpack("<14xH88x148p4x", stream.read(256))
        return stream, status, reason.decode()

    def test_parameter_servers_give_the_plain_weights(self):
        job = {"exchange": {"name": "parameter-server", "servers": 2}}
        self.assertEqual(self.train("--cluster", "site.yaml", "--trust", "alice", **job), self.train(**job))

    def test_stages_give_the_plain_weights_also_over_emulated_links(self):
        job = {"strategy": {"name": "model-parallel", "batch": 24, "local_steps": 2, "cuts": [2]}}
        plain = self.train(**job)
        self.assertEqual(self.train("--cluster", "site.yaml", "--trust", "alice", **job), plain)
        self.assertEqual(self.train("--rtt", "1ms", "--trust", "gw1", local=["local"], processes=1, **job), plain)

    def test_a_wrong_role_or_name_ends_the_run(self):
        self.assertIn("needs role caller", self.train("--cluster", "site.yaml", "--trust", "watcher", exit_code=6))
        self.assertIn("role node", self.train("--trust", "alice", exit_code=6))
        self.write_cluster("swapped.yaml", {"gw1": self.addresses["gw2"], "gw2": self.addresses["gw1"]})
        self.assertIn("certificate of node 'gw1'", self.train("--cluster", "swapped.yaml", "--trust", "alice", exit_code=6))

    def test_a_worker_obeys_only_the_identity_that_hired_it(self):
        node, status, _ = self.greet("alice", int(self.addresses["gw1"].split(":")[1]), "coordinator")
        self.assertEqual(status, 0)
        node.write(wire.frame(HIRE_WORKERS, struct.pack("<IIH", 0, 1, 8) + b"npy:data"))
        node.flush()
        kind, meta, _ = wire.response(wire.frames(node))
        [port] = struct.unpack("<2xH", meta)
        self.assertEqual(kind, WORKERS_HIRED)
        for holder, name, expected in (("bob", "coordinator", "another identity"), ("gw2", "coordinator", "another identity"),
                                       ("watcher", "coordinator", "role caller"), ("bob", "worker-1", "role node")):
            with self.subTest(holder=holder, name=name):
                _, status, reason = self.greet(holder, port, name)
                self.assertEqual(status, PERMISSION_DENIED)
                self.assertIn(expected, reason)
        self.assertEqual(self.greet("alice", port, "coordinator")[1], 0)


if __name__ == "__main__":
    unittest.main()
