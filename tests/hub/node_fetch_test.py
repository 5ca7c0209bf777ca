"""`node --fetch-models`: a server gets a model's weights from a mock hub or a folder, and else from its caller."""
import os
import threading
import unittest

import numpy
import onnx.parser
from harness import BINARY, TIMEOUT_S, Case, Proxy, own_loopback_address, write_json
from mock_hub import MockHub
from onnx import numpy_helper

TOKEN = "hf_t0ken"


def network(last="Relu"):
    model = onnx.parser.parse_model(f"""<ir_version: 7, opset_import: ["": 13]> g (float[1, 512] x) => (float[1, 512] y)
                                        {{ a = Neg(x)  b = MatMul(a, w)  y = {last}(b) }}""")
    model.graph.initializer.append(numpy_helper.from_array(numpy.random.default_rng(1).random((512, 512), "f"), "w"))
    return model.SerializeToString()


MODEL = network()


class Fetches(Case):
    def setUp(self):
        self.use_folder()
        # The server has a hub of its own, whose requests and faults are its alone.
        callers_hub, self.hub = self.enterContext(MockHub()), self.enterContext(MockHub())
        for hub in callers_hub, self.hub:
            self.commit = hub.publish("acme/net", {"model.onnx": MODEL})
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("HF_")}
        self.environment |= {"HF_ENDPOINT": callers_hub.url, "HF_TOKEN": TOKEN, "XDG_CACHE_HOME": str(self.folder / "cache")}
        self.servers = 0

    def start(self, *options, gateway=BINARY, server=BINARY, bandwidth="50kbit/s"):
        """The link is that slow only in the file, which tells callers how long a fetch may take."""
        self.servers += 1

        def trust(name):
            return ("--trust", f"{name}.trust") if (self.folder / "ca").exists() else ()

        near = self.new_node("gateway", *trust("gateway"), store=f"gateway{self.servers}", program=gateway).start()
        self.server = self.new_node("server", *options, *trust("server"), store=f"server{self.servers}", program=server,
                                    env=self.environment | {"HF_ENDPOINT": self.hub.url}).start()
        # Nodes of one host would share a profile.
        self.link = self.enterContext(Proxy(self.server.address, own_loopback_address()))
        write_json(self.folder / "site.yaml", {
            "version": 2, "links": [{"from": "gateway", "to": "server", "bandwidth": bandwidth, "rtt": "1ms"}],
            "nodes": [{"name": "gateway", "tier": "edge", "address": near.address},
                      {"name": "server", "tier": "cloud", "address": self.link.address}]})

    def issue_certificates(self):
        self.tideline("trust init ca")
        for name, role in {"gateway": "node", "server": "node", "alice": "caller", "bob": "caller"}.items():
            self.tideline(f"trust issue ca {name} --role {role} --out {name}.trust")

    def copies_sent(self, words="hf:acme/net --cuts 1", **options):
        """Runs the model, and returns how often its weights have crossed the link, to a tenth."""
        before = sum(map(len, self.link.sent))
        self.tideline(f"run {words} --cluster site.yaml --profile-time 0.1 --warmup 0 -n 1 --verify", **options)
        return round((sum(map(len, self.link.sent)) - before) / len(MODEL), 1)

    def copies_sent_to_profile(self, *options):
        self.tideline("plan hf:acme/net --cluster site.yaml --profile-time 0.1", *options)
        self.assertTrue(any(file.read_bytes() == MODEL for file in self.folder.glob("server1/*.segment")))
        return round(sum(map(len, self.link.sent)) / len(MODEL), 1)

    def assert_logged(self, text):
        self.wait_for(text, lambda: text in self.server.output)

    def write_derived_model(self, name, **changes):
        """Another graph with the same weights and origin."""
        (self.folder / f"{name}.onnx").write_bytes(network(name))
        origin = dict(line.split(": ") for line in next(self.folder.glob("cache/**/*.origin")).read_text().splitlines())
        (self.folder / f"{name}.onnx.origin").write_text("".join(f"{key}: {value}\n" for key, value in (origin | changes).items()))


