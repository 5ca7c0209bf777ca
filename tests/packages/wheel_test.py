"""The installed wheel behaves like onnxruntime, which is the judge. Run by `run`, in an environment outside the checkout."""
import concurrent.futures
import contextlib
import doctest
import importlib.metadata
import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import threading
import unittest
import warnings
from unittest import mock

import numpy as np
import onnx
import onnx.parser
import onnxruntime
import tideline
from harness import ROOT, frozen_costs, network, run, wait_for
from support import DETECTOR, DETECTOR_CONFIG, PHOTO, PackageTest, write_cluster

COMMAND = pathlib.Path(sys.executable).with_name("tideline")
TWO_OUTPUTS = """(float[batch, 4] x, int64[batch] k) => (float[batch, 4] y, int64[batch] j) {
    a = Relu(x)  b = Mul(a, a)  c = Neg(b)  y = Add(c, x)  j = Add(k, k) }"""
# Fails in the engine, not in the checks of the input, when the index is out of range.
LOOKUP = "(int64[1] i) => (float[1] y) <float[3] table = {10, 11, 12}> { y = Gather(table, i) }"
# Runs `n` steps.
LOOP = """(int64 n, float[1] x) => (float[1] y) <bool yes = {1}> {
    y = Loop(n, yes, x)
        <body = step (int64 i, bool go, float[1] a) => (bool on, float[1] b) { on = Identity(go) b = Neg(a) }> }"""


def feed(rows, seed=0):
    return {"x": np.random.default_rng(seed).normal(size=(rows, 4)).astype(np.float32), "k": np.arange(rows) + seed}


class WheelCase(PackageTest):
    def model(self, graph, name="model"):
        model = onnx.parser.parse_model(f'<ir_version: 8, opset_import: ["": 17], producer_name: "test"> {name} {graph}')
        model.model_version = 3
        onnx.helper.set_model_props(model, {"names": "{0: 'person'}"})
        onnx.save(model, self.folder / f"{name}.onnx")
        return self.folder / f"{name}.onnx"

    def cluster(self, *names, trust=False):
        self.nodes = {name: self.start_node([COMMAND], name, *(["--trust", name] if trust else [])) for name in names}
        return write_cluster(self.folder / "site.yaml", **{name: node.address for name, node in self.nodes.items()})

    def assert_same(self, found, expected):
        self.assertEqual(len(found), len(expected))
        for array, wanted in zip(found, expected):
            np.testing.assert_array_equal(array, wanted, strict=True)

    def script(self, text, *arguments):
        return run(sys.executable, "-c", text, *arguments, cwd=self.folder).stdout


class Installation(WheelCase):
    def test_the_wheel_is_self_contained(self):
        package = pathlib.Path(tideline.__file__).parent
        self.assertFalse(package.is_relative_to(ROOT))
        for binary in (package / "bin/tideline", tideline._native.__file__):
            self.assertRegex(run("ldd", binary).stdout, rf"libonnxruntime.so.1 => {package}/")
        version = (ROOT / "VERSION").read_text().strip()
        self.assertEqual((importlib.metadata.version("tideline"), tideline.__version__.partition("+")[0]), (version, version))
        self.assertEqual(run(COMMAND, "--version").stdout, f"tideline {tideline.__version__}\n")
        for name in ("onnxruntime/LICENSE", "nanobind/LICENSE"):
            self.assertTrue((package / "share/doc/tideline/third-party" / name).exists(), name)

    def test_the_manual_has_the_pages_that_the_readme_links_to(self):
        manual = pathlib.Path(tideline.__file__).parent / "share/doc/tideline"
        pages = re.findall(r"\]\(([A-Z]+(?:\.md)?)[)#]", (manual / "README.md").read_text())
        self.assertIn("SECURITY.md", pages)
        self.assertEqual([page for page in pages if not (manual / page).exists()], [])

    def test_the_programs_do_not_name_the_checkout(self):
        program = (pathlib.Path(tideline.__file__).parent / "bin/tideline").read_bytes()
        self.assertEqual(program.count(f"{ROOT}/src/".encode()), 0)

    def test_both_import_orders(self):
        for order in ("tideline, onnx, onnxruntime", "onnxruntime, onnx, tideline"):
            said = self.script(f"import sys, {order}\nfor one in {order.replace(' onnx,', '')}:\n"
                               "    print(one.InferenceSession(sys.argv[1]).run(None, {'i': [1]}))", self.model(LOOKUP))
            self.assertEqual(said, "[array([11.], dtype=float32)]\n" * 2)

    def test_types_reach_a_type_checker(self):
        # The manual's example scripts are no modules of the package, and import libraries that it does not depend on.
        run(sys.executable, "-m", "mypy", "--strict", "--exclude", "/share/doc/", "-p", "tideline", cwd=self.folder)
        (self.folder / "user.py").write_text("import tideline\ntideline.InferenceSession('m.onnx', cuts=3.5)\n")
        done = subprocess.run([sys.executable, "-m", "mypy", "user.py"], cwd=self.folder, capture_output=True, text=True)
        self.assertIn('Argument "cuts"', done.stdout)

    def test_each_error_code_has_an_exception(self):
        exported = [getattr(tideline, name) for name in tideline.__all__ if name.endswith("Error") and name != "Error"]
        self.assertCountEqual([kind.code for kind in exported], tideline._native.ERROR_CODES)


