"""Models named hf:OWNER/NAME, against a mock of the hub."""
import hashlib
import json
import os
import pty
import signal
import subprocess
import threading
import time
import unittest

import numpy
from harness import BINARY, Case
from http2_server import http2_server
from mock_hub import SIGNATURE, MockHub
from onnx import TensorProto, external_data_helper, helper, numpy_helper
from PIL import Image

TIMEOUT_S = 120
TOKEN = "hf_t0ken"
LABELS = ["red", "green", "blue"]
CONFIGURATION = {
    "config.json": json.dumps({"model_type": "resnet", "id2label": dict(enumerate(LABELS))}).encode(),
    "preprocessor_config.json": json.dumps({"image_mean": [0.25] * 3, "image_std": [0.5] * 3, "size": 32}).encode()}


def weights(scale=1):
    return scale * numpy.eye(3, dtype=numpy.float32)


def classifier(scale=1, location=None):
    """The strongest colour wins. With `location` its weights are external data."""
    tensor = numpy_helper.from_array(weights(scale), "w")
    if location:
        external_data_helper.set_external_data(tensor, location)
        tensor.ClearField("raw_data")
    nodes = [helper.make_node("GlobalAveragePool", ["x"], ["mean"]), helper.make_node("Flatten", ["mean"], ["row"]),
             helper.make_node("MatMul", ["row", "w"], ["logits"])]
    graph = helper.make_graph(nodes, "m", [helper.make_tensor_value_info("x", TensorProto.FLOAT, [1, 3, 32, 32])],
                              [helper.make_tensor_value_info("logits", TensorProto.FLOAT, [1, 3])], [tensor])
    return helper.make_model(graph, opset_imports=[helper.make_opsetid("", 13)], ir_version=8).SerializeToString()


