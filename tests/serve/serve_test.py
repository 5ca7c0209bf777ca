"""`tideline serve` through Triton's unmodified client, with Python's onnxruntime as the reference."""
import base64
import concurrent.futures
import gzip
import json
import select
import shutil
import signal
import ssl
import subprocess
import unittest

import ml_dtypes
import numpy as np
import onnx
import onnx.parser
import onnxruntime
import tritonclient.http as triton
from harness import THIRD_PARTY, TIMEOUT_S, Case, frozen_costs, own_loopback_address, wait_for
from served import Server, receive
from tritonclient.utils import InferenceServerException, np_to_triton_dtype

PHOTO = THIRD_PARTY / "photos/flower.jpg"
RANDOM = np.random.default_rng(1)
TYPES = {"bool": np.bool_, "uint8": np.uint8, "uint16": np.uint16, "uint32": np.uint32, "uint64": np.uint64, "int8": np.int8,
         "int16": np.int16, "int32": np.int32, "int64": np.int64, "float16": np.float16, "float": np.float32,
         "double": np.float64, "bfloat16": ml_dtypes.bfloat16}
IMAGE_CONFIG = "input: {size: [64, 48]}\noutput: {steps: [softmax, {topk: {k: 2}}], labels: [a, b, c, d, e]}\n"


def save(path, graph, **weights):
    model = onnx.parser.parse_model(f'<ir_version: 8, opset_import: ["" : 17, "ai.onnx.ml" : 1]> graph {graph}')
    for name, shape in weights.items():
        model.graph.initializer.append(onnx.numpy_helper.from_array(floats(*shape) / 8, name))
    path.parent.mkdir(parents=True, exist_ok=True)
    onnx.save(model, path)


def floats(*shape):
    return RANDOM.standard_normal(shape, np.float32)


def save_network(path):
    """Its batch and image size are open."""
    save(path, """(float[N,3,H,W] x) => (float[N,5] y) {
        a = Conv(x, w1)  b = Relu(a)  c = Conv(b, w2)  d = Relu(c)
        e = GlobalAveragePool(d)  f = Flatten(e)  y = MatMul(f, w3) }""",
         w1=(32, 3, 3, 3), w2=(64, 32, 3, 3), w3=(64, 5))


def save_text_model(path):
    """Two inputs share an open length, and the size of `found` depends on their values."""
    save(path, """(int64[B,L] ids, float[B,L] mask) => (float[B,4] pooled, int64[2,K] found) {
        rows = Gather(table, ids)  axis = Constant<value = int64[1] {1}>()  wide = Unsqueeze(mask, axis)
        sum = MatMul(wide, rows)  pooled = Squeeze(sum, axis)  found = NonZero(ids) }""", table=(10, 4))


def save_pipeline(path):
    """As scikit-learn's: a categorical column that rejects unknown values, and classes with names."""
    save(path, """(string[N] kind, float[N,2] x) => (string[N] label, float[N,3] p) {
        hot = ai.onnx.ml.OneHotEncoder<cats_strings = ["fan", "pump"], zeros = 0>(kind)
        all = Concat<axis = 1>(hot, x)  a = MatMul(all, w)  b = Tanh(a)
        label, p = ai.onnx.ml.LinearClassifier<classlabels_strings = ["idle", "worn", "out of order"],
            coefficients = [9.0, 0.0, 0.0, 9.0, -9.0, -9.0], intercepts = [0.0, 0.0, 0.0], post_transform = "SOFTMAX">(b) }""",
         w=(4, 2))


def pipeline_inputs(rows):
    return {"kind": RANDOM.choice(["fan", "pump"], rows).astype(object), "x": floats(rows, 2)}


def text_inputs(batch, length):
    return {"ids": RANDOM.integers(0, 10, (batch, length)), "mask": floats(batch, length)}


def tensor(name="x", datatype="FP32", shape=(1, 2), **more):
    return {"name": name, "datatype": datatype, "shape": shape, **(more or {"data": [1, 2]})}


def inputs_of(arrays, binary=True):
    return [triton.InferInput(name, list(array.shape), np_to_triton_dtype(array.dtype)).set_data_from_numpy(array, binary)
            for name, array in arrays.items()]


