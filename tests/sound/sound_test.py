"""Sound through real nodes, decoders and cameras. Silero VAD is judged by Python's onnxruntime with its makers' framing."""
import datetime
import http.server
import json
import pathlib
import shutil
import signal
import struct
import subprocess
import threading
import unittest
import wave

import numpy as np
import onnxruntime
from harness import BINARY, THIRD_PARTY, TIMEOUT_S, Case, own_loopback_address

HERE = pathlib.Path(__file__).resolve().parent
SILERO = THIRD_PARTY / "silero/silero_vad_16k_sequence.onnx"
SILERO_YAML = HERE.parent.parent / "examples/speech/silero.yaml"
SPEECH = sorted(pathlib.Path("/usr/share/pocketsphinx/test/data/librivox").glob("*.wav"))
# An address of its own, so that no other test takes the port of a node that is restarted.
HOST = own_loopback_address()
# Events round their numbers. Without its state the model is off by more than 0.1.
TOLERANCE = 1e-4
TONE_HZ = 440


def samples_of(path):
    with wave.open(str(path)) as file:
        return np.frombuffer(file.readframes(file.getnframes()), np.int16)


def silero_windows(samples):
    """Each has the 64 samples before it, and the last one is padded with zeros."""
    padded = np.concatenate([np.zeros(64), samples / 32768, np.zeros(-len(samples) % 512)]).astype(np.float32)
    return np.stack([padded[at:at + 576] for at in range(0, len(padded) - 64, 512)])


def silero_reference(windows):
    """All windows in one call, so that the LSTM itself carries the state."""
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = 1
    zeros = np.zeros((1, 1, 128), np.float32)
    return onnxruntime.InferenceSession(SILERO, options).run(["speech_probs"], {"input": windows, "h": zeros, "c": zeros})[0]


def speech_of(events):
    return [event["answer"]["values"]["speech"] for event in events]


def output_of(event, name):
    return next(output["values"] for output in event["answer"]["outputs"] if output["name"] == name)


def counts_of(events):
    return [int(output_of(event, "count")[0]) for event in events]