class LikeOnnxRuntime(WheelCase):
    def test_results_and_descriptions(self):
        path = self.model(TWO_OUTPUTS)
        judge = onnxruntime.InferenceSession(path)
        cluster = self.cluster("gateway", "server")
        for session in (tideline.InferenceSession(path), tideline.InferenceSession(path.read_bytes()),
                        tideline.InferenceSession(path, cluster=cluster, profile_time=0.1)):
            for ours, theirs in ((session.get_inputs(), judge.get_inputs()), (session.get_outputs(), judge.get_outputs())):
                self.assertEqual([(a.name, a.type, a.shape) for a in ours], [(a.name, a.type, a.shape) for a in theirs])
            for key, value in vars(session.get_modelmeta()).items():
                self.assertEqual(value, getattr(judge.get_modelmeta(), key), key)
            wide = feed(6)
            feeds = [feed(1), feed(7), feed(0), {"k": [1, 2], "x": [[1, 2, 3, 4], [5, 6, 7, 8.5]]},
                     {"x": wide["x"][::-2], "k": wide["k"][::2]}, {"x": np.asfortranarray(wide["x"]), "k": wide["k"]},
                     {"x": np.broadcast_to(np.float32(2), (6, 4)), "k": wide["k"]}]
            for one, names in itertools.product(feeds, (None, [], ["j"], ["j", "y"])):
                self.assert_same(session.run(names, one), judge.run(names, one))
            self.assert_same(session.run(None, {**wide, "x": wide["x"].astype(">f4")}), judge.run(None, wide))

    def test_types_scalars_and_outputs_that_outlive_the_session(self):
        for kind, dtype in (("float16", "f2"), ("double", "f8"), ("bool", "?"), ("int8", "i1"), ("uint8", "u1"), ("int32", "i4")):
            with tideline.InferenceSession(self.model(f"({kind} x) => ({kind} y) {{ y = Identity(x) }}")) as session:
                self.assertEqual(session.get_inputs(), [tideline.NodeArg("x", f"tensor({kind})", [])])
                found = session.run(None, {"x": np.array(1, dtype)})
            self.assert_same(found, [np.array(1, dtype)])
            self.assertTrue(found[0].flags.writeable)
        with self.assertRaisesRegex(tideline.InvalidArgumentError, "closed"):
            session.run(None, {"x": np.array(1, dtype)})

    def test_descriptions_are_of_the_loaded_model(self):
        path = self.model(TWO_OUTPUTS)
        replaced, deleted = tideline.InferenceSession(path), tideline.InferenceSession(path)
        other = onnx.load(self.model(LOOKUP, "other"))
        onnx.helper.set_model_props(other, {"names": "new"})
        for session, change in ((replaced, lambda: onnx.save(other, path)), (deleted, path.unlink)):
            change()
            self.assertEqual(session.get_modelmeta().custom_metadata_map, {"names": "{0: 'person'}"})
            self.assertEqual([one.shape for one in session.get_inputs()], [["batch", 4], ["batch"]])

    def test_an_undeclared_rank_is_given_with_shapes(self):
        path, x = self.model("(float[] x) => (float[] y) { y = Neg(x) }"), feed(2)["x"]
        session = tideline.InferenceSession(path)
        self.assert_same(session.run(None, {"x": x[0]}), [-x[0]])
        with self.assertRaisesRegex(tideline.InvalidArgumentError, r"no rank.*shapes=\{'x': \[None, None\]\}"):
            session.run(None, {"x": x})
        for options in ({}, {"cluster": self.cluster("gateway"), "profile_time": 0.1}):
            session = tideline.InferenceSession(path, shapes={"x": [None, None]}, **options)
            for one in (x, x.T):
                self.assert_same(session.run(None, {"x": one}), [-one])

    def test_documented_differences(self):
        session = tideline.InferenceSession(self.model("(float[n, 3] x) => (float[] y) { y = Neg(x) }"))
        self.assertEqual(session.get_outputs()[0].shape, [])
        with self.assertRaisesRegex(tideline.InvalidArgumentError, r"shape \[\], got \[1\]"):
            tideline.InferenceSession(self.model("(float x) => (float y) { y = Neg(x) }")).run(None, {"x": [1]})

    def test_boxes_are_in_the_pixels_of_the_model(self):
        path = self.model("""(float[1, 3, 32, 32] x) => (float[1, 1, 6] y) <float[1, 1, 6] box = {0.25, 0.25, 0.5, 1, 0.75, 2}> {
            mean = ReduceMean<keepdims = 0>(x)  zero = Sub(mean, mean)  y = Add(box, zero) }""")
        (self.folder / "boxes.yaml").write_text(json.dumps({
            "version": 1, "input": {"size": [32, 32], "resize": "stretch"},
            "output": {"steps": [{"boxes": {"format": "detections", "score": 0.5, "relative": True}}]}}))
        session = tideline.InferenceSession(path, config=self.folder / "boxes.yaml")
        self.assertEqual([one.name for one in session.get_outputs()], ["candidates"])
        self.assertEqual(session.run(None, {"x": PHOTO.read_bytes()})[0].tolist(), [[8, 8, 16, 32, 0.75, 2]])
        # predict() and events have the pixels of the image.
        events = self.folder / "events.csv"
        with self.assertLogs("tideline", "INFO") as log, tideline.InferenceSession(
                path, config=self.folder / "boxes.yaml", events=events, then=path, then_config=self.folder / "boxes.yaml") as session:
            (box,) = session.predict(PHOTO.read_bytes()).boxes
        self.assertEqual([record.levelname for record in log.records], ["WARNING", "INFO"])
        size = json.loads(events.read_text())["answer"]["picture"]
        np.testing.assert_allclose([box.x1, box.y2, box.score, box.number], [size["width"] / 4, size["height"], 0.75, 2])
        self.assertAlmostEqual(box.then.boxes[0].x2, (box.x1 + box.x2) / 2, delta=1)
        with self.assertRaisesRegex(TypeError, "'than'"):
            tideline.InferenceSession(path, than=path)

    def test_a_result_names_the_stage_of_a_budget(self):
        random = np.random.default_rng(1)
        weights = ", ".join(map(str, (random.normal(size=(64, 1)) / 8 + random.normal(size=(64, 10)) / 40).ravel().round(5)))
        path = self.model(f"(float[1, 64] x) => (float[1, 10] logits) <float[64, 10] w = {{{weights}}}> "
                          "{ g = Relu(x)  logits = MatMul(g, w) }")
        (self.folder / "top.yaml").write_text(json.dumps({"version": 1, "output": {"steps": ["softmax", {"topk": {"k": 2}}]}}))
        settings = {"XDG_CACHE_HOME": str(self.folder), "TIDELINE_BUDGET_SETTINGS": "frozen_quick_time=0.3"}
        with (frozen_costs(), mock.patch.dict(os.environ, settings), warnings.catch_warnings(action="ignore"),
              tideline.InferenceSession(path, config=self.folder / "top.yaml", max_loss="3%") as session):
            def stages():
                return {session.predict({"x": np.float32(random.normal(size=(1, 64)))}).variant for _ in range(20)}
            self.assertEqual(stages(), {None})
            wait_for("a result of the first stage", lambda: "int8" in stages())

    def test_a_trained_model_in_a_split(self):
        cluster = self.cluster("gateway", "server")
        judge = onnxruntime.InferenceSession(DETECTOR)
        session = tideline.InferenceSession(DETECTOR, cluster=cluster, cuts=[5], profile_time=0.1)
        self.assertEqual([stage.node for stage in session.placement], ["gateway", "server"])
        for shape in ((1, 3, 64, 96), (2, 3, 32, 32)):
            x = {"x": np.random.default_rng(1).normal(size=shape).astype(np.float32)}
            np.testing.assert_allclose(session.run(None, x)[0], judge.run(None, x)[0], atol=1e-5)
        configured = tideline.InferenceSession(DETECTOR, config=DETECTOR_CONFIG)
        boxes = configured.run(None, {configured.get_inputs()[0].name: PHOTO.read_bytes()})[0]
        self.assertGreaterEqual(np.count_nonzero(boxes), 20)

    def test_wrong_requests(self):
        session, good = tideline.InferenceSession(self.model(TWO_OUTPUTS)), feed(2)
        for names, wrong, message in (
                (None, {**good, "x": good["x"].astype(np.float64)}, "'x': expected float32, got float64"),
                (None, {**good, "x": np.array([["a"] * 4] * 2, object)}, "got object"),
                (None, {**good, "x": good["x"][0]}, r"shape \[\?, 4\], got \[4\]"),
                (None, {**good, "x": good["x"][:, :3]}, r"got \[2, 3\]"),
                (None, {**good, "x": [[1], [2, 3]]}, "the list"), (None, {**good, "x": None}, "got NoneType"),
                (None, {"x": good["x"]}, r"missing inputs \['k'\]"), (None, {**good, "z": 1}, r"unknown inputs \['z'\]"),
                (None, [good["x"]], "a dict"), (["z"], good, "unknown outputs"), ("y", good, "a list of names")):
            with self.assertRaisesRegex(tideline.InvalidArgumentError, message):
                session.run(names, wrong)
        with self.assertRaises(tideline.UnsupportedError):
            session.run(None, good, onnxruntime.RunOptions())
        self.assertEqual(len(session.run(None, good)), 2)

    def test_errors_have_fields(self):
        path = self.model(LOOKUP)
        with self.assertRaises(tideline.NotFoundError) as raised:
            tideline.InferenceSession("absent.onnx")
        self.assertEqual((raised.exception.reason, raised.exception.node, raised.exception.place), (None, None, None))

        cluster = self.folder / "site.yaml"
        cluster.write_text("version: 2\nnodes:\n  - {name: edge, tier: fog, address: '127.0.0.1:1'}\n")
        with self.assertRaises(tideline.InvalidArgumentError) as raised:
            tideline.InferenceSession(path, cluster=cluster)
        place = raised.exception.place
        self.assertEqual((pathlib.Path(place.file).name, place.line, place.key), ("site.yaml", 3, "nodes[0].tier"))

        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            write_cluster(cluster, edge=f"127.0.0.1:{closed.getsockname()[1]}")
            with self.assertRaises(tideline.DisconnectedError) as raised:
                tideline.InferenceSession(path, cluster=cluster, profile_time=0.1)
        self.assertEqual(raised.exception.node, "edge")
        self.assertIn(raised.exception.fix, str(raised.exception))

    def test_settings_work_or_are_refused(self):
        path, cpu = self.model(LOOKUP), "CPUExecutionProvider"

        def threads_of(count):
            before = len(os.listdir("/proc/self/task"))
            with tideline.InferenceSession(path, tideline.SessionOptions(intra_op_num_threads=count), [cpu]):
                return len(os.listdir("/proc/self/task")) - before

        self.assertGreater(threads_of(16), threads_of(1) + 8)
        with self.assertRaises(AttributeError):
            tideline.SessionOptions().enable_profiling = True
        for options in ({"providers": ["CUDAExecutionProvider", cpu]}, {"providers": [(cpu, {"use_arena": 0})]},
                        {"providers": [cpu], "provider_options": [{"use_arena": 0}]}, {"providers": [cpu], "cluster": "a.yaml"},
                        {"sess_options": onnxruntime.SessionOptions()},
                        {"sess_options": tideline.SessionOptions(2), "cluster": "a.yaml"}):
            with self.subTest(options), self.assertRaises(tideline.UnsupportedError):
                tideline.InferenceSession(path, **options)
        for options in ({"cuts": [1]}, {"cuts": [-1]}, {"trust": "a"}, {"adapt": True}, {"profile_time": 1}, {"cluster": ""},
                        {"timeout": 0}, {"timeout": float("nan")}):
            with self.subTest(options), self.assertRaises(tideline.InvalidArgumentError):
                tideline.InferenceSession(path, **options)
        with self.assertRaisesRegex(tideline.NotFoundError, "absent.onnx"):
            tideline.InferenceSession("absent.onnx")
        with self.assertRaises((tideline.CorruptError, tideline.InvalidArgumentError)):
            tideline.InferenceSession(b"\xff\xfe no model")