class ServeTest(Case):
    @classmethod
    def setUpClass(cls):
        cls.use_folder()
        cls.models = cls.folder / "models"
        save_network(cls.models / "net.onnx")
        (cls.models / "net.yaml").write_text(IMAGE_CONFIG)
        save_text_model(cls.models / "text.onnx")

    def started(self, program):
        self.addCleanup(program.close)
        return program

    def client_of(self, server):
        return self.enterContext(triton.InferenceServerClient(server.address, network_timeout=TIMEOUT_S))

    def check(self, client, model, arrays, binary=True, **options):
        session = onnxruntime.InferenceSession(self.models / f"{model}.onnx")
        names = [output.name for output in session.get_outputs()]
        outputs = None if binary else [triton.InferRequestedOutput(name, binary_data=False) for name in names]
        result = client.infer(model, inputs_of(arrays, binary), outputs=outputs, **options)
        for name, expected in zip(names, session.run(None, arrays)):
            if expected.dtype == object:
                self.assertEqual(result.as_numpy(name).astype(str).tolist(), expected.tolist())
            else:
                np.testing.assert_allclose(result.as_numpy(name), expected, rtol=1e-4, atol=1e-5, strict=True)

    def check_open_shapes(self, client):
        for shape in ((1, 3, 24, 16), (3, 3, 9, 31)):
            self.check(client, "net", {"x": floats(*shape)})
        for binary in (True, False):
            for batch, length in ((1, 7), (4, 200)):
                self.check(client, "text", text_inputs(batch, length), binary)
            self.check(client, "text", {"ids": np.zeros((1, 3), np.int64), "mask": floats(1, 3)}, binary)


