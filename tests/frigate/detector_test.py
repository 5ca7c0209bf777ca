"""`tideline detector` with ZeroMQ REQ clients that send what Frigate sends."""
import concurrent.futures
import json
import pathlib
import signal
import sys
import unittest

import numpy
import onnx
import zmq

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "metrics"))

from detector_models import HEIGHT, KINDS, ROW, THREE_HEADS, WIDTH, image, model
from harness import TIMEOUT_S, Case, own_loopback_address, write_json
from scraping import check_with_promtool, fetch, samples

LAYOUTS = {"nhwc": (0, 1, 2, 3), "nchw": (0, 3, 1, 2), "hwnc": (1, 2, 0, 3), "hwcn": (1, 2, 3, 0)}
FLOATS = (image() / 255).astype(numpy.float32)
YOLO = model(KINDS["yolo"][1])
LOADED = {"model_available": True, "model_loaded": True}
SAVED = {"model_saved": True, "model_loaded": True}


class Client:
    def __init__(self, endpoint):
        self.socket = zmq.Context.instance().socket(zmq.REQ)
        self.socket.setsockopt(zmq.RCVTIMEO, 1000 * TIMEOUT_S)
        self.socket.setsockopt(zmq.LINGER, 0)
        self.socket.connect(endpoint)

    def send(self, header, *parts):
        self.socket.send_multipart([header if isinstance(header, bytes) else json.dumps(header).encode(), *parts])

    def ask(self, header, *parts):
        self.send(header, *parts)
        (reply,) = self.socket.recv_multipart()
        return numpy.frombuffer(reply, numpy.float32).reshape(20, 6) if len(reply) == 480 else json.loads(reply)

    def handshake(self, name):
        return self.ask({"model_request": True, "model_name": name})

    def upload(self, name, content):
        return self.ask({"model_data": True, "model_name": name}, content)

    def detect(self, tensor=FLOATS, model_type="yologeneric"):
        header = {"shape": tensor.shape, "dtype": tensor.dtype.name} | ({"model_type": model_type} if model_type else {})
        return self.ask(header, tensor.tobytes())