class Site(Case):
    """Two nodes. `probe.onnx` returns its 400 samples, and counts the windows since its state was reset."""

    @classmethod
    def setUpClass(cls):
        cls.use_folder()
        cls.nodes = {}
        addresses = {"device": f"{HOST}:27491", "server": f"{HOST}:27492"}
        for name, address in addresses.items():
            cls.nodes[name] = cls.new_node(name, listen=address).start()
        cls.write("site.yaml", {
            "version": 2, "source": "device",
            "nodes": [{"name": "device", "tier": "edge", "address": addresses["device"]},
                      {"name": "server", "tier": "cloud", "address": addresses["server"]}],
            "links": [{"from": "device", "to": "server", "bandwidth": "1Gbit/s", "rtt": "0.1ms", "metered": False}]})
        shutil.copy(SILERO, cls.folder / "silero.onnx")
        shutil.copy(SILERO_YAML, cls.folder)
        subprocess.run([HERE / "probe_model.py", "probe.onnx"], cwd=cls.folder, check=True)
        for name, rate, hop in (("narrow", 8000, 400), ("wide", 16000, 1600)):
            cls.write(f"{name}.yaml", {"input": {"type": "sound", "tensor": "x", "rate": rate,
                                                 "window": {"length": 400, "hop": hop}},
                                       "state": [{"input": "before", "output": "after"}]})
        for model, config in (("silero", "silero"), ("probe", "narrow"), ("probe", "wide")):
            cls.tideline(f"profile {model}.onnx --config {config}.yaml --time 0.05s --codecs none --out {config}.json")

    @classmethod
    def write(cls, name, value):
        (cls.folder / name).write_text(json.dumps(value))

    def setUp(self):
        self.clear_events()

    def clear_events(self):
        (self.folder / "events.jsonl").unlink(missing_ok=True)

    def events(self, task=None):
        path = self.folder / "events.jsonl"
        lines = path.read_text().splitlines(keepends=True) if path.exists() else []
        events = [json.loads(line) for line in lines if line.endswith("\n")]
        return [event for event in events if task in (None, event["task"])]

    def write_wav(self, name, samples, rate=16000):
        with wave.open(str(self.folder / name), "wb") as file:
            file.setparams((1, 2, rate, 0, "NONE", ""))
            file.writeframes(np.asarray(samples).astype(np.int16).tobytes())

    def ffmpeg(self, arguments):
        subprocess.run(["ffmpeg", "-v", "error", "-y", *arguments.split()], cwd=self.folder, check=True, timeout=TIMEOUT_S)

    def run_model(self, model, config, source, options="", exit_code=0):
        self.clear_events()
        done = self.tideline(f"run {model}.onnx --config {config}.yaml --cluster site.yaml --input {source} "
                             f"--events events.jsonl -o json {options or f'--profile {config}.json'}", exit_code=exit_code)
        return json.loads(done.stdout) if exit_code == 0 else done.stderr

    def write_fleet(self, tasks, profiles=None):
        models = [{"name": name, "file": file, "config": f"{name}.yaml", "profiles": profiles or f"{name}.json"}
                  for name, file in (("silero", "silero.onnx"), ("narrow", "probe.onnx"), ("wide", "probe.onnx"))
                  if any(task["model"] == name for task in tasks)]
        self.write("fleet.yaml", {"version": 1, "cluster": "site.yaml", "models": models, "answers": [{"file": "events.jsonl"}],
                                  "tasks": [{"name": task["model"], "source": "device", "deadline": "30s"} | task
                                            for task in tasks]})

    def start_fleet(self, *prefix):
        for state in self.folder.glob("fleet.yaml.state*"):
            shutil.rmtree(state) if state.is_dir() else state.unlink()
        fleet = self.new_command("fleet up fleet.yaml --page off", ready="control at", program=[*prefix, BINARY]).start()
        return fleet

    def status(self):
        done = self.tideline("fleet status fleet.yaml -o json", exit_code=None)
        return {task["name"]: task for task in json.loads(done.stdout)["tasks"]}

    def assert_tone(self, event, rate, amplitude):
        window = np.array(output_of(event, "window"))
        phases = 2 * np.pi * TONE_HZ * np.arange(len(window)) / rate
        weights, residual, *_ = np.linalg.lstsq(np.stack([np.sin(phases), np.cos(phases)], axis=1), window, rcond=None)
        self.assertAlmostEqual(np.hypot(*weights), amplitude, delta=0.07 * amplitude)
        self.assertLess(residual[0], 0.01 * np.sum(window**2))


