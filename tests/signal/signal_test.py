"""Series and sound as blocks of a model, judged by kaldi-native-fbank, FFmpeg and Python's onnxruntime."""
import contextlib
import json
import pathlib
import shutil
import subprocess
import sys
import unittest
import wave

import kaldi_native_fbank as kaldi
import numpy as np
import onnx.parser
import onnxruntime

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "serve"))

from harness import THIRD_PARTY, Case
from served import Server

SILERO = THIRD_PARTY / "silero/silero_vad_16k_sequence.onnx"
RECORDING = min(pathlib.Path("/usr/share/pocketsphinx/test/data/librivox").glob("*.wav"))
with wave.open(str(RECORDING)) as recording:
    SPEECH = np.frombuffer(recording.readframes(recording.getnframes()), np.int16)[8000:24000]
SOUND = {"type": "sound", "rate": 16000, "window": {"length": "1s"}}
MFCC = {"type": "mfcc", "bins": 40, "coefficients": 10, "frame": "30ms", "step": "20ms"}
KALDI_NAMES = {"bins": "mel_opts.num_bins", "low": "mel_opts.low_freq", "high": "mel_opts.high_freq",
               "frame": "frame_opts.frame_length_ms", "step": "frame_opts.frame_shift_ms", "taper": "frame_opts.window_type",
               "preemphasis": "frame_opts.preemph_coeff", "remove_dc": "frame_opts.remove_dc_offset",
               "snip_edges": "frame_opts.snip_edges", "coefficients": "num_ceps", "lifter": "cepstral_lifter",
               "energy": "use_energy"}
IDENTITY = "identity (float[1,a,b] x) => (float[1,a,b] y) { y = Identity(x) }"
# Its state is read late and written early, so that both cross several cuts.
KEYWORDS = """keywords (float[n,4] h, float[n,49,10] x, float gain) => (float[n,4] logits, float[n,4] hn) {
    flat = Flatten(x)  wide = MatMul(flat, w1)  hidden = Tanh(wide)  narrow = MatMul(hidden, w2)  hn = Add(narrow, h)
    scaled = Mul(hn, gain)  logits = Neg(scaled) }"""
KEYWORDS_YAML = {"input": SOUND | {"features": MFCC, "mean": -1, "std": 20}, "state": [{"input": "h", "output": "hn"}],
                 "constants": {"gain": 0.5}, "output": {"steps": ["softmax", {"topk": {"k": 2}}], "labels": list("abcd")}}
ACTIVITY = "activity (float[n,3,16] x) => (float[n,1] y) { flat = Flatten(x)  hidden = Tanh(flat)  y = MatMul(hidden, w3) }"
ACTIVITY_YAML = {"input": {"window": {"length": 16, "hop": 8}, "mean": [0, 5, 10], "std": [1, 2, 4], "layout": "ncl"}}
WINDOW = np.random.default_rng(1).normal(5, 3, (16, 3))


def kaldi_features(samples, features, rate=16000):
    is_mfcc = features["type"] == "mfcc"
    options = kaldi.MfccOptions() if is_mfcc else kaldi.FbankOptions()
    options.frame_opts.dither = 0
    options.frame_opts.samp_freq = rate
    for key in features.keys() - {"type"}:
        group, _, name = KALDI_NAMES[key].rpartition(".")
        value = float(features[key].removesuffix("ms")) if key in ("frame", "step") else features[key]
        setattr(getattr(options, group) if group else options, name, value)
    computer = (kaldi.OnlineMfcc if is_mfcc else kaldi.OnlineFbank)(options)
    computer.accept_waveform(rate, samples.tolist())
    computer.input_finished()
    return np.stack([computer.get_frame(i) for i in range(computer.num_frames_ready)])