class NodeFetch(Fetches):
    def test_one_download_serves_profiles_cuts_and_derived_models(self):
        self.start("--fetch-models", "hub")
        self.assertEqual(self.copies_sent_to_profile(), 0)
        self.assertEqual(self.copies_sent(), 0)
        self.server.stop()
        self.server.start()
        self.write_derived_model("Abs")
        self.assertEqual(self.copies_sent("Abs.onnx --cuts 1"), 0)
        self.assertEqual(len(self.hub.storage.requests), 1)
        self.assertNotIn(TOKEN, repr(self.hub.api.requests + self.hub.storage.requests))

    def test_a_node_without_the_option_or_with_a_folder_leaves_the_hub_alone(self):
        (self.folder / "models/deep").mkdir(parents=True)
        (self.folder / "models/same-size.onnx").write_bytes(MODEL[::-1])
        for options in (), ("--fetch-models", "models"):
            self.start(*options)
            self.assertEqual(self.copies_sent(), 1)
        (self.folder / "models/deep/any.onnx").write_bytes(MODEL)
        self.start("--fetch-models", "models")
        self.assertEqual(self.copies_sent(), 0)
        self.assertEqual(self.hub.api.requests, [])

    def test_a_wrong_download_is_replaced_by_the_upload(self):
        for content in MODEL[::-1], MODEL + b"more":
            self.hub.deliver = lambda request, _, content=content: request.reply(200, content)
            self.start("--fetch-models", "hub")
            self.assertEqual(self.copies_sent(), 1)
            self.assert_logged("cannot fetch hf:acme/net")
            self.assertEqual(list(self.folder.glob("server*/*.partial")), [])

    def test_a_fetch_takes_no_room_from_an_upload(self):
        self.start("--fetch-models", "hub", "--store-bytes", "1.5MB")
        self.assertEqual(self.copies_sent(), 1)

    def test_a_silent_hub_holds_up_neither_a_fast_link_nor_the_nodes_end(self):
        ended = threading.Event()
        self.addCleanup(ended.set)
        self.hub.deliver = lambda *_: ended.wait(TIMEOUT_S)
        self.start("--fetch-models", "hub", "--store-bytes", "1.5MB", bandwidth="1Gbit/s")
        self.assertEqual(self.copies_sent(), 1)
        self.assertEqual(self.server.stop(), 0)

    def test_a_fetch_is_within_the_callers_quota(self):
        self.issue_certificates()
        self.start("--fetch-models", "hub", "--identity-store-bytes", "500kB")
        self.copies_sent("hf:acme/net --cuts 1 --trust alice.trust", exit_code=7)
        self.assert_logged("'alice' stores")
        self.assertEqual(self.hub.storage.requests, [])

    def test_only_a_download_makes_weights_public(self):
        self.issue_certificates()
        # As for a gated model, the hub lists the file and withholds it.
        self.hub.deliver = lambda request, _: request.reply(403)
        self.start("--fetch-models", "hub")
        self.assertAlmostEqual(self.copies_sent_to_profile("--trust", "alice.trust"), 1, delta=0.2)
        self.write_derived_model("Abs")
        self.assertAlmostEqual(self.copies_sent("Abs.onnx --cuts 1 --trust bob.trust"), 1, delta=0.2)

    def test_a_caller_names_only_a_repository(self):
        self.start("--fetch-models", "hub")
        self.tideline("inspect hf:acme/net")
        for name, change in {"Abs": {"repository": self.hub.storage_url}, "Neg": {"repository": "acme/net/model.onnx"},
                             "Tanh": {"commit": "../main"}, "Sigmoid": {"version": 2}}.items():
            self.write_derived_model(name, **change)
            self.copies_sent(f"{name}.onnx --cuts 1")
        self.assertEqual(self.hub.api.requests + self.hub.storage.requests, [])

    def test_a_source_that_cannot_work_is_refused(self):
        for source, variables, message in (("missing", {}, "`hub` or a folder"), ("hub", {"HF_HUB_OFFLINE": "1"}, "forbids"),
                                           ("hub", {"HF_ENDPOINT": self.hub.url.replace("//", "//me:pw@")}, "has a login")):
            done = self.tideline("node --listen 127.0.0.1:0 --fetch-models", source, exit_code=3, env=self.environment | variables)
            self.assertIn(message, done.stderr)


if __name__ == "__main__":
    unittest.main()