def send_half(request, content):
    request.reply(200, content[:len(content) // 2], **{"Content-Length": len(content)})


class Hub(Case):
    def setUp(self):
        self.use_folder()
        self.hub = self.enterContext(MockHub())
        self.cache = self.folder / "cache"
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("HF_")}
        self.environment |= {"HF_ENDPOINT": self.hub.url + "/", "XDG_CACHE_HOME": str(self.cache),
                             "HF_HUB_ETAG_TIMEOUT": "2000000000", "HF_HUB_DOWNLOAD_TIMEOUT": str(TIMEOUT_S)}
        self.commit = self.hub.publish("acme/colours", {"model.onnx": classifier(), **CONFIGURATION})
        Image.new("RGB", (48, 32), (10, 240, 10)).save(self.folder / "green.jpg")

    def start(self, line, stderr=subprocess.PIPE, program=BINARY, **variables):
        return self.spawn(line, program=program, env=self.environment | variables, stderr=stderr)

    def finish(self, process, exit_code=0):
        output, errors = process.communicate(timeout=TIMEOUT_S)
        self.assertEqual(process.returncode, exit_code, f"{output}{errors}")
        return output, errors

    def assert_model(self, name, content, **variables):
        """Returns the messages."""
        output, errors = self.finish(self.start(f"inspect {name} -o json", **variables))
        self.assertIn(hashlib.sha256(content).hexdigest(), output)
        return errors

    def cached_files(self):
        return sorted(path.name for path in self.cache.rglob("*") if path.is_file())

    def test_init_gets_the_weights_and_the_configuration_and_nothing_else(self):
        self.hub.publish("acme/export", {
            "README.md": b"text", "model.safetensors": b"other", "onnx/model_int8.onnx": classifier(2), **CONFIGURATION,
            "onnx/model.onnx": classifier(location="./data/w #1.bin"), "onnx/data/w #1.bin": weights().tobytes()})
        self.assertIn("in green.jpg: green", self.tideline("init hf:acme/export --input green.jpg").output)
        self.assertRegex((self.folder / "export.yaml").read_text(), r"mean:[\s#]+\[0.25,")
        self.assertEqual(sorted(path.name for path in self.cache.glob("tideline/hub/acme/export/*/**/*") if path.is_file()),
                         ["config.json", "model.onnx", "model.onnx.origin", "preprocessor_config.json", "w #1.bin"])

    def test_the_file_of_init_is_used_unless_it_belongs_to_a_local_model(self):
        self.tideline("init hf:acme/colours --input green.jpg")
        self.assertIn("using colours.yaml", self.tideline("run hf:acme/colours --input green.jpg -n 1").output)
        (self.folder / "fleet.yaml").write_text("""{version: 1, models: [{name: m, file: "hf:acme/colours", input: green.jpg}],
                                                    tasks: [{name: t, model: m, rate: 1, deadline: 30s}]}""")
        self.tideline("fleet plan fleet.yaml --profile-time 0.1")
        (self.folder / "colours.onnx").write_bytes(classifier(2))
        self.assertIn("no model.yaml given", self.tideline("inspect hf:acme/colours --input green.jpg").output)

    def test_a_fleet_finds_the_leakage_file_beside_the_cached_model(self):
        fleet = {"version": 1, "models": [{"name": "m", "file": "hf:acme/colours", "input": "green.jpg"}],
                 "tasks": [{"name": "t", "model": "m", "rate": 1, "deadline": "30s", "limit": "leakage=0.5"}]}
        (self.folder / "fleet.yaml").write_text(json.dumps(fleet))
        self.assertIn("tideline privacy hf:acme/colours", self.tideline("fleet plan fleet.yaml", exit_code=3).output)
        self.tideline("profile hf:acme/colours --input green.jpg --time 0.05s --codecs none --out p.json")
        profile = json.loads((self.folder / "p.json").read_text())
        next(self.cache.rglob("model.onnx")).with_suffix(".leakage.json").write_text(json.dumps({
            "format": "tideline-leakage", "version": 1, **{key: profile[key] for key in profile if "sha256" in key},
            "cuts": [{"cut": cut, "leakage": int(cut < 4)} for cut in range(len(profile["cuts"]))]}))
        self.assertRegex(self.tideline("config validate fleet.yaml -o json").output, r'"keep_on_source": ?4')
        self.tideline("local fleet fleet.yaml --profile-time 0.1 --duration 1s --dashboard off --links none")

    def test_a_cached_model_needs_no_hub_under_any_of_its_names(self):
        self.assertIn("HF_HUB_OFFLINE", self.tideline("inspect hf:acme/colours", exit_code=3,
                                                      env=self.environment | {"HF_HUB_OFFLINE": "1"}).output)
        self.assertEqual(self.hub.api.requests, [])
        self.assertIn("Downloading model.onnx", self.assert_model("hf:acme/colours", classifier()))
        self.hub.api.requests.clear()
        for name in ("hf:acme/colours", "hf:acme/colours/model.onnx", f"hf:acme/colours@{self.commit}"):
            self.assert_model(name, classifier())
        self.assert_model("hf:acme/colours@main", classifier(), HF_HUB_OFFLINE="1")
        self.assertEqual(self.hub.api.requests, [])
        self.hub.status = 503
        self.assertIn("using the cached copy", self.assert_model("hf:acme/colours@main", classifier()))

    def test_only_a_named_branch_follows_the_hub(self):
        self.assert_model("hf:acme/colours", classifier())
        self.hub.publish("acme/colours", {"model.onnx": classifier(2)})
        self.hub.publish("acme/colours", {"model.onnx": classifier(3)}, "refs/pr/1")
        self.assert_model("hf:acme/colours@refs/pr/1", classifier(3))
        self.assert_model("hf:acme/colours", classifier())
        self.assert_model("hf:acme/colours@main", classifier(2))
        self.assert_model("hf:acme/colours", classifier(2))
        self.assert_model(f"hf:acme/colours@{self.commit}", classifier())

    def test_the_token_stays_with_the_hub(self):
        self.hub.token = TOKEN
        self.assertIn("needs HF_TOKEN", self.tideline("inspect hf:acme/colours", exit_code=6).output)
        self.assertNotIn("hf_wrong", self.tideline("inspect hf:acme/colours", exit_code=6,
                                                   env=self.environment | {"HF_TOKEN": "hf_wrong"}).output)
        self.assertIn("HF_TOKEN contains", self.tideline("inspect hf:acme/colours", exit_code=3,
                                                         env=self.environment | {"HF_TOKEN": "a\r\nHost: b"}).output)
        # Back to the hub, from a server that is not trusted with the token.
        self.hub.deliver = lambda request, _: request.reply(302, Location=f"{self.hub.url}/small/{self.commit}/model.onnx")
        messages = self.tideline("inspect hf:acme/colours", exit_code=6, env=self.environment | {"HF_TOKEN": TOKEN}).output
        self.hub.deliver = lambda request, content: request.reply(200, content)
        messages += self.assert_model("hf:acme/colours", classifier(), HF_TOKEN=TOKEN + "\n")
        self.assertEqual(len(self.hub.storage.requests), 2)
        for text in (messages, str(self.hub.storage.requests)):
            self.assertNotIn(TOKEN, text)
        self.assertNotIn(SIGNATURE, messages)

    def test_a_bad_download_is_not_cached(self):
        for deliver, message in (
                (lambda request, content: request.reply(200, content[:-1] + b"?"), "does not have the hash"),
                (lambda request, content: request.reply(200, content[:-1]), "and the hub lists"),
                (lambda request, content: request.reply(200, content + b"?"), "has more than"),
                (lambda request, _: request.reply(302, Location=request.path), "redirects more than"),
                (lambda request, _: request.reply(302, Location=f"file://{self.folder}/green.jpg"), "invalid or unencrypted")):
            with self.subTest(message):
                self.hub.deliver = deliver
                self.assertIn(message, self.tideline("inspect hf:acme/colours", exit_code=3).output)
                self.assertEqual(self.cached_files(), [])

    def test_a_damaged_cache_is_repaired(self):
        self.assert_model("hf:acme/colours", classifier())
        next(self.cache.rglob("model.onnx")).write_bytes(classifier(2))
        self.assertIn("no intact copy", self.tideline("inspect hf:acme/colours", exit_code=3,
                                                      env=self.environment | {"HF_HUB_OFFLINE": "true"}).output)
        self.assert_model("hf:acme/colours", classifier())

    def test_a_broken_transfer_is_resumed(self):
        for scale, honours_range in ((4, True), (5, False)):
            def deliver(request, content, honours_range=honours_range):
                if "Range" not in request.headers:
                    send_half(request, content)
                elif honours_range:
                    request.reply(206, content[int(request.headers["Range"].strip("bytes=-")):])
                else:
                    request.reply(200, content)

            self.hub.deliver = deliver
            commit = self.hub.publish("acme/colours", {"model.onnx": classifier(scale)})
            self.assert_model(f"hf:acme/colours@{commit}", classifier(scale))

    def test_an_outage_and_a_rate_limit_are_waited_out(self):
        script = [send_half, *[lambda request, _: request.reply(503)] * 3, lambda request, content: request.reply(200, content)]
        self.hub.deliver = lambda request, content: script.pop(0)(request, content)
        times, route = [], self.hub.api.route

        def limited(request, url):
            times.append(time.monotonic())
            return request.reply(429, RateLimit='"api";r=0;t=1') if len(times) == 1 else route(request, url)

        self.hub.api.route = limited
        self.assertIn("asks to wait 1 s; retrying", self.assert_model("hf:acme/colours", classifier()))
        self.assertGreaterEqual(times[1] - times[0], 1)

    def test_a_later_run_continues_a_partial_file(self):
        half = len(classifier()) // 2
        for scale, is_damaged in ((6, False), (7, True)):
            name = "hf:acme/colours@" + self.hub.publish("acme/colours", {"model.onnx": classifier(scale)})
            script = [send_half, lambda request, _: request.reply(429, **{"Retry-After": 3000})]
            self.hub.deliver = lambda request, content, script=script: script.pop(0)(request, content)
            self.assertIn("asks to wait 3000 s", self.tideline(f"inspect {name}", exit_code=5).output)
            (partial,) = self.cache.rglob("*.partial")
            self.assertEqual(partial.read_bytes(), classifier(scale)[:half])
            if is_damaged:
                partial.write_bytes(bytes(half))
            self.hub.storage.requests.clear()
            self.hub.deliver = lambda request, content: request.reply(*((206, content[half:]) if request.headers["Range"]
                                                                        else (200, content)))
            self.assert_model(name, classifier(scale))
            self.assertEqual([headers.get("Range") for _, headers in self.hub.storage.requests],
                             [f"bytes={half}-"] + [None] * is_damaged)
            self.assertEqual(list(self.cache.rglob("*.partial")), [])

    def test_the_token_of_a_login_is_used(self):
        self.hub.token = TOKEN
        (self.folder / "token").write_text("hf_wrong")
        self.assertIn(f"the token in {self.folder}/token",
                      self.tideline("inspect hf:acme/colours", exit_code=6,
                                    env=self.environment | {"HF_HOME": str(self.folder)}).output)
        (self.folder / "token").write_text(TOKEN + "\n")
        self.tideline("inspect hf:acme/colours", exit_code=6,
                      env=self.environment | {"HF_HOME": str(self.folder), "HF_HUB_DISABLE_IMPLICIT_TOKEN": "1"})
        self.assert_model("hf:acme/colours", classifier(), HF_HOME=str(self.folder))
        # A public model, with a token that the hub no longer accepts.
        self.hub.token, route = None, self.hub.api.route
        stored = {"HF_TOKEN_PATH": str(self.folder / "token")}
        for status in (400, 401, 403, 404):
            self.hub.api.route = lambda request, url, status=status: (
                request.reply(status) if request.headers["Authorization"] else route(request, url))
            self.hub.publish(f"acme/public{status}", {"model.onnx": classifier(2)})
            self.assert_model(f"hf:acme/public{status}", classifier(2), **stored)
        # A gated model whose terms are not accepted.
        self.hub.api.route = lambda request, _: request.reply(403 if request.headers["Authorization"] else 401)
        self.assertIn("terms accepted", self.tideline("inspect hf:acme/gated", exit_code=6, env=self.environment | stored).output)
        self.hub.api.route = route
        self.hub.api.requests.clear()
        self.assert_model("hf:acme/colours@main", classifier(), HF_ENDPOINT=self.hub.url.replace("//", "//u:p@"), **stored)
        self.assertEqual({headers["Authorization"] for _, headers in self.hub.api.requests}, {"Basic dTpw"})
        (self.folder / "token").write_text(TOKEN, encoding="utf-16")
        self.hub.publish("acme/public", {"model.onnx": classifier(3)})
        self.assertIn("continuing without it", self.assert_model("hf:acme/public", classifier(3), **stored))

    def test_a_server_with_only_http2_works_and_its_silent_connection_is_replaced(self):
        url = self.enterContext(http2_server(self.folder, classifier()))
        self.hub.deliver = lambda request, _: request.reply(302, Location=url)
        # An unusable file leaves the system's authorities, which do not know this server.
        (self.folder / "empty.pem").touch()
        for name in ("empty.pem", "."):
            self.assertIn("peer certificate", self.tideline("inspect hf:acme/colours", exit_code=5,
                                                            env=self.environment | {"SSL_CERT_FILE": name}).output)
        self.assert_model("hf:acme/colours", classifier(), SSL_CERT_FILE="server.pem", HF_HUB_DOWNLOAD_TIMEOUT="1")

    def test_the_refusal_of_a_storage_host_names_it(self):
        self.hub.deliver = lambda request, _: request.reply(403)
        output = self.tideline("inspect hf:acme/colours", exit_code=6, env=self.environment).output
        self.assertIn(self.hub.storage_url + " replied", output)

    def test_the_refusal_of_a_proxy_is_named(self):
        self.assert_model("hf:acme/colours", classifier())
        # The proxy gets the name, so nothing looks it up.
        self.assertIn("the proxy replied with HTTP status 501",
                      self.assert_model("hf:acme/colours@main", classifier(), HF_ENDPOINT="https://hub.invalid",
                                        https_proxy=self.hub.url, no_proxy="", NO_PROXY=""))

    def test_interrupted_and_concurrent_downloads_leave_a_sound_cache(self):
        halfway, release = threading.Semaphore(0), threading.Event()
        self.addCleanup(release.set)

        def deliver(request, content):
            send_half(request, content)
            halfway.release()
            release.wait(TIMEOUT_S)
            request.wfile.write(content[len(content) // 2:])

        def start_download():
            process = self.start("inspect hf:acme/colours")
            self.assertTrue(halfway.acquire(timeout=TIMEOUT_S))
            return process

        self.hub.deliver = deliver
        interrupted = start_download()
        interrupted.send_signal(signal.SIGINT)
        self.finish(interrupted, 130)
        self.assertEqual([name for name in self.cached_files() if not name.endswith(".partial")], [])
        killed = start_download()
        killed.kill()
        self.finish(killed, -signal.SIGKILL)
        self.tideline("inspect hf:acme/colours", exit_code=3, env=self.environment | {"HF_HUB_OFFLINE": "1"})
        concurrent = [start_download() for _ in range(3)]
        release.set()
        for process in concurrent:
            self.finish(process)
        self.assert_model("hf:acme/colours", classifier(), HF_HUB_OFFLINE="1")
        self.assertEqual(list(self.cache.rglob("partial-*")), [])

    def test_no_name_leaves_the_cache(self):
        self.hub.publish("acme/up", {"../../../../../up.onnx": classifier(), f"{self.folder}/up.onnx": classifier()})
        self.assertIn("no ONNX file", self.tideline("inspect hf:acme/up", exit_code=3).output)
        self.hub.publish("acme/data", {"model.onnx": classifier(location="../up.bin"), "../up.bin": weights().tobytes()})
        self.assertIn("outside its folder", self.tideline("inspect hf:acme/data", exit_code=3).output)
        self.hub.revisions["acme/commit", "main"] = "../" * 13 + "x"
        self.assertIn("not the description of a model", self.tideline("inspect hf:acme/commit", exit_code=3).output)
        for name in ("hf:acme", "hf:../up", "hf:acme/colours/../up.onnx", "hf:acme/colours@", "hf:acme/colours@main/model.onnx"):
            self.assertIn("hf:OWNER/NAME[/FILE][@REVISION]", self.tideline(f"inspect {name}", exit_code=3).output)
        self.assertEqual(list(self.folder.rglob("up.*")), [])

    def test_errors_say_what_to_do(self):
        self.hub.publish("acme/two", {"small.onnx": classifier(), "large.onnx": classifier(2)})
        self.assertIn("hf:acme/two/small.onnx (it has small.onnx, large.onnx)",
                      self.tideline("inspect hf:acme/two", exit_code=3).output)
        self.assertIn("it has small.onnx, large.onnx", self.tideline("inspect hf:acme/two/tiny.onnx", exit_code=3).output)
        self.assert_model("hf:acme/two/large.onnx", classifier(2))
        self.hub.publish("acme/torch", {"model.safetensors": b"weights"})
        self.assertRegex(self.tideline("inspect hf:acme/torch", exit_code=3).output,
                         "only safetensors.*export onnx --model acme/torch")
        self.hub.publish("acme/half", {"model.onnx": classifier(location="w.bin")})
        self.assertIn("lacks the model's external data 'w.bin'", self.tideline("inspect hf:acme/half", exit_code=3).output)
        self.assertIn("check the owner, the name and the revision", self.tideline("inspect hf:acme/missing", exit_code=3).output)

    def test_a_terminal_shows_a_progress_bar(self):
        terminal, device = pty.openpty()
        self.addCleanup(os.close, terminal)
        self.addCleanup(os.close, device)
        self.finish(self.start("inspect hf:acme/colours", stderr=device))
        self.assertIn(b"Downloading model.onnx [", os.read(terminal, 4096))

    def test_every_command_resolves_its_model(self):
        (self.folder / "cluster.yaml").write_text("nodes: [{name: a, tier: edge, address: '127.0.0.1:1'}]")
        (self.folder / "site").mkdir()
        (self.folder / "site/fleet.yaml").write_text(json.dumps({
            "version": 1, "cluster": "../cluster.yaml", "models": [{"name": "m", "file": "hf:acme/missing"}],
            "tasks": [{"name": "t", "model": "m", "source": "a", "rate": "1/s", "deadline": "1s"}]}))
        job = {"version": 1, "model": "hf:acme/missing", "loss": "cross-entropy", "data": {"train": "idx:train"}, "workers": 1,
               "strategy": {"name": "fedavg"}, "optimiser": {"name": "sgd", "rate": 0.1}, "rounds": 1}
        (self.folder / "site/job.yaml").write_text(json.dumps(job))
        lines = ["profile M", "plan M --cluster cluster.yaml", "sweep M --cluster cluster.yaml", "evaluate M --data idx:test",
                 "run cluster.yaml M", "local run M cluster.yaml", "run m.onnx cluster.yaml --reader M", "tiles M",
                 "multiview M", "watch M /dev/video0", "fleet plan site/fleet.yaml", "fleet up site/fleet.yaml",
                 "local fleet site/fleet.yaml"]
        if (BINARY.parent / "tideline-train").exists():
            lines += ["train site/job.yaml", "train site/job.yaml --add-exit 1 --out trained"]
        for line in lines:
            with self.subTest(line):
                self.assertIn(f"hf:acme/missing: {self.hub.url} replied with HTTP status 404",
                              self.tideline(line.replace(" M", " hf:acme/missing"), exit_code=3).output)

    def test_the_library_and_a_filter_gate_use_the_hub(self):
        address = self.new_node("a").start().address
        (self.folder / "cluster.yaml").write_text(f"nodes: [{{name: a, tier: edge, address: '{address}'}}]")
        self.hub.publish("acme/filter", {"model.onnx": classifier(2)})
        (self.folder / "site").mkdir()
        config = {"version": 1, "input": {"size": [32, 32]}, "output": {"steps": ["softmax", {"topk": {"k": 1}}]},
                  "gates": [{"filter": "hf:acme/filter", "yes": 0.1}]}
        (self.folder / "site/model.yaml").write_text(json.dumps(config))
        output, _ = self.finish(self.start("hf:acme/colours site/model.yaml cluster.yaml off green.jpg",
                                           program=BINARY.parent / "matrix_driver"))
        event = json.loads(output)
        self.assertEqual((event["answer"]["classes"][0]["class"], event["gate"]), (LABELS.index("green"), "filter hf:acme/filter"))


if __name__ == "__main__":
    unittest.main()