class Recordings(Site):
    def test_silero_split_over_two_nodes_equals_its_reference(self):
        report = self.run_model("silero", "silero", SPEECH[0], "--cuts 6 --in-flight 4 --verify")
        events, expected = self.events(), silero_reference(silero_windows(samples_of(SPEECH[0])))
        np.testing.assert_allclose(speech_of(events), expected, atol=TOLERANCE)
        self.assertTrue(report["verified"])
        self.assertEqual({tuple(event["nodes"]) for event in events}, {("device", "server")})
        self.assertEqual([output["name"] for output in events[0]["answer"]["outputs"]], ["speech_probs"])
        times = np.array([datetime.datetime.fromisoformat(event["time"]).timestamp() for event in events])
        np.testing.assert_allclose(times - times[0], 0.032 * np.arange(len(events)), atol=0.002)

    def test_silence_repeats_the_last_result_and_keeps_the_state(self):
        noise = np.random.default_rng(1).normal(3000, 10, 60 * 512)  # far below the threshold, but for its offset
        speech = samples_of(SPEECH[1])[8000:8000 + 30 * 512]
        samples = np.concatenate([speech, noise, speech]).astype(np.int16)
        self.write_wav("pause.wav", samples)
        (self.folder / "gated.yaml").write_text(SILERO_YAML.read_text() + "gates: [{filter: silence, hold: 320ms}]\n")
        report = self.run_model("silero", "gated", "pause.wav", "--cuts 6 --in-flight 4 --verify")
        # Window 30 has speech in its context, and the next ten are within the hold time.
        is_sent = np.ones(120, bool)
        is_sent[41:90] = False
        events = self.events()
        self.assertEqual([event.get("gate") for event in events], [None if sent else "filter silence" for sent in is_sent])
        expected = silero_reference(silero_windows(samples)[is_sent])[np.cumsum(is_sent) - 1]
        np.testing.assert_allclose(speech_of(events), expected, atol=TOLERANCE)
        self.assertEqual((report["verified"], report["gates"][0]["seen"], report["gates"][0]["answered"]), (True, 120, 49))

    def test_formats_rates_and_channels(self):
        # The right channel is silent, so the mean has half of the amplitude.
        files = ["tone.wav", "tone.flac", "tone.mp3", "tone.ogg", "tone.mkv"]
        self.ffmpeg(f"-f lavfi -i aevalsrc=0.8*sin(2*PI*{TONE_HZ}*t)|0:s=44100:d=1 -f lavfi -i color=s=32x32:d=1 "
                    "-map 0 -c:a pcm_s24le tone.wav -map 0 tone.flac -map 0 tone.mp3 -map 0 tone.ogg "
                    "-map 1 -map 0 -c:v mpeg4 -c:a pcm_f32le tone.mkv -map 1 -c:v mpeg4 mute.mkv")
        for file in files:
            with self.subTest(file):
                self.run_model("probe", "narrow", file)
                events = self.events()
                self.assertEqual(counts_of(events), list(range(1, 21)))
                self.assert_tone(events[10], 8000, 0.4)
        self.assertIn("has no audio track", self.run_model("probe", "narrow", "mute.mkv", exit_code=5))
        self.write_wav("fast.wav", np.zeros(1000), 500_000)
        self.assertIn("500000", self.run_model("probe", "narrow", "fast.wav", exit_code=3))

    def windows(self):
        """As the model got them; events round their numbers."""
        found = [np.load(self.folder / f"out/frame{i}/output1.npy").ravel() for i in range(len(self.events()))]
        shutil.rmtree(self.folder / "out")
        return np.concatenate(found)

    def test_float_and_24_bit_samples_arrive_unchanged(self):
        tone = np.sin(0.37 * np.arange(800))
        for file, codec, samples in (("loud.wav", "pcm_f32le", 2.4 * tone), ("quiet.wav", "pcm_f32le", 1e-6 * tone),
                                     ("quiet.flac", "flac", np.round(100 * tone) / 2**23)):
            with self.subTest(file):
                samples.astype("<f4").tofile(self.folder / "samples.raw")
                self.ffmpeg(f"-f f32le -ar 8000 -i samples.raw -c:a {codec} {file}")
                self.run_model("probe", "narrow", file, "--profile narrow.json --save-output out")
                np.testing.assert_array_equal(self.windows(), samples.astype(np.float32))

    def test_a_folder_gives_every_window_of_every_file(self):
        (self.folder / "card").mkdir()
        self.write_wav("card/a.wav", np.full(1000, 1024), 8000)
        (self.folder / "card/b.wav").write_bytes(bytes(5000))
        self.write_wav("c.wav", np.full(800, 2048), 8000)
        self.ffmpeg("-i c.wav card/c.flac")
        expected = [("a.wav", 0, 1), ("a.wav", 50, 2), ("a.wav", 100, 3), ("c.flac", 0, 1), ("c.flac", 50, 2)]

        def found():
            return [(event["file"], event["position_ms"], *counts_of([event])) for event in self.events()]

        command = "run probe.onnx --config narrow.yaml --profile narrow.json --cluster site.yaml --input card --events events.jsonl"
        self.assertRegex(self.tideline(f"{command} --save-output out", exit_code=3).stderr, "damaged.*b.wav")
        self.assertEqual(found(), expected)
        np.testing.assert_array_equal(self.windows(), np.repeat([1 / 32, 0, 1 / 16], [1000, 200, 800]))
        self.clear_events()
        self.write_fleet([{"model": "narrow", "rate": "20/s", "frames": "card/"}])
        fleet = self.start_fleet()
        self.wait_for("the folder does not end", lambda: len(self.events()) >= len(expected))
        fleet.close()
        self.assertEqual(found(), expected)
        # Clips are one request each, and are repeated.
        self.clear_events()
        (self.folder / "card/c.flac").unlink()
        self.write_wav("card/a.wav", np.zeros(400), 8000)
        self.assertIn("b.wav is damaged", self.tideline(f"{command} -n 2", exit_code=3).stderr)
        self.assertEqual([place[:2] for place in found()], 2 * [("a.wav", 0)])

    def test_a_channel_can_be_chosen(self):
        self.ffmpeg(f"-f lavfi -i aevalsrc=0.5*sin(2*PI*{TONE_HZ}*t)|-0.4*sin(2*PI*{TONE_HZ}*t):s=8000:d=0.2 inverted.wav")
        config = json.loads((self.folder / "narrow.yaml").read_text())
        for channel in (2, 3):
            self.write(f"channel{channel}.yaml", config | {"input": config["input"] | {"channel": channel}})
        command = "run probe.onnx --cuts 1 --cluster site.yaml --input inverted.wav --events events.jsonl --config"
        self.assertIn("the channels cancel", self.tideline(f"{command} narrow.yaml").stderr)
        self.clear_events()
        self.assertNotIn("the channels cancel", self.tideline(f"{command} channel2.yaml").stderr)
        self.assert_tone(self.events()[1], 8000, 0.4)
        self.assertIn("has 2 channels", self.tideline(f"{command} channel3.yaml", exit_code=3).stderr)

    def test_a_gap_is_counted_and_resets_the_state(self):
        self.ffmpeg("-f lavfi -i sine=r=8000:d=2:samples_per_frame=400 -af asetpts=PTS+gte(T\\,1)*0.5/TB -c:a pcm_s16le gap.mka")
        report = self.run_model("probe", "narrow", "gap.mka", "--profile narrow.json --verify")
        self.assertEqual(counts_of(self.events()), 2 * list(range(1, 21)))
        self.assertEqual((report["dropped"], report["verified"]), (10, True))

    def test_each_sensor_of_a_series_has_its_own_state(self):
        self.write("series.yaml", {"input": {"tensor": "x", "window": {"length": 400, "hop": 1}, "fields": ["v"],
                                             "layout": "flat"},
                                   "state": [{"input": "before", "output": "after"}]})
        # Only the pump has a gap.
        rows = [f"{1790000000 + i + (1000 if sensor == 'pump' and i >= 403 else 0)},{sensor},1"
                for i in range(805) for sensor in ("pump", "fan") if sensor == "pump" or i < 404]
        (self.folder / "series.csv").write_text("\n".join(["time,sensor,v", *rows, ""]))
        source = json.dumps({"file": "series.csv", "sensor": "sensor", "time": "time", "gap": "10s"}, separators=(",", ":"))
        self.assertTrue(self.run_model("probe", "series", source, "--cuts 1 --in-flight 4 --verify")["verified"])
        for sensor, counts in (("pump", [1, 2, 3, 4, 1, 2, 3]), ("fan", [1, 2, 3, 4, 5])):
            self.assertEqual(counts_of(event for event in self.events() if event["sensor"] == sensor), counts)

    def test_fleets_refuse_what_cannot_work(self):
        task = {"model": "silero", "rate": "31.25/s", "frames": "alsa:default"}
        for change, reason in (({"rate": "10/s"}, "write `rate: 31.25/s`"),
                               ({"answers": [{"pictures": "seen"}]}, "reads sound, so it has no images"),
                               ({"frames": {"camera": "door"}, "rate": 10}, "write `rate: 31.25/s`"),
                               ({"frames": {"address": "alsa:default", "hwaccel": "vaapi"}}, "it decodes video")):
            self.write_fleet([task | change])
            self.assertIn(reason, self.tideline("fleet plan fleet.yaml", exit_code=3).stderr)
        # Overlapping requests would meet the deadline over this link.
        site = json.loads((self.folder / "site.yaml").read_text())
        self.addCleanup(self.write, "site.yaml", site)
        self.write("site.yaml", site | {"links": [site["links"][0] | {"rtt": "50ms"}]})
        self.write_fleet([task | {"node": "server"}])
        self.assertIn("each needs the state from the previous one", self.tideline("fleet plan fleet.yaml", exit_code=4).stderr)