class Local(ServeTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        sides = [", ".join(f"{kind}[?] {side}_{kind}" for kind in TYPES) for side in ("x", "y")]
        copies = " ".join(f"y_{kind} = Identity(x_{kind})" for kind in TYPES)
        save(cls.models / "all types.onnx", f"({sides[0]}) => ({sides[1]}) {{ {copies} }}")
        for version, op in ((2, "Neg"), (10, "Abs")):
            save(cls.models / f"pair/{version}/model.onnx", f"(float[N,2] x) => (float[N,2] y) {{ y = {op}(x) }}")
        (cls.models / "pair/config.pbtxt").write_text('name: "pair"\nversion_policy { all {} }\n')
        (cls.models / "broken.onnx").write_bytes(b"no model")
        save(cls.models / "words.onnx", "(string[?] x) => (string[?] y) { y = Identity(x) }")
        save(cls.models / "list.onnx", "(float[1] x) => (seq(float[1]) y) { y = SequenceConstruct(x) }")
        save_pipeline(cls.models / "pipeline.onnx")
        save(cls.models / "lower.onnx", '(string[?] x) => (string[?] y) { y = StringNormalizer<case_change_action = "LOWER">(x) }')
        save(cls.folder / "slow/loop.onnx", """(int64 n) => (float y) {
            one = Constant<value = float {1}>()  yes = Constant<value = bool {1}>()
            y = Loop(n, yes, one) <body = step (int64 i, bool go, float a) => (bool on, float b) {
                on = Identity(go)  b = Neg(a) }> }""")
        cls.server = Server(cls.folder, "--models", "models", "--request-bytes", "1MB")
        cls.addClassCleanup(cls.server.close)

    def setUp(self):
        self.client = self.client_of(self.server)

    def test_health_metadata_and_versions(self):
        self.assertTrue(self.client.is_server_live() and self.client.is_server_ready())
        self.assertIn("binary_tensor_data", self.client.get_server_metadata()["extensions"])
        self.assertEqual(self.client.get_model_metadata("pair"), {
            "name": "pair", "versions": ["2", "10"], "platform": "onnx_onnxv1",
            "inputs": [{"name": "x", "datatype": "FP32", "shape": [-1, 2]}],
            "outputs": [{"name": "y", "datatype": "FP32", "shape": [-1, 2]}]})
        self.assertEqual(self.client.get_model_config("text")["input"][0],
                         {"name": "ids", "data_type": "TYPE_INT64", "dims": [-1, -1]})
        for asked, version, expected in (("", "10", [[1, 2]]), ("2", "2", [[-1, 2]])):
            result = self.client.infer("pair", inputs_of({"x": np.float32([[1, -2]])}), asked, request_id='a"\u00e9')
            self.assertEqual(result.as_numpy("y").tolist(), expected)
            self.assertEqual((result.get_response()["model_version"], result.get_response()["id"]), (version, 'a"\u00e9'))
        ready = {name: self.client.is_model_ready(name) for name in ("pair", "all types", "broken", "list", "absent")}
        self.assertEqual(ready, {"pair": True, "all types": True, "broken": False, "list": False, "absent": False})
        self.assertFalse(self.client.is_model_ready("pair", "3"))
        reasons = {model["name"]: model["reason"] for model in self.client.get_model_repository_index()}
        self.assertIn("output 'y'", reasons["list"])
        with self.assertRaisesRegex(InferenceServerException, "failed to load"):
            self.client.infer("broken", inputs_of({"x": floats(1, 2)}))

    def test_lists_and_statistics(self):
        index = self.client.get_model_repository_index()
        self.assertEqual(self.server.ask("/v2/models").json(), {"models": list(dict.fromkeys(model["name"] for model in index))})
        self.assertEqual(self.server.ask("/v2/repository/index", {"ready": True}).json(),
                         [model for model in index if model["state"] == "READY"])
        self.assertEqual(self.server.ask("/v2/repository/index", {"ready": False}).json(), index)
        self.assertEqual(self.server.ask("/v2/repository/index", {"ready": "yes"}).status, 400)
        self.assertEqual(len(self.client.get_inference_statistics()["model_stats"]), len(index))
        self.assertEqual([each["version"] for each in self.client.get_inference_statistics("pair")["model_stats"]], ["2", "10"])

        def counts():
            (stats,) = self.client.get_inference_statistics("pair", "2")["model_stats"]
            return np.array([stats["inference_stats"][phase]["count"] for phase in ("success", "fail", "queue", "compute_infer")])

        before = counts()
        for priority, status in ((0, 200), (0, 200), (1, 400)):
            body = {"inputs": [tensor()], "parameters": {"priority": priority}}
            self.assertEqual(self.server.ask("/v2/models/pair/versions/2/infer", body).status, status)
        self.assertEqual((counts() - before).tolist(), [2, 1, 2, 2])

    def test_only_web_pages_need_a_known_host_name(self):
        server = self.started(Server(self.folder, "--models", "slow", "--public-url", "https://ml.example"))
        for host, origin, status in (("any.example", None, 200), ("any.example", "http://any.example", 403),
                                     ("localhost:1", "http://localhost:1", 200), ("ml.example", "https://ml.example", 200),
                                     (server.address, "https://ml.example", 200), ("ml.example", "https://any.example", 403)):
            headers = {"Host": host} | ({"Origin": origin} if origin else {})
            self.assertEqual(server.ask("/v2/repository/index", {}, headers).status, status, headers)

    def test_a_config_named_after_a_folder_is_used(self):
        root = self.folder / "layouts"
        for model, config in (("a/1/model.onnx", "a.yaml"), ("b/1/model.onnx", "b/b.yaml"), ("c/model.onnx", "c/c.yaml")):
            save(root / model, "(float[1,2] x) => (float[1,2] y) { y = Neg(x) }")
            (root / config).write_text("output: {steps: [sigmoid]}\n")
        # This config belongs to d.onnx, so version 2 has none.
        for model in ("d.onnx", "d/2/model.onnx"):
            save(root / model, "(float[1,2] x) => (float[1,2] y) { y = Neg(x) }")
        shutil.copy(root / "a.yaml", root / "d.yaml")
        server = self.started(Server(self.folder, "--models", "layouts"))
        for name, expected in (("a", 0.5), ("b", 0.5), ("c", 0.5), ("d/versions/1", 0.5), ("d", 0)):
            reply = server.ask(f"/v2/models/{name}/infer", {"inputs": [tensor(data=[0, 0])]})
            self.assertEqual(json.loads(reply.body)["outputs"][0]["data"], [expected] * 2, name)

    def test_every_path_of_the_openapi_file_answers(self):
        for template, methods in self.server.ask("/openapi.json").json()["paths"].items():
            body = {"inputs": [tensor()]} if "post" in methods else None
            reply = self.server.ask(template.format(model="pair", version=2), body)
            self.assertEqual(reply.status, 200, template)

    def test_open_shapes(self):
        self.check_open_shapes(self.client)

    def test_all_types_keep_their_bits(self):
        arrays = {}
        for kind, dtype in TYPES.items():
            if "int" in kind:
                arrays[kind] = np.array([np.iinfo(dtype).min, np.iinfo(dtype).max, 1], dtype)
            elif kind == "bool":
                arrays[kind] = np.array([True, False])
            else:
                limits = ml_dtypes.finfo(dtype)
                arrays[kind] = np.array([limits.min, limits.max, limits.smallest_subnormal, -0.0, 1 / 3], dtype)
        result = self.client.infer("all types", inputs_of({f"x_{kind}": array for kind, array in arrays.items()}))
        # Triton's client refuses to write BF16 as JSON.
        inputs = [tensor(f"x_{kind}", np_to_triton_dtype(array.dtype), array.shape, data=array.tolist())
                  for kind, array in arrays.items()]
        outputs = self.server.ask("/v2/models/all%20types/infer", {"inputs": inputs}).json()["outputs"]
        for (kind, array), output in zip(arrays.items(), outputs, strict=True):
            self.assertEqual(result.as_numpy(f"y_{kind}").tobytes(), array.tobytes(), kind)
            self.assertEqual(np.array(output["data"], array.dtype).tobytes(), array.tobytes(), kind)

    def test_forms_of_requests(self):
        arrays = text_inputs(2, 5)
        for algorithm in ("gzip", "deflate"):
            self.check(self.client, "text", arrays, request_compression_algorithm=algorithm,
                       response_compression_algorithm=algorithm)
        mixed = inputs_of({"mask": arrays["mask"]}, False) + inputs_of({"ids": arrays["ids"]})
        result = self.client.infer("text", mixed, outputs=[triton.InferRequestedOutput("found")])
        self.assertEqual([output["name"] for output in result.get_response()["outputs"]], ["found"])
        np.testing.assert_array_equal(result.as_numpy("found"), np.nonzero(arrays["ids"]))
        nested = {"data": [[-1, 2.5], [1e-60, float("nan")]], "other": {"a": [None]},
                  "shape": [2, 2], "datatype": "FP32", "name": "x"}
        reply = self.server.ask("/v2/models/pair/infer", {"id": None, "inputs": [nested], "parameters": {"mine": 1}})
        self.assertEqual(reply.json()["outputs"][0]["data"], [1, 2.5, 0, None])
        raw = self.server.ask("/v2/models/pair/infer", np.float32([-1, 2, -3, 4]).tobytes(),
                              {"Inference-Header-Content-Length": "0"})
        self.assertEqual(raw.body[int(raw.headers["Inference-Header-Content-Length"]):], np.float32([1, 2, 3, 4]).tobytes())

    def test_null_is_nan_and_replaced_values_are_counted(self):
        reply = self.server.ask("/v2/models/pair/infer", {"inputs": [tensor(shape=[2, 2], data=[None, 1, float("inf"), 2])]})
        output, = reply.json()["outputs"]
        self.assertEqual((output["data"], output["parameters"]), ([None, 1, None, 2], {"replaced_values": 2}))
        self.assertNotIn("parameters", self.server.ask("/v2/models/pair/infer", {"inputs": [tensor()]}).json()["outputs"][0])
        result = self.client.infer("words", inputs_of({"x": np.array([b"a\xff", b"b"], object)}),
                                   outputs=[triton.InferRequestedOutput("y", binary_data=False)])
        self.assertEqual(result.as_numpy("y").tolist(), ["a\ufffd", "b"])
        self.assertEqual(result.get_output("y")["parameters"], {"replaced_values": 1})

    def test_strings(self):
        self.assertEqual(self.client.get_model_metadata("pipeline")["outputs"][0]["datatype"], "BYTES")
        for binary in (True, False):
            self.check(self.client, "pipeline", pipeline_inputs(9), binary)
        for words in ([], [b""], [b"a\0b", b"", b"\xff" * 70_000]):
            self.assertEqual(self.client.infer("words", inputs_of({"x": np.array(words, object)})).as_numpy("y").tolist(), words)
        lower = self.client.infer("lower", inputs_of({"x": np.array(["\u00c4B"], object)}))
        self.assertEqual(lower.as_numpy("y")[0].decode(), "\u00e4b")
        path, words = "/v2/models/words/infer", ["", 'a "b"\n\0', "\u00e4\U0001f600", "YWJj"]
        reply = self.server.ask(path, {"inputs": [tensor("x", "BYTES", [4], data=words)]})
        self.assertEqual(reply.json()["outputs"][0]["data"], words)
        self.assertTrue(self.server.ask(path, b"raw", {"Inference-Header-Content-Length": "0"}).body.endswith(b"\3\0\0\0raw"))
        for text, shape, data in (("a string", [1], [1]), ("a string", [1], [None]), ("data has 2", [1], ["a", "b"]),
                                  ("has fewer", [10**5], []), ("above the limit", [10**7], []),
                                  ("several requests", [2**17 + 1], [""] * 2**17 + [None]),
                                  ("several requests", [2**17 + 1], bytes(4 * (2**17 + 1))),
                                  ("within element 1", [2], bytes(4)), ("within element 0", [1], b"\xff" * 8),
                                  ("after its last", [1], bytes(5))):
            if isinstance(data, bytes):
                head = json.dumps({"inputs": [tensor("x", "BYTES", shape, parameters={"binary_data_size": len(data)})]}).encode()
                reply = self.server.ask(path, head + data, {"Inference-Header-Content-Length": str(len(head))})
            else:
                reply = self.server.ask(path, {"inputs": [tensor("x", "BYTES", shape, data=data)]})
            self.assertEqual(reply.status, 400)
            self.assertIn(text, reply.json()["error"])

    def test_images(self):
        photo, path = PHOTO.read_bytes(), "/v2/models/net/infer"
        posted = self.server.ask(path, photo, {"Content-Type": "image/jpeg"}).json()
        scores, classes = (output["data"] for output in posted["outputs"])
        self.assertGreater(scores[0], scores[1])
        self.assertIn(f'"label": "{"abcde"[classes[0]]}"', json.dumps(posted["result"]))
        form = b'--b\r\nContent-Disposition: form-data; name="image"; filename="a.jpg"\r\n\r\n' + photo + b"\r\n--b--\r\n"
        encoded = {"inputs": [tensor("x", "BYTES", [1], data=[base64.encodebytes(photo).decode()])]}
        for body, headers in ((photo, {}), (form, {"Content-Type": "multipart/form-data; boundary=b"}), (encoded, {})):
            self.assertEqual(self.server.ask(path, body, headers).json(), posted)
        result = self.client.infer("net", inputs_of({"x": np.array([photo], object)}))
        self.assertEqual(result.as_numpy(posted["outputs"][1]["name"]).ravel().tolist(), classes)
        for model, body in (("net", photo[:100]), ("net", b"text"), ("pair", photo)):
            self.assertEqual(self.server.ask(f"/v2/models/{model}/infer", body, {"Content-Type": "image/jpeg"}).status, 400)
        for headers in ({}, {"Content-Type": "image/webp"}):
            reply = self.server.ask(path, b"RIFF\0\0\0\0WEBPVP8 ", headers)
            self.assertEqual(reply.status, 400)
            self.assertIn("it is a WebP image: save it as JPEG or PNG", reply.json()["error"])

    def test_bad_requests(self):
        def one(*arguments, **members):
            return {"inputs": [tensor(*arguments, **members)]}

        def binary(size, data):
            head = json.dumps(one(parameters={"binary_data_size": size})).encode()
            return head + data, {"Inference-Header-Content-Length": str(len(head))}

        cases = [
            (400, "expected an object", b""), (400, "expected", b'{"inputs": [{'), (400, "nothing more", b'{"inputs": []} x'),
            (400, "no 'inputs'", {}), (400, "'x' is missing", {"inputs": []}), (400, "nesting", b'{"a":' + b"[" * 9999),
            (400, "appears twice", b'{"inputs": [], "inputs": []}'), (400, "given twice", {"inputs": [tensor(), tensor()]}),
            (400, "its inputs are: x", one("z")), (400, "must be FP32", one("x", "INT32")),
            (400, "unknown datatype", one("x", "F")),
            (400, "shape [-1,2]", one(shape=[2])), (400, "dimension of -1", one(shape=[-1, 2])),
            (400, "has fewer", one(shape=[10**9, 2])), (400, "input 'x'", one(shape=[2**62, 2**62])),
            (400, "data has 3", one(data=[1, 2, 3])), (400, "ragged", one(shape=[2, 2], data=[[1, 2, 3], [4]])),
            (400, "nested as", one(shape=[3, 2], data=[[1, 2, 3], [4, 5, 6]])), (400, "type FP32", one(data=[1, "2"])),
            (400, "type INT8", one("x", "INT8", data=[1, None])), (400, "type FP32", one(data=[1, 1e39])),
            (400, "type UINT8", one("x", "UINT8", data=[1, 256])), (400, "type INT8", one("x", "INT8", data=[1, 1.5])),
            (400, "no output 'q'", {**one(), "outputs": [{"name": "q"}]}),
            (400, "'classification'", {**one(), "outputs": [{"name": "y", "parameters": {"classification": 1}}]}),
            (400, "needs 8 bytes", *binary(4, bytes(4))), (400, "bytes are left", *binary(8, bytes(7))),
            (400, "bytes are left", *binary(-1, bytes(8))), (400, "no input", *binary(8, bytes(9))),
            (400, "the body has", one(), {"Inference-Header-Content-Length": "9999"}),
            (400, "gzip", gzip.compress(b"{}")[:-5], {"Content-Encoding": "gzip"}),
            (415, "br", one(), {"Content-Encoding": "br"}),
            (413, "decompression", gzip.compress(bytes(2_000_000)), {"Content-Encoding": "gzip"}),
            (413, "at most", bytes(1_000_001)),
            (403, "cross-origin", one(), {"Origin": "http://other.example"}), (405, "POST", None)]
        for status, text, *request in cases:
            with self.subTest(text):
                reply = self.server.ask("/v2/models/pair/infer", *request)
                self.assertEqual(reply.status, status, reply.body)
                self.assertIn(text, reply.json()["error"])
        for path in ("/v2/models/absent/infer", "/v2/models/pair/versions/7/infer", "/v1"):
            self.assertEqual(self.server.ask(path, one()).status, 404)
        with self.assertRaises(InferenceServerException) as refusal:
            self.client.infer("text", inputs_of({"ids": np.int64([[99]]), "mask": floats(1, 1)}))
        self.assertEqual(refusal.exception.status(), "400")

    def test_overload_and_drain(self):
        def loop(count, **parameters):
            return "/v2/models/loop/infer", {"inputs": [tensor("n", "INT64", [], data=[count])], "parameters": parameters}

        server = self.started(Server(self.folder, "--models", "slow", "--workers", "1", "--queue", "1", "--timeout", "80s"))
        # All requests are in the sockets before the server reads one.
        server.signal(signal.SIGSTOP)
        connections = [server.send(*loop(2**62, timeout=700_000)) for _ in range(16)]
        server.signal(signal.SIGCONT)
        replies = [receive(connection) for connection in connections]
        self.assertEqual({reply.status for reply in replies} - {503}, {429, 504})
        refused = [reply for reply in replies if reply.status == 429]
        self.assertEqual({reply.headers["Retry-After"] for reply in refused}, {"1"})
        self.assertEqual(server.ask(*loop(3)).json()["outputs"][0]["data"], [-1])
        dropped = sum(reply.status != 504 for reply in replies)
        for series, expected in (('requests_total{model="loop",outcome="dropped"}', dropped), ("requests_queued", 0),
                                 ("deadlines_missed_total", 16 - len(refused)), ("request_duration_seconds_count", 1)):
            self.assertEqual(server.metric(f"tideline_{series}"), expected, series)
        running = server.send(*loop(200_000))
        wait_for("the request does not start",
                 lambda: server.metric("tideline_requests_in_flight") or server.metric("tideline_requests_total") > 17)
        server.signal(signal.SIGTERM)
        self.assertEqual(receive(running).json()["outputs"][0]["data"], [1])
        self.assertEqual(server.process.wait(TIMEOUT_S), 0)

    def test_a_request_that_cannot_finish_gives_way(self):
        server = self.started(Server(self.folder, "--models", "slow", "--workers", "1", "--timeout", "80s"))

        def send(count, timeout):
            return server.send("/v2/models/loop/infer",
                               {"inputs": [tensor("n", "INT64", [], data=[count])], "parameters": {"timeout": timeout}})

        # On a busy machine the first may end before the others are queued.
        def is_shed():
            first = send(2**62, 500_000)
            wait_for("the request does not start", lambda: server.metric("tideline_requests_in_flight")
                     or select.select([first.sock], [], [], 0)[0])
            replies = [receive(each) for each in [first, *(send(2**62, 600_000) for _ in range(3))]]
            return any(reply.status == 503 and reply.headers["Retry-After"] and b"would not finish" in reply.body
                       for reply in replies)

        wait_for("no request is refused", is_shed)
        self.assertEqual(receive(send(3, 0)).status, 200)

    def test_a_full_queue_refuses_before_the_body_arrives(self):
        server = self.started(Server(self.folder, "--models", "slow", "--workers", "1", "--queue", "0", "--timeout", "80s"))
        running = server.send("/v2/models/loop/infer", {"inputs": [tensor("n", "INT64", [], data=[2**62])]})
        self.addCleanup(running.close)
        wait_for("the request does not start", lambda: server.metric("tideline_requests_in_flight"))
        self.assertEqual(server.ask("/v2/models/loop/infer", b"", {"Content-Length": "20000000"}).status, 429)
        self.assertEqual(server.metric('tideline_requests_total{model="loop",outcome="dropped"}'), 1)

    def test_api_key_and_https(self):
        key = "k" * 32
        (self.folder / "keys").touch(0o600)
        (self.folder / "keys").write_text(key)
        subprocess.run("openssl req -x509 -newkey ed25519 -nodes -keyout key.pem -out cert.pem -subj /CN=test "
                       "-addext subjectAltName=IP:127.0.0.1".split(), cwd=self.folder, check=True, capture_output=True)
        options = "--models slow --api-key-file keys --https-certificate cert.pem --https-key key.pem".split()
        server = self.started(Server(self.folder, *options, tls=ssl.create_default_context(cafile=self.folder / "cert.pem")))
        self.assertEqual(server.ask("/v2/health/ready").status, 200)
        for path in ("/v2/models/loop", "/metrics"):
            self.assertEqual((server.ask(path).status, list(server.ask(path).json())), (401, ["error"]))
            self.assertEqual(server.ask(path, headers={"X-API-Key": key}).status, 200)

    def test_refused_starts(self):
        (self.folder / "bad").mkdir()
        self.assertIn("has no model", self.tideline("serve", "--models", "bad", exit_code=None).stderr)
        shutil.copy(self.models / "broken.onnx", self.folder / "bad")
        for text, *options in (("model 'broken'",), ("needs --cluster", "--keep-on-source", "1")):
            done = self.tideline("serve", "--models", "bad", "--listen", "127.0.0.1:0", *options, exit_code=None)
            self.assertEqual(done.returncode, 3, done.stderr)
            self.assertIn(text, done.stderr)


class Split(ServeTest):
    def setUp(self):
        super().setUp()
        self.enterContext(frozen_costs())

    def start_node(self, name, address, *options):
        return self.new_node(name, "--trust", f"{name}.trust", *options, listen=address).start()

    def test_strings_enter_and_leave_a_split(self):
        save_pipeline(self.folder / "tables/pipeline.onnx")
        nodes = [{"name": name, "tier": tier, "address": self.new_node(name).start().address}
                 for name, tier in (("near", "edge"), ("far", "cloud"))]
        links = [{"from": "near", "to": "far", "bandwidth": "1Gbit/s", "rtt": "1ms"}]
        (self.folder / "pair.yaml").write_text(json.dumps({"nodes": nodes, "links": links}))
        self.models = self.folder / "tables"
        server = self.started(Server(self.folder, *"--models tables --cluster pair.yaml --profile-time 0.1s".split()))
        for binary in (True, False):
            self.check(self.client_of(server), "pipeline", pipeline_inputs(9), binary)
        arrays = pipeline_inputs(5)
        np.save(self.folder / "kind.npy", arrays["kind"].astype(str))
        np.save(self.folder / "x.npy", arrays["x"])
        labels = onnxruntime.InferenceSession(self.models / "pipeline.onnx").run(None, arrays)[0].tolist()
        for cut in ("0", "2"):
            done = self.tideline(*f"run tables/pipeline.onnx --cluster pair.yaml --input kind=kind.npy --input x=x.npy -n 1 "
                                 f"--cuts {cut} --codec raw+zstd --verify --save-output out{cut} --events -".split(),
                                 exit_code=None)
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertEqual(np.load(next((self.folder / f"out{cut}").rglob("output0.npy"))).tolist(), labels)
            self.assertEqual(json.loads(done.stdout)["answer"]["outputs"][0]["values"], labels)

    def test_a_split_over_tls_outlasts_a_killed_node(self):
        self.tideline("trust", "init", "ca")
        for name, role in (("camera", "node"), ("cloud", "node"), ("caller", "caller")):
            self.tideline("trust", "issue", "ca", name, "--role", role, "--out", f"{name}.trust")
        # An address of its own, so that no other test takes the port of the node that is restarted.
        host = own_loopback_address()
        camera, cloud = self.start_node("camera", f"{host}:0", "--slowdown", "50"), self.start_node("cloud", f"{host}:0")
        # For the sample, the camera is so slow that no load on this machine changes which plan is best.
        image = floats(1, 3, 64, 96)
        np.save(self.models / "net.sample.npy", image)
        site = {"nodes": [{"name": "camera", "tier": "device", "address": camera.address, "slowdown": 50},
                          {"name": "cloud", "tier": "cloud", "address": cloud.address}],
                "links": [{"from": "camera", "to": "cloud", "bandwidth": "10Gbit/s", "rtt": "0.1ms"}]}
        (self.folder / "site.yaml").write_text(json.dumps(site))
        # The folder is read once the options are accepted.
        without_unit = self.tideline(*"serve --models missing --cluster site.yaml --profile-time 0.1".split(), exit_code=None)
        self.assertIn("cannot read the folder", without_unit.stderr)
        server = self.started(Server(self.folder, *"--models models --cluster site.yaml --trust caller.trust --keep-on-source 1 "
                                     "--profile-time 0.1s --switch-interval 200ms --timeout 80s".split()))
        self.assertEqual([line for line in server.lines if "profiled instead" in line or "only images" in line], [])
        client = self.client_of(server)
        self.check_open_shapes(client)
        self.assertIn("result", server.ask("/v2/models/net/infer", PHOTO.read_bytes()).json())
        self.assertEqual(server.ask("/v2/models/net/infer", PHOTO.read_bytes()[:100]).status, 400)
        with self.assertRaises(InferenceServerException) as refusal:
            client.infer("net", inputs_of({"x": floats(1, 3, 3, 3)}))
        self.assertEqual(refusal.exception.status(), "400")

        def crosses_the_link():
            series = 'tideline_link_bytes_total{link="camera -> cloud"}'
            before = server.metric(series)
            self.check(client, "net", {"x": image})
            return server.metric(series) > before

        def keep_asking():
            with triton.InferenceServerClient(server.address, network_timeout=TIMEOUT_S) as own:
                for _ in range(20):
                    self.check(own, "net", {"x": small})

        wait_for(lambda: "\n".join(server.lines), crosses_the_link)
        small = floats(1, 3, 12, 12)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            done = server.metric("tideline_requests_total")
            clients = [pool.submit(keep_asking) for _ in range(3)]
            wait_for("no request ends", lambda: server.metric("tideline_requests_total") > done)
            cloud.stop(signal.SIGKILL)
            for future in clients:
                future.result()
        self.assertFalse(crosses_the_link())
        self.check_open_shapes(client)
        self.assertGreaterEqual(server.metric('tideline_plan_switches_total{model="net"}'), 1)
        self.assertEqual(server.metric('tideline_requests_total{model="net",outcome="failed"}'), 0)
        camera.stop(signal.SIGKILL)
        wait_for("it stays ready without nodes", lambda: not client.is_model_ready("net"))
        self.assertTrue([line for line in server.lines if "model 'net.onnx': failing over to" in line], server.lines)
        missed = server.metric("tideline_deadlines_missed_total")
        with self.assertRaises(InferenceServerException):
            client.infer("net", inputs_of({"x": small}), timeout=200_000)
        self.assertEqual(server.metric("tideline_deadlines_missed_total"), missed + 1)
        self.start_node("camera", camera.address)
        self.check(client, "net", {"x": small})
        self.assertTrue(client.is_model_ready("net"))


if __name__ == "__main__":
    unittest.main()