def write_model(path, text):
    model = onnx.parser.parse_model('<ir_version: 8, opset_import: ["": 17]>' + text)
    for name, shape in {"w1": (490, 256), "w2": (256, 4), "w3": (48, 1)}.items():
        if name in text:
            weights = np.random.default_rng(2).normal(0, 0.1, shape).astype(np.float32)
            model.graph.initializer.append(onnx.numpy_helper.from_array(weights, name))
    onnx.save(model, path)


def write_wav(path, samples, rate=16000):
    path.parent.mkdir(exist_ok=True)
    with wave.open(str(path), "wb") as file:
        file.setparams((1, 2, rate, 0, "NONE", ""))
        file.writeframes(samples.tobytes())
    return path.read_bytes()


class Folder(Case):
    @classmethod
    def setUpClass(cls):
        cls.use_folder()
        for name, text, config in (("keywords", KEYWORDS, KEYWORDS_YAML), ("activity", ACTIVITY, ACTIVITY_YAML)):
            write_model(cls.folder / f"{name}.onnx", text)
            cls.write(f"{name}.yaml", config)
        write_wav(cls.folder / "clips/a.wav", SPEECH)
        np.save(cls.folder / "window.npy", WINDOW)

    @classmethod
    def write(cls, name, value):
        (cls.folder / name).write_text(json.dumps(value))

    @classmethod
    def write_site(cls, addresses, bandwidth="1Gbit/s"):
        cls.write("site.yaml", {"version": 2, "source": "device",
                                "nodes": [{"name": "device", "tier": "edge", "address": addresses[0]},
                                          {"name": "server", "tier": "cloud", "address": addresses[1]}],
                                "links": [{"from": "device", "to": "server", "bandwidth": bandwidth, "rtt": "1ms"}]})

    def reference(self, model, inputs):
        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads = 1
        session = onnxruntime.InferenceSession(self.folder / f"{model}.onnx", options)
        return session.run(None, {name: np.asarray(value, np.float32) for name, value in inputs.items()})

    def keyword_scores(self, state):
        features = (kaldi_features(SPEECH / 32768, MFCC) + 1) / 20
        logits, state = self.reference("keywords", {"x": features[None], "h": state, "gain": 0.5})
        return np.sort(np.exp(logits[0]) / np.exp(logits).sum())[:-3:-1], state