class Streams(WheelCase):
    def test_results_keep_their_order(self):
        path = self.model(TWO_OUTPUTS)
        judge = onnxruntime.InferenceSession(path)
        for options in ({}, {"cluster": self.cluster("gateway", "server"), "profile_time": 0.1}):
            session = tideline.InferenceSession(path, **options)
            for count, in_flight in ((0, 4), (1, 4), (5, 1), (200, 8)):
                feeds = [feed(1 + number % 3, number) for number in range(count)]
                found = list(session.stream(["y"], iter(feeds), in_flight=in_flight))
                self.assert_same([y for y, in found], [judge.run(["y"], one)[0] for one in feeds])

    def test_an_error_follows_the_earlier_results(self):
        session = tideline.InferenceSession(self.model(LOOKUP))

        def broken():
            yield from ({"i": [0]}, {"i": [1]})
            raise OSError("the camera is gone")

        for feeds, error in ((broken(), OSError), ([{"i": [0]}, {"i": [1]}, {"z": [1]}], tideline.InvalidArgumentError),
                             ([{"i": [0]}, {"i": [1]}, {"i": [9]}, {"i": [2]}], tideline.InvalidArgumentError)):
            found = []
            with self.assertRaises(error):
                found.extend(y[0] for y, in session.stream(None, feeds))
            self.assertEqual(found, [10, 11])

    def test_an_endless_source_is_read_only_as_far_as_needed(self):
        session, numbers = tideline.InferenceSession(self.model(LOOKUP)), itertools.count()
        results = session.stream(None, ({"i": [number % 3]} for number in numbers), in_flight=4)
        self.assertEqual(len(list(itertools.islice(results, 10))), 10)
        results.close()
        self.assertLessEqual(next(numbers), 14)