class LiveSound(Site):
    def start_camera(self, *options):
        camera = self.new_camera("rtsp", "--size", "32x32", *options).start()
        return camera, camera.address

    def test_two_models_share_a_camera_that_goes_away(self):
        camera, address = self.start_camera("--sound", "g711")
        self.write_fleet([{"model": "narrow", "rate": "20/s", "frames": address},
                          {"model": "wide", "rate": "10/s", "frames": address}])
        fleet = self.start_fleet()
        self.wait_for("no events", lambda: min(len(self.events("narrow")), len(self.events("wide"))) >= 4)
        self.assert_tone(self.events("narrow")[3], 8000, 0.5)
        self.assert_tone(self.events("wide")[3], 16000, 0.5)
        children = [child for task in pathlib.Path(f"/proc/{fleet.process.pid}/task").iterdir()
                    for child in (task / "children").read_text().split()]
        self.assertEqual(len(children), 1)
        camera.stop(signal.SIGKILL)
        self.wait_for("the task is not away", lambda: self.status()["narrow"]["state"] == "away")
        before = len(self.events("narrow"))
        camera.start("--port", address.split(":")[-1].split("/")[0])
        self.wait_for("the state is not reset", lambda: 1 in counts_of(self.events("narrow")[before:]))
        task = self.status()["narrow"]
        self.assertGreater(task["dropped"], 0)
        self.assertIn("of sound lost in", task["frames"]["why"])

    def test_aac_and_a_camera_without_sound(self):
        self.ffmpeg(f"-f lavfi -i aevalsrc=0.5*sin(2*PI*{TONE_HZ}*t):s=16000:d=5 tone.m4a")
        self.run_model("probe", "narrow", self.start_camera("--sound", "tone.m4a")[1], "--profile narrow.json -n 8")
        self.assert_tone(self.events()[7], 8000, 0.5)
        self.write_fleet([{"model": "narrow", "rate": "20/s", "frames": self.start_camera()[1]}])
        self.start_fleet()
        self.wait_for("no reason", lambda: "has no audio track" in ((self.status()["narrow"]["frames"] or {}).get("why") or ""))

    def test_a_streams_backlog_is_dated_by_its_arrival(self):
        # Twenty seconds of sound at once, and then none until the test ends.
        is_over, sent = threading.Event(), []

        class Stream(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                sent.append(datetime.datetime.now(datetime.timezone.utc))
                self.send_response(200)
                self.end_headers()
                self.wfile.write(b"RIFF\xff\xff\xff\xffWAVEfmt " + struct.pack("<IHHIIHH", 16, 1, 1, 2000, 4000, 2, 16)
                                 + b"data\xff\xff\xff\xff" + struct.pack("<h", 1024) * 40000)
                is_over.wait(TIMEOUT_S)

        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Stream))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        self.addCleanup(is_over.set)
        self.run_model("probe", "narrow", f"http://127.0.0.1:{server.server_port}/live.wav",
                       "--profile narrow.json -n 40 --camera-timeout 10min")
        self.assertEqual(counts_of(self.events()), list(range(1, 41)))
        self.assertLess(datetime.datetime.fromisoformat(self.events()[0]["time"]), sent[-1])

    def test_an_alsa_device(self):
        tone = 16384 * np.sin(2 * np.pi * TONE_HZ * np.arange(48000 * 60) / 48000)
        (self.folder / "tone.raw").write_bytes((tone.astype(np.int32) << 16).tobytes())
        (self.folder / "alsa.conf").write_text(
            'pcm.tone { type file slave.pcm { type null } file "/dev/null" infile "tone.raw" }')
        self.write_fleet([{"model": "wide", "rate": "10/s", "frames": "alsa:tone"},
                          {"model": "narrow", "rate": "20/s", "frames": "alsa:other"}])
        self.start_fleet("env", "ALSA_CONFIG_PATH=alsa.conf")
        self.wait_for("no events", lambda: len(self.events("wide")) >= 4)
        self.assertEqual(counts_of(self.events("wide"))[:4], [1, 2, 3, 4])
        self.assert_tone(self.events("wide")[3], 16000, 0.5)
        self.wait_for("no reason", lambda: "no such sound device" in (self.status()["narrow"]["frames"]["why"] or ""))