class Features(Folder):
    """`serve` with a model that returns its input."""

    CASES = (
        {"features": {"type": "log-mel"}},
        {"features": {"type": "mfcc"}, "scale": 32768},
        {"features": MFCC | {"energy": False, "lifter": 0, "taper": "hanning", "low": 40, "high": 4000}},
        {"features": {"type": "log-mel", "bins": 80, "snip_edges": False, "high": -400}, "scale": 32768},
        {"features": {"type": "log-mel", "bins": 64, "taper": "hamming", "preemphasis": 0, "remove_dc": False}},
        {"features": {"type": "log-mel", "taper": "blackman", "frame": "32ms", "step": "50ms"}, "rate": 8000},
        {"features": {"type": "mfcc", "taper": "rectangular", "snip_edges": False}, "rate": 22050},
    )

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        models = cls.folder / "models"
        models.mkdir()
        for name, case in [*enumerate(cls.CASES), ("plain", {})]:
            write_model(models / f"m{name}.onnx", IDENTITY)
            cls.write(f"models/m{name}.yaml", {"input": SOUND | case})
        for name in ("keywords.onnx", "keywords.yaml", "activity.onnx", "activity.yaml"):
            shutil.copy(cls.folder / name, models)
        cls.server = cls.enterClassContext(contextlib.closing(Server(cls.folder, "--models", models)))

    def ask(self, model, body, status=200):
        reply = self.server.ask(f"/v2/models/{model}/infer", body)
        self.assertEqual(reply.status, status, reply.body[:400])
        return reply.json()

    def first_output(self, model, body):
        output = self.ask(model, body)["outputs"][0]
        return np.reshape(output["data"], output["shape"])[0]

    def test_features_equal_kaldis(self):
        for number, case in enumerate(self.CASES):
            with self.subTest(case):
                rate = case.get("rate", 16000)
                samples = np.resize(SPEECH, rate)
                samples[-rate // 10:] = 0  # digital silence reaches the floor of the logarithm
                found = self.first_output(f"m{number}", write_wav(self.folder / "clip.wav", samples, rate))
                expected = kaldi_features(samples / 32768 * case.get("scale", 1), case["features"], rate)
                self.assertEqual(found.shape, expected.shape)
                print(f"largest difference {np.abs(found - expected).max():.1e} of {np.abs(expected).max():.0f}")
                np.testing.assert_allclose(found, expected, atol=1e-3)

    def test_encodings_and_channels_read_as_in_ffmpeg(self):
        codecs = ("u8", "s16le", "s24le", "s32le", "f32le", "f64le", "alaw", "mulaw")
        stereo = ("-af", "pan=stereo|c0=c0|c1=0.25*c0", "-c:a")
        written = [word for codec in codecs for word in (*stereo, f"pcm_{codec}", f"{codec}.wav")]
        read = [word for codec in codecs for word in ("-i", f"{codec}.wav")]
        read += [word for number, codec in enumerate(codecs) for word in ("-map", str(number), "-f", "f32le", f"{codec}.raw")]
        for words in (["-i", "clips/a.wav", *written], read):
            subprocess.run(["ffmpeg", "-v", "error", "-nostdin", *words], cwd=self.folder, check=True, timeout=300)
        for codec in codecs:
            expected = np.fromfile(self.folder / f"{codec}.raw", np.float32).reshape(-1, 2).mean(axis=1)
            found = self.first_output("mplain", (self.folder / f"{codec}.wav").read_bytes())
            np.testing.assert_allclose(found[:, 0], expected, atol=1e-7, err_msg=codec)

    def test_another_rate_gives_the_same_sound(self):
        def chord(rate):
            return sum(0.2 * np.sin(2 * np.pi * hz * np.arange(rate) / rate) for hz in (220, 1234, 3000))

        for rate in (8000, 44100):
            file = write_wav(self.folder / "clip.wav", np.round(chord(rate) * 32768).astype(np.int16), rate)
            np.testing.assert_allclose(self.first_output("mplain", file)[500:-500, 0], chord(16000)[500:-500], atol=2e-4)

    def test_a_posted_clip_gets_constants_and_the_initial_state(self):
        reply = self.ask("keywords", (self.folder / "clips/a.wav").read_bytes())
        scores, state = self.keyword_scores(np.zeros((1, 4)))
        np.testing.assert_allclose([entry["score"] for entry in reply["result"]["classes"]], scores, atol=1e-3)
        np.testing.assert_allclose(reply["outputs"][-1]["data"], state[0], atol=1e-3)

    def test_a_series_takes_raw_readings(self):
        request = {"inputs": [{"name": "x", "datatype": "FP32", "shape": [16, 3], "data": WINDOW.ravel().tolist()}]}
        expected = self.reference("activity", {"x": ((WINDOW - [0, 5, 10]) / [1, 2, 4]).T[None]})[0][0]
        np.testing.assert_allclose(self.first_output("activity", request), expected, atol=1e-5)

    def test_bad_clips_are_the_clients_fault(self):
        file = (self.folder / "clips/a.wav").read_bytes()
        for body, message in ((RECORDING.read_bytes(), "the model's window 1 s"), (file[:30], "damaged"),
                              (file[:20] + b"\x55\x00" + file[22:], "encoding 0x55"), (b"\xff\xd8\xff\xe0" * 9, "a WAV file")):
            self.assertIn(message, self.ask("mplain", body, 400)["error"])


class Splits(Folder):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.addresses = [cls.new_node(name).start().address for name in ("device", "server")]
        for model in ("keywords", "activity"):
            cls.tideline(f"profile {model}.onnx --config {model}.yaml --time 0.05s --codecs none --out {model}.json")

    def results_by_cut(self, model, options):
        self.write_site(self.addresses)
        blocks = json.loads((self.folder / f"{model}.json").read_text())["blocks"]
        for cut in range(len(blocks) + 1):
            self.tideline(f"run {model}.onnx --config {model}.yaml --cluster site.yaml --profile {model}.json --cuts {cut} "
                          f"--warmup 0 --verify --events {model}{cut}.jsonl {options}")
            yield cut, [json.loads(line)["answer"] for line in (self.folder / f"{model}{cut}.jsonl").read_text().splitlines()]

    def test_sound_with_state_at_every_cut(self):
        first, state = self.keyword_scores(np.zeros((1, 4)))
        second, _ = self.keyword_scores(state)
        self.assertGreater(np.abs(first - second).max(), 0.01)
        results = dict(self.results_by_cut("keywords", "--input clips -n 2"))
        # Four input steps, two output steps, and every op: neither the state nor the constant prevents a cut.
        self.assertEqual(len(results), 4 + 7 + 2 + 1)
        for cut, answers in results.items():
            found = [[entry["score"] for entry in answer["classes"]] for answer in answers]
            np.testing.assert_allclose(found, [first, second], atol=1e-3, err_msg=f"cut {cut}")

    def test_a_series_at_every_cut(self):
        expected = self.reference("activity", {"x": ((WINDOW - [0, 5, 10]) / [1, 2, 4]).T[None]})[0][0]
        for cut, answers in self.results_by_cut("activity", "--input window.npy -n 1"):
            np.testing.assert_allclose(answers[0]["outputs"][0]["values"], expected, atol=1e-4, err_msg=f"cut {cut}")

    def test_an_early_exit_of_a_series(self):
        text = ACTIVITY.replace("y)", "y, float[n,1] rough)").replace("}", "rough = MatMul(flat, w3) }")
        write_model(self.folder / "early.onnx", text)
        self.write("early.yaml", ACTIVITY_YAML | {"accuracy": 0.9, "exits": [{"output": "rough", "accuracy": 0.8}]})
        self.write_site(self.addresses)
        self.tideline("run early.onnx --config early.yaml --cluster site.yaml --profile-time 0.1 --input window.npy -n 1 "
                      "--exit rough --cuts 1 --verify --events early.jsonl")
        expected = self.reference("early", {"x": ((WINDOW - [0, 5, 10]) / [1, 2, 4]).T[None]})[1][0]
        found = json.loads((self.folder / "early.jsonl").read_text())["answer"]["outputs"][0]["values"]
        np.testing.assert_allclose(found, expected, atol=1e-4)

    def test_a_slow_link_carries_features_instead_of_sound(self):
        # Fixed times, so that plans do not depend on this machine: the device can afford the input steps and no layer.
        profile = json.loads((self.folder / "keywords.json").read_text())
        for cut in profile["cuts"]:
            cut.update(start_ms=0, end_ms=0)
        for node, step_ms, layer_ms in (("device", 5, 500), ("server", 0.1, 0.1)):
            for number, block in enumerate(profile["blocks"]):
                block["time_ms"] = step_ms if number < 4 else layer_ms
            self.write(f"{node}.json", profile)
        small = 4 * 4 + 4  # the state and the constant
        for bandwidth, sent in (("1Gbit/s", 44 + 2 * 16000), ("250kbit/s", 49 * 10 * 4)):
            self.write_site(self.addresses, bandwidth)
            report = self.tideline("run keywords.onnx --config keywords.yaml --cluster site.yaml --input clips -n 1 "
                                   "--profile device=device.json --profile server=server.json --verify -o json").json()
            self.assertEqual(report["stages"][0]["bytes"], sent + small, bandwidth)


class Commands(Folder):
    def init(self, model, sample):
        self.tideline(f"init {model} --input {sample} --out found.yaml --force")
        return self.tideline("config validate found.yaml -o json").json()["config"]

    def test_init_finds_features_and_state(self):
        text = KEYWORDS.replace("float[n,4] h, float[n,49,10] x", "float[n,49,10] x, float[n,4] h")
        write_model(self.folder / "spotter.onnx", text)
        config = self.init("spotter.onnx", RECORDING)
        self.assertEqual(config["state"], KEYWORDS_YAML["state"])
        self.assertEqual([config["input"]["features"][key] for key in ("type", "coefficients", "frame", "step")],
                         ["mfcc", 10, 480, 320])

    def test_init_knows_silero(self):
        config = self.init(SILERO, RECORDING)
        self.assertEqual(config["input"]["window"], {"length": 512, "hop": 512, "context": 64})
        self.assertEqual(config["state"], [{"input": "h", "output": "hn"}, {"input": "c", "output": "cn"}])

    def test_init_takes_arrays_and_tables(self):
        np.save(self.folder / "batch.npy", WINDOW.T[None])
        (self.folder / "pump.csv").write_text("time;a;b;c\n2024-01-01 10:00:00;1,5;2;3\n2024-01-01 10:00:01;1;2;3\n")
        for sample, fields in (("batch.npy", 3), ("window.npy", 3), ("pump.csv", ["a", "b", "c"])):
            found = self.init("activity.onnx", sample)["input"]
            self.assertEqual((found["window"]["length"], found["fields"], found["layout"]), (16, fields, "ncl"))
        write_model(self.folder / "line.onnx", "line (float[n,48] x) => (float[n,1] y) { y = MatMul(x, w3) }")
        np.save(self.folder / "row.npy", WINDOW.ravel())
        self.assertEqual(self.init("line.onnx", "row.npy"), {"input": None, "output": None, "shapes": {}})

    def test_settings_that_do_not_fit_are_named(self):
        for change, message in (
                ({"state": [{"input": "g", "output": "hn"}], "input": KEYWORDS_YAML["input"] | {"tensor": "x"}},
                 "'g' is not an input"),
                ({"state": [{"input": "h", "output": "h2"}]}, "`state` names the output 'h2'"),
                ({"state": [{"input": "gain", "output": "hn"}], "constants": {"h": 0}}, "the same type and shape"),
                ({"constants": {"gain": [1, 2]}}, "needs one number"),
                ({"constants": {}}, "set input.tensor"),
                ({"gates": [{"filter": "motion"}]}, "'filter motion' looks at images"),
                ({"gates": [{"exit": "hn", "entropy": 0.5}]}, "cannot be combined with `state`"),
                ({"gates": [{"filter": "silence", "threshold": 50}]}, "dBFS"),
                ({"gates": [{"filter": "silence"}], "input": ACTIVITY_YAML["input"]}, "type: sound")):
            self.write("changed.yaml", KEYWORDS_YAML | change)
            self.assertIn(message, self.tideline("inspect keywords.onnx --config changed.yaml", exit_code=3).stderr)

    def test_image_features_refuse_a_series(self):
        self.write_site(["127.0.0.1:1", "127.0.0.1:2"])
        model = "activity.onnx --config activity.yaml"
        self.tideline(f"profile {model} --time 0.05s --codecs none --out activity.json")
        plan = f"local run {model} --cluster site.yaml --profile activity.json --links none"
        self.assertIn("a series or sound", self.tideline(f"{plan} --tiles 2x2", exit_code=3).stderr)
        self.assertIn("encodes images", self.tideline(f"{plan} --cuts 1 --codec jpeg:75", exit_code=3).stderr)
        self.assertIn("a series or sound",
                      self.tideline(f"compress {model} --method int8 --input . --out small.onnx", exit_code=3).stderr)


if __name__ == "__main__":
    unittest.main()