class Waiting(WheelCase):
    def test_other_threads_run_while_a_request_waits(self):
        session = tideline.InferenceSession(self.model(LOOKUP), cluster=self.cluster("gateway"), profile_time=0.1, timeout=90)
        node = self.nodes["gateway"]
        node.signal(signal.SIGSTOP)
        # Only this thread lets the request finish.
        threading.Timer(0.2, node.signal, [signal.SIGCONT]).start()
        self.assertEqual(session.run(None, {"i": [2]})[0], 12)
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            found = pool.map(lambda number: session.run(None, {"i": [number % 3]})[0][0], range(90))
        self.assertEqual(list(found), [10, 11, 12] * 30)

    def test_ctrl_c_cancels_a_request_and_the_session_goes_on(self):
        path = self.model(LOOP)
        endless, short = ({"n": np.array(steps), "x": [1]} for steps in (2**60, 3))
        for options in ({}, {"cluster": self.cluster("gateway"), "profile_time": 0.1}):
            session = tideline.InferenceSession(path, timeout=600, **options)
            for call in (session.run, lambda names, one, session=session: list(session.stream(names, [one]))):
                with self.assertRaises(KeyboardInterrupt):
                    threading.Timer(0.3, os.kill, [os.getpid(), signal.SIGINT]).start()
                    call(None, endless)
                self.assertEqual(session.run(None, short)[0], -1)
            with self.assertRaises(tideline.DeadlineExceededError):
                session.run(None, endless, timeout=0.2)

    def test_exit_with_requests_in_flight_and_fork(self):
        said = self.script("""if True:
            import os, sys, threading, tideline
            session = tideline.InferenceSession(sys.argv[1])
            if os.fork() == 0:
                try:
                    session.run(None, {"i": [0]})
                except tideline.UnsupportedError as error:
                    sys.exit(print(error))
            os.wait()
            stream = session.stream(None, iter(lambda: {"i": [0]}, None))
            next(stream)
            started = threading.Event()
            def work():
                while session.run(None, {"i": [0]}):
                    started.set()
            threading.Thread(target=work, daemon=True).start()
            started.wait()
            """, self.model(LOOKUP))
        self.assertIn("after fork()", said)