class PlanSwitch(Site):
    """The server is killed in the middle of speech, and the device takes over."""

    def setUp(self):
        super().setUp()
        if self.nodes["server"].process is None:
            self.nodes["server"].start()
        # The front is slow on the server and the rest on the device, so the best plan is a split.
        profile = json.loads((self.folder / "silero.json").read_text())
        for node in ("device", "server"):
            for i, block in enumerate(profile["blocks"]):
                block.update(time_ms=0.01 if (i < 6) == (node == "device") else 0.4, spread_ms=0)
            whole = sum(block["time_ms"] for block in profile["blocks"])
            self.write(f"{node}.json", profile | {"whole_ms": whole, "whole_wall_ms": whole, "whole_spread_ms": 0})
        samples = np.concatenate([samples_of(file) for file in SPEECH[:2]])
        self.write_wav("long.wav", samples)
        self.expected = silero_reference(silero_windows(samples))

    def kill_server_and_compare(self):
        self.wait_for("no events", lambda: len(self.events()) >= 20)
        self.nodes["server"].stop(signal.SIGKILL)
        self.wait_for("the recording does not end", lambda: len(self.events()) >= len(self.expected))
        events = self.events()
        np.testing.assert_allclose(speech_of(events), self.expected, atol=TOLERANCE)
        self.assertEqual((events[0]["nodes"], events[-1]["nodes"]), (["device", "server"], ["device"]))

    def test_run_adapt(self):
        command = ("run silero.onnx --config silero.yaml --cluster site.yaml --input long.wav --events events.jsonl --adapt "
                   "--profile device=device.json --profile server=server.json --rate 62.5 --timeout 80s")
        self.new_command(command).start()
        self.kill_server_and_compare()

    def test_a_fleet_fails_over(self):
        self.write_fleet([{"model": "silero", "rate": "62.5/s", "frames": "long.wav"}],
                         {"device": "device.json", "server": "server.json"})
        self.start_fleet()
        self.kill_server_and_compare()

    def test_a_recording_goes_on_after_its_task_was_down(self):
        self.write_wav("short.wav", np.zeros(16000 * 3))
        self.write_fleet([{"model": "wide", "rate": "10/s", "frames": "short.wav", "node": "device"}])
        self.start_fleet()
        self.wait_for("no events", lambda: len(self.events()) >= 3)
        self.nodes["device"].stop(signal.SIGKILL)
        self.wait_for("the outage is not noticed", lambda: self.status()["wide"]["state"] in ("down", "ended"))
        self.nodes["device"].start()
        self.wait_for("the recording does not end", lambda: self.status()["wide"]["state"] == "ended")
        self.assertLessEqual(len(self.events()), 30)
        # Also the windows that were in flight.
        self.wait_for("some windows are not counted", lambda: self.status()["wide"]["requests"] == 30)


if __name__ == "__main__":
    unittest.main()