class Detector(Case):
    def setUp(self):
        self.use_folder()
        self.host = own_loopback_address()
        self.endpoint = f"tcp://{self.host}:5555"
        self.models = self.folder / "models"
        self.models.mkdir()
        (self.folder / "yolo.onnx").write_bytes(YOLO)

    def start_detector(self, *arguments):
        return self.new_command("detector", *arguments, "--listen", self.endpoint, "--threads", "1", "--metrics",
                                f"{self.host}:9555", ready="listening on").start()

    def refusal(self, *arguments):
        done = self.tideline("detector", *arguments, exit_code=None)
        self.assertNotEqual(done.returncode, 0)
        return done.stderr

    def client(self):
        client = Client(self.endpoint)
        self.addCleanup(client.socket.close)
        return client

    def scrape(self):
        return fetch(f"http://{self.host}:9555/metrics")

    def assert_found(self, reply, row=ROW):
        self.assertIsInstance(reply, numpy.ndarray, reply)
        numpy.testing.assert_allclose(reply, [row] + 19 * [6 * [0]], atol=1e-4)

    def test_every_model_type_for_concurrent_clients(self):
        for name, (_, outputs) in KINDS.items():
            (self.models / f"{name}.onnx").write_bytes(model(outputs))
        self.start_detector("--models", "models")

        def run(name):
            client = self.client()
            return client.handshake(f"{name}.onnx"), [client.detect(FLOATS, KINDS[name][0]) for _ in range(3)]

        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            for name, (handshake, replies) in zip(KINDS, pool.map(run, KINDS), strict=True):
                with self.subTest(name):
                    self.assertEqual(handshake, LOADED)
                    for reply in replies:
                        self.assert_found(reply)
        self.assertEqual(samples(self.scrape())['requests_total{outcome="ok"}'], 3 * len(KINDS))
        check_with_promtool(self.scrape())

    def test_layouts_types_and_sizes(self):
        (self.models / "floats.onnx").write_bytes(YOLO)
        (self.models / "bytes.onnx").write_bytes(model(KINDS["ssd"][1], is_uint8_nhwc=True, has_open_size=True))
        (self.models / "configured.onnx").write_bytes(YOLO)
        write_json(self.models / "configured.yaml", {
            "input": {"size": [WIDTH, HEIGHT], "resize": "letterbox"},
            "output": {"steps": [{"boxes": {"format": "yolov8", "score": 0.5}}, {"nms": {"iou": 0.5}}]}})
        self.start_detector("--models", "models")
        client = self.client()
        for name, model_type, tensors in (("floats", "yologeneric", [FLOATS]), ("bytes", "ssd", [image()]),
                                          ("configured", "ssd", [image(), FLOATS, image().astype(numpy.float32)])):
            self.assertEqual(client.handshake(f"{name}.onnx"), LOADED)
            for tensor in tensors:
                for layout, axes in LAYOUTS.items():
                    with self.subTest(name, layout=layout, dtype=tensor.dtype):
                        self.assert_found(client.detect(tensor.transpose(axes), model_type))
        # A square frame fills the middle half of the letterboxed input.
        square = numpy.full((1, 100, 100, 3), 204, numpy.uint8)
        self.assert_found(client.detect(square), [1, (204 + 114) / 510, 0.125, 0, 0.625, 1])

    def test_one_model_needs_no_handshake_and_survives_bad_requests(self):
        self.start_detector("yolo.onnx")
        client = self.client()
        self.assert_found(client.detect(model_type=None))
        header = {"shape": [1, HEIGHT, WIDTH, 3], "dtype": "float32"}
        refused = [(client.detect(image()), "input_dtype to float"),
                   (client.detect(FLOATS[:, :16]), "set Frigate's width and height"),
                   (client.detect(FLOATS, "rfdetr"), "model_type rfdetr needs"),
                   (client.detect(FLOATS, "future"), "unknown model_type 'future'"),
                   (client.detect(FLOATS.astype(numpy.float64)), "uint8 or float32"),
                   (client.ask(header, b"short"), "but the request has 5"),
                   (client.ask(header), "2 message frame"),
                   (client.ask(header, *9 * [b""]), "2 message frame"),
                   (client.ask(header | {"shape": [1, 2**40, 2**40, 3]}, b""), "at most 2048"),
                   (client.ask(header | {"shape": [-1, 1, 1, 3]}, bytes(12)), "positive integers"),
                   (client.ask(b"\xff{", b""), "the header"),
                   (client.ask(5000 * b" ", b""), "at most 4096 bytes")]
        for reply, reason in refused:
            self.assertIn(reason, reply["error"])
        self.assertIn("--allow-uploads", client.upload("new.onnx", YOLO)["error"])
        self.assertEqual(client.handshake("other.onnx"), LOADED)
        self.assert_found(client.detect())
        counts = samples(self.scrape())
        self.assertEqual((counts['requests_total{outcome="ok"}'], counts['requests_total{outcome="invalid"}']), (2, len(refused)))

        (self.folder / "yolo.onnx").write_bytes(model(KINDS["rfdetr"][1]))
        self.assertEqual(client.handshake("yolo.onnx"), LOADED)
        self.assert_found(client.detect(FLOATS, "rfdetr"))

    def test_uploads(self):
        self.start_detector("--models", "models", "--allow-uploads", "--upload-bytes", "100kB", "--models-bytes", "60kB")
        first, second = self.client(), self.client()
        for client in (first, second):
            self.assertFalse(client.handshake("new.onnx")["model_available"])
        for client in (first, second):
            self.assertEqual(client.upload("new.onnx", YOLO), SAVED)
            self.assert_found(client.detect())
        self.assertEqual(first.upload("0a1b2c", YOLO), SAVED)

        external = onnx.load_from_string(YOLO)
        weight = external.graph.initializer[-1]
        onnx.external_data_helper.set_external_data(weight, "new.onnx", 0, len(weight.raw_data))
        weight.ClearField("raw_data")
        for name, content, reason in (("../escape.onnx", YOLO, "a name is"),
                                      (str(self.folder / "escape.onnx"), YOLO, "a name is"),
                                      (".hidden.onnx", YOLO, "a name is"), ("nul\0.onnx", YOLO, "a name is"),
                                      ("line\n.onnx", YOLO, "a name is"), ("\x1b[2J.onnx", YOLO, "a name is"),
                                      ("x" * 201, YOLO, "a name is"),
                                      ("new.yaml", YOLO, "only ONNX"), ("new.onnx", YOLO + b"\0", "never replace"),
                                      ("large.onnx", bytes(100_001), "--upload-bytes"),
                                      ("full.onnx", bytes(59_000), "--models-bytes"),
                                      ("cut.onnx", YOLO[:500], "cut.onnx"), ("empty.onnx", b"", "empty.onnx"),
                                      ("parts.onnx", external.SerializeToString(), "weights are in other files"),
                                      ("v7.onnx", model(THREE_HEADS), "three-head")):
            with self.subTest(name):
                reply = first.upload(name, content)
                self.assertFalse(reply["model_saved"] or reply["model_loaded"])
                self.assertIn(reason, reply["error"])
                self.wait_for("the reason is not logged", lambda reason=reason: any(reason in line for line in self.lines))
        self.assertEqual(sorted(path.name for path in self.models.iterdir()), ["0a1b2c", "new.onnx"])
        self.assertFalse((self.folder / "escape.onnx").exists())

    def test_a_model_has_any_ordinary_file_name(self):
        self.start_detector("--models", "models", "--allow-uploads")
        client = self.client()
        for name in ("best (1).onnx", "-T\u00fcr, v2@home: $x.onnx"):
            self.assertEqual(client.upload(name, YOLO), SAVED)
            self.assert_found(client.detect())
            self.assertEqual((self.models / name).read_bytes(), YOLO)

    def test_a_folder_needs_a_handshake(self):
        (self.models / "yolo.onnx").write_bytes(YOLO)
        self.endpoint = f"ipc://{self.folder}/socket"
        detector = self.start_detector("--models", "models")
        stranger, client = self.client(), self.client()
        stranger.send({"shape": FLOATS.shape, "dtype": "float32"}, FLOATS.tobytes())
        self.wait_for("no warning", lambda: any("without a handshake" in line for line in self.lines))
        for name, reason in (("missing.onnx", "--allow-uploads"), ("../yolo.onnx", "a name is")):
            reply = client.handshake(name)
            self.assertFalse(reply["model_loaded"])
            self.assertIn(reason, reply["error"])
        self.assertIn("--allow-uploads", client.upload("missing.onnx", YOLO)["error"])
        self.assertIn("in use", self.refusal("yolo.onnx", "--listen", self.endpoint))
        self.assertEqual(client.handshake("yolo.onnx"), LOADED)
        self.assert_found(client.detect())
        self.assertEqual(stranger.socket.poll(0), 0)

        detector.stop(signal.SIGKILL)
        self.start_detector("--models", "models")
        self.assertEqual(self.client().handshake("yolo.onnx"), LOADED)

    def test_refused_options(self):
        for arguments, reason in ((["yolo.onnx", "--listen", "ipc://yolo.onnx"], "is not a socket"),
                                  (["yolo.onnx", "--models", "models"], "either"),
                                  (["yolo.onnx", "--allow-uploads"], "needs --models"),
                                  (["--models", "models", "--upload-bytes", "1MB"], "need --allow-uploads"),
                                  (["yolo.onnx", "--cluster", "missing.yaml"], "missing.yaml")):
            self.assertIn(reason, self.refusal(*arguments))
        self.assertEqual((self.folder / "yolo.onnx").read_bytes(), YOLO)

    def test_the_configuration_beside_one_model_is_read(self):
        (self.folder / "yolo.yaml").write_text("misspelt: 1\n")
        self.assertRegex(self.refusal("yolo.onnx", "--listen", self.endpoint), r"yolo\.yaml.*misspelt")

    def test_a_cluster_is_refused_if_a_config_with_noise_is_not_used(self):
        write_json(self.folder / "site.yaml",
                   {"version": 2, "nodes": [{"name": "server", "tier": "cloud", "address": f"{self.host}:7411"}]})
        write_json(self.folder / "model.yaml", {"noise": {"after": "a", "mechanism": "laplace", "epsilon": 1, "clip": 1}})
        self.assertIn("no noise is added", self.refusal("yolo.onnx", "--cluster", "site.yaml", "--listen", self.endpoint))

    def test_only_a_working_file_replaces_the_model_on_both_routes(self):
        write_json(self.folder / "site.yaml",
                   {"version": 2, "nodes": [{"name": "server", "tier": "cloud", "address": f"{self.host}:7411"}]})
        self.start_detector("yolo.onnx", "--cluster", "site.yaml", "--profile-time", "0.1", "--timeout", "1s")
        client = self.client()
        (self.folder / "yolo.onnx").write_bytes(YOLO[:500])
        self.assertEqual(self.client().handshake("yolo.onnx"), LOADED)
        self.assert_found(client.detect())
        lower = [(name, constant, 0.75 * score) for name, constant, score in KINDS["yolo"][1]]
        (self.folder / "yolo.onnx").write_bytes(model(lower))
        server = self.new_node("server", listen=f"{self.host}:7411").start()
        self.wait_for("no new version", lambda: client.detect()[0, 1] < 0.9 * ROW[1])
        self.wait_for("the server is not used", lambda: samples(self.scrape())["detector_offloaded_models"])
        self.assertAlmostEqual(client.detect()[0, 1], 0.75 * ROW[1], 2)
        server.stop(signal.SIGKILL)
        self.assertAlmostEqual(client.detect()[0, 1], 0.75 * ROW[1], 2)

    def test_other_classes_need_another_file_name(self):
        def export(file, order, scale):
            proto = onnx.load_from_string(model([(name, constant, scale * score) for name, constant, score in KINDS["yolo"][1]]))
            onnx.helper.set_model_props(proto, {"names": str(dict(enumerate(["person", "car", "dog"][::order])))})
            onnx.save(proto, self.models / file)

        def score(file):
            client = self.client()
            self.assertEqual(client.handshake(file), LOADED)
            return round(client.detect()[0, 1] / ROW[1], 2)

        export("best.onnx", 1, 1)
        detector = self.start_detector("--models", "models")
        self.assertEqual(score("best.onnx"), 1)
        for file in ("best.onnx", "second.onnx"):
            export(file, -1, 0.75)
        self.assertEqual(score("best.onnx"), 1)
        detector.stop(signal.SIGKILL)
        self.start_detector("--models", "models")
        self.assertEqual([score("best.onnx"), score("second.onnx")], [1, 0.75])

    def test_every_request_is_answered_while_the_server_is_absent_frozen_or_dead(self):
        write_json(self.folder / "site.yaml",
                   {"version": 2, "nodes": [{"name": "server", "tier": "cloud", "address": f"{self.host}:7411"}]})
        self.start_detector("yolo.onnx", "--cluster", "site.yaml", "--profile-time", "0.1", "--timeout", "1s")
        client = self.client()
        self.assertEqual(client.handshake("yolo.onnx"), LOADED)

        def runs_locally():
            before = samples(self.scrape())["detector_fallbacks_total"]
            self.assert_found(client.detect())
            return samples(self.scrape())["detector_fallbacks_total"] > before

        self.assertTrue(runs_locally())
        server = self.new_node("server", listen=f"{self.host}:7411").start()
        self.wait_for("the server is not used", lambda: not runs_locally())
        server.signal(signal.SIGSTOP)
        self.wait_for("no fallback", runs_locally)
        self.assertEqual(samples(self.scrape())["detector_offloaded_models"], 0)
        server.signal(signal.SIGCONT)
        self.wait_for("the server is not used again", lambda: not runs_locally())
        server.stop(signal.SIGKILL)
        self.assertTrue(runs_locally())


if __name__ == "__main__":
    unittest.main()