class Clusters(WheelCase):
    def test_a_lost_node(self):
        path, cluster = self.model(TWO_OUTPUTS), self.cluster("gateway", "server")
        run(COMMAND, "profile", path, "--shape", "x=1,4", "--shape", "k=1", "--time", "100ms", "--out", self.folder / "p.json")
        options = {"cluster": cluster, "cuts": [1], "profiles": self.folder / "p.json"}
        fixed, adaptive = tideline.InferenceSession(path, **options), tideline.InferenceSession(path, adapt=True, **options)
        expected = fixed.run(None, feed(2))
        self.nodes["server"].close()
        with self.assertRaises(tideline.DisconnectedError):
            fixed.run(None, feed(2))
        self.assert_same(adaptive.run(None, feed(2)), expected)
        self.assertIn("server", wait_for("no switch is reported", lambda: adaptive.switches)[0].old)

    def test_trust(self):
        for authority in ("ca", "other"):
            run(COMMAND, "trust", "init", authority, cwd=self.folder)
        for authority, name, role in (("ca", "gateway", "node"), ("ca", "caller", "caller"), ("ca", "observer", "observer"),
                                      ("other", "stranger", "caller")):
            run(COMMAND, "trust", "issue", authority, name, "--role", role, "--out", name, cwd=self.folder)
        path, cluster = self.model(LOOKUP), self.cluster("gateway", trust=True)

        def request(trust):
            return tideline.InferenceSession(path, cluster=cluster, trust=trust, profile_time=0.1).run(None, {"i": [1]})[0]

        self.assertEqual(request(self.folder / "caller"), 11)
        for trust, error in ((None, tideline.UnauthenticatedError), (self.folder / "stranger", tideline.UnauthenticatedError),
                             (self.folder / "observer", tideline.PermissionDeniedError)):
            with self.subTest(trust), self.assertRaises(error):
                request(trust)

    def test_a_node_on_another_machine(self):
        addresses, switch = {"gateway": "192.0.2.10", "server": "192.0.2.20"}, network.Internet()
        hosts = {name: network.Host() for name in addresses}
        homes = {name: {**os.environ, "XDG_STATE_HOME": str(self.folder / f"{name}.state")} for name in addresses}
        for name, host in hosts.items():
            switch.attach(host, addresses[name])
        self.model("(float[1, 4] x) => (float[1, 4] y) { a = Relu(x)  b = Mul(a, a)  y = Neg(b) }")
        write_cluster(self.folder / "site.yaml", gateway="192.0.2.10:7411", server="192.0.2.20:7411")

        def start_nodes(*options):
            for name, host in hosts.items():
                with host.entered():
                    yield self.new_node(name, *options, listen=f"{addresses[name]}:7411", program=[COMMAND],
                                        env=homes[name]).start()

        def request(machine="gateway", **options):
            with hosts[machine].entered():
                return self.call(sys.executable, "-c", f"""if True:
                    import numpy, tideline
                    try:
                        session = tideline.InferenceSession("model.onnx", cluster="site.yaml", cuts=[1], profile_time=0.1,
                                                            **{options})
                        print(session.run(None, {{"x": numpy.full((1, 4), 3, "f")}})[0].sum(), "server" in session.route)
                    except tideline.UnauthenticatedError as error:
                        print("refused:", error)""", env=homes[machine]).stdout.strip()

        nodes = list(start_nodes("--open-to", "192.0.2.0/24"))
        # Requests start at the gateway's node, which serves its own account in any case.
        self.assertEqual(request("server", open_to="192.0.2.0/24"), "-36.0 True")
        self.assertRegex(request("server"), "^refused:")
        for node in nodes:
            node.stop()
        list(start_nodes())
        self.assertRegex(request(open_to="192.0.2.0/24"), "^refused:")
        refusal, invitation = request(), "fleet invite server --listen 192.0.2.10"
        self.assertIn(f"`tideline {invitation}`", refusal)
        with hosts["gateway"].entered():
            waiting = self.new_command(invitation, ready="tljoin1.", program=[COMMAND], env=homes["gateway"]).start()
        with hosts["server"].entered():
            self.tideline(re.search(r"tideline (trust join \S+)", waiting.output)[1], input=waiting.address + "\n",
                          program=[COMMAND], env=homes["server"])
        self.assertEqual(request(), "-36.0 True")

    def test_the_python_guide_shows_what_it_prints(self):
        page = ROOT / "docs/guides/libraries.md"
        examples = "\n".join(re.findall(r"^```pycon\n(.*?)^```", page.read_text(), re.M | re.S))
        shutil.copy(self.cluster("gateway", "server"), self.folder / "cluster.yaml")
        shutil.copy(DETECTOR.with_name("ch_ppocr_mobile_v2.0_cls_infer.onnx"), self.folder / "cls.onnx")
        with contextlib.chdir(self.folder):
            result = doctest.DocTestRunner().run(doctest.DocTestParser().get_doctest(examples, {}, page.name, str(page), 0))
        self.assertGreater(result.attempted, 0)
        self.assertEqual(result.failed, 0)

    def test_the_service_guide_monitors_a_fleet(self):
        page = (ROOT / "docs/operate/service.md").read_text()
        shutil.copy(self.cluster("gateway"), self.folder / "cluster.yaml")
        (self.folder / "fleet.yaml").write_text(json.dumps({
            "version": 1, "cluster": "cluster.yaml",
            "models": [{"name": "m", "file": self.model("(float[4] x) => (float[4] y) { y = Neg(x) }").name}],
            "tasks": [{"name": "t", "model": "m", "source": "gateway", "rate": "1/s", "deadline": "20s"}]}))
        self.new_command("fleet up fleet.yaml --dashboard off --profile-time 1", ready="1 of 1 tasks run",
                         program=COMMAND).start()
        status = re.search(r"tideline (status .*)", page)[1].replace("/var/lib/tideline-fleet", str(self.folder))
        self.assertIn("gateway", run(COMMAND, *status.split()).stdout)

    def test_plan_takes_open_dimensions_and_images(self):
        path = self.model("(float[batch, 4] x) => (float[batch, 4] y) { a = Relu(x)  y = Neg(a) }")
        cluster = write_cluster(self.folder / "site.yaml", gateway="127.0.0.1:1", server="127.0.0.1:2")
        np.save(self.folder / "x.npy", feed(1000)["x"])

        def upload(model, **options):
            plan = tideline.plan(model, cluster=cluster, **options)
            return max(one.upload_bytes for one in (plan.best, *plan.others))

        with self.assertWarnsRegex(RuntimeWarning, r"planned for x = float32\[1, ?4\]"):
            self.assertLess(upload(path), 16_000)
        run(COMMAND, "profile", path, "--shape", "x=1000,4", "--time", "100ms", "--out", self.folder / "p.json")
        for options in ({"shapes": {"x": [1000, 4]}}, {"sample": self.folder / "x.npy"}, {"profiles": self.folder / "p.json"}):
            self.assertGreaterEqual(upload(path, **options), 16_000, options)
        for options in ({}, {"input": PHOTO}):
            self.assertGreater(upload(DETECTOR, config=DETECTOR_CONFIG, **options), 0)
        with self.assertRaises(tideline.InfeasibleError):
            upload(path, limits="latency=0.001us")
        with self.assertRaisesRegex(tideline.InvalidArgumentError, "need a model"):
            upload(None, sample=PHOTO)

    def test_plan_agrees_with_the_command(self):
        table = ROOT / "examples/tables/site.json"
        plan = tideline.plan(table=table, objective="energy", limits=["latency=200ms"])
        printed = run(COMMAND, "plan", "--table", table, "--objective", "energy", "--limit", "latency=200ms").stdout
        self.assertIn(plan.verdict[:20], printed)
        self.assertLessEqual(plan.best.latency_ms, 200)
        with self.assertRaises(tideline.InfeasibleError):
            tideline.plan(table=table, limits="latency=1us")
        with self.assertRaisesRegex(tideline.InvalidArgumentError, "latency"):
            tideline.plan(table=table, objective="speed")
        plan = tideline.plan(self.model(LOOKUP), cluster=ROOT / "examples/clusters/camera-gateway-server.yaml")
        self.assertEqual(plan.best.stages[0].first_block, 0)


if __name__ == "__main__":
    unittest.main(warnings="ignore")
