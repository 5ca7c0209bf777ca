"""The default detector on a small board, with a YOLOX on a mock hub in its place. Needs root.

    bench/site/board.py --model yolox_nano.onnx --scene room.mp4 --empty 0 --visitor 7 [PART]...

The stand-in takes 640 x 640 pixels and has 36 MB, and the gateway is emulated to need 1.5 s for it. The parts:

    hub      time and uplink bytes from a server's start to its first result, at 250 kbit/s (2 minutes)
    age      age of results on the gateway alone, at the full size (1 minute)
    visitor  from a visitor's appearance to the event, with the size that `watch` chooses (2 minutes)
    shape    processor time and agreement without the padding (1 minute)
    edits    the README's three commands, and then edits while a model is uploaded and while the server is off (3 minutes)

The exit code is 1 if a part misses a goal. `make test-board` runs all parts before a release.
"""
import argparse
import hashlib
import itertools
import json
import os
import shlex
import statistics
import sys
import threading
import time
from pathlib import Path
from typing import Any

import numpy as np
import onnx
from harness import BINARY, ROOT, Service, Workspace, write_json
from harness.relay import Relay, Shape, enter_network_namespace
from judge import cropped_model
from onnx import helper, numpy_helper
from traces import TRACE_STEP_S, rates_of

SIDE, MODEL_BYTES, MODEL_MS = 640, 36_000_000, 1500
UPLINK_BIT_S = 250e3
Verdict = tuple[bool, str]  # whether the goals are met, and the figures
HUB = f"""import pathlib, sys, time
sys.path.append({str(ROOT / "tests/hub")!r})
from mock_hub import MockHub
hub = MockHub()
hub.commits["78c368f74ce73ee28fc7a1be418a598c71b58b52"] = {{
    "object_detection_yolox_2022nov.onnx": pathlib.Path("yolox.onnx").read_bytes()}}
print("hub at", hub.url, flush=True)
time.sleep(3600)"""


def stand_in(model: Path, folder: Path, seed: int = 1, side: int = SIDE) -> bytes:
    """The added weights are part of the result, so they have to reach a server. The engine folds them into a zero."""
    network = onnx.load(cropped_model(model, side, folder))
    graph, output = network.graph, network.graph.output[0].name
    ballast = np.random.default_rng(seed).random((MODEL_BYTES - network.ByteSize()) // 4, np.float32)
    ballast[0] = 0
    graph.initializer.append(numpy_helper.from_array(ballast, "ballast"))
    next(node for node in graph.node if output in node.output).output[0] = "rows"
    graph.node.extend([helper.make_node("ReduceMin", ["ballast"], ["zero"]), helper.make_node("Add", ["rows", "zero"], [output])])
    return bytes(network.SerializeToString())


class Board(Workspace):
    def __init__(self, options: argparse.Namespace) -> None:
        super().__init__()
        self.options = options
        content = stand_in(options.model, self.folder)
        (self.folder / "yolox.onnx").write_bytes(content)
        self.variables = {name: value for name, value in os.environ.items() if not name.startswith("HF_")} | {
            "HF_ENDPOINT": self.start_hub(), "TIDELINE_DETECTOR_SHA256": hashlib.sha256(content).hexdigest(),
            "XDG_CACHE_HOME": str(self.folder / "cache")}
        self.environment = self.variables
        for name in "empty", "visitor":
            self.ffmpeg("-ss", getattr(options, name), "-i", options.scene, "-r", 5, "-frames:v", 10, "-q:v", 5, f"{name}%d.jpg")
        self.tideline("init yolox.onnx --input visitor1.jpg --labels coco")
        self.tideline("profile yolox.onnx --config yolox.yaml --input visitor1.jpg --time 2s --codecs none --out profile.json")
        self.slowdown = max(1, MODEL_MS / json.loads((self.folder / "profile.json").read_text())["whole_ms"])

    def ffmpeg(self, *words: object) -> None:
        self.call("ffmpeg", "-nostdin", "-loglevel", "error", *words)

    def start_hub(self, *prefix: str) -> str:
        return self.new_service("hub", [*prefix, sys.executable, "-B", "-c", HUB], "hub at").start().address

    def moving_camera(self) -> str:
        return self.new_camera("http", "--fps", 5, *sorted(self.folder.glob("visitor*.jpg"))).start().address + "/mjpeg"

    def watch(self, *words: object) -> Service:
        count = len(self.events())
        site = self.new_command("watch --site home --events events.jsonl --dashboard off", *words).start()

        def has_result() -> bool:
            site.check_alive()
            return len(self.events()) > count

        self.wait_for("a result", has_result, 300)
        return site

    def watch_alone(self, camera: str, *words: object) -> Service:
        node = self.new_node("gateway", "--slowdown", self.slowdown).start()
        write_json(self.folder / "board.yaml", {"version": 2, "nodes": [
            {"name": "gateway", "tier": "edge", "address": node.address, "slowdown": self.slowdown}]})
        return self.watch(f"door={camera}", "--cluster", "board.yaml", "--changes", *words)

    def watch_with_own_node(self, *words: object) -> None:
        """The site is created at this machine's speed, and then gets the board's, with a deadline as `watch` would choose it."""
        self.watch(*words, "--deadline", "3s").stop()
        settings = self.folder / "home/tideline-site.yaml"
        settings.write_text(settings.read_text().replace("fixed_deadline: true\n", ""))
        cluster = self.folder / "home/cluster.yaml"
        cluster.write_text(cluster.read_text().replace("tier: edge", f"tier: edge, slowdown: {self.slowdown}"))
        self.watch()

    def join_server(self, relay: Relay) -> float:
        """Returns when the server was started. It reaches its hub without the uplink."""
        invited = self.tideline("fleet invite home -o json --listen", relay.host.removesuffix("2") + "1").json()
        (self.folder / "token").write_text(invited["token"])
        variables = self.variables | {"HF_ENDPOINT": self.start_hub(*relay.inside)}
        began = time.monotonic()
        self.new_service("server", [*relay.inside, BINARY, *shlex.split(invited["command"])[1:-1], "token"], env=variables).start()
        self.wait_for("the join", lambda: any("added node" in line for line in self.lines), 300)
        return began

    def replay_uplink(self, relay: Relay) -> threading.Event:
        """Setting the result cuts the link."""
        rates, is_cut = rates_of(self.options.trace, 60), threading.Event()
        scale = UPLINK_BIT_S / statistics.mean(rates)

        def replay() -> None:
            for rate in itertools.cycle(rates):
                # The relay sends a packet at the rate of its arrival, so a rate near zero would outlast its step.
                relay.shape = Shape(up=max(rate * scale, UPLINK_BIT_S / 10), down=2e6)
                if is_cut.wait(TRACE_STEP_S):
                    break
            relay.shape = Shape(up=0, down=0)

        threading.Thread(target=replay).start()
        self.callback(is_cut.set)
        return is_cut

    def events(self, name: str = "events.jsonl") -> list[Any]:
        path = self.folder / name
        return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []


def hub(board: Board) -> Verdict:
    relay = board.enter_context(Relay())
    relay.shape = Shape(up=UPLINK_BIT_S, down=2e6)
    board.watch_with_own_node(f"door={board.moving_camera()}")
    began = board.join_server(relay)
    joined, join_bytes = time.monotonic(), sum(relay.sent_bytes)

    def has_server_result() -> bool:
        time.sleep(0.5)
        return any(link["used_mbit_s"] > 0 for link in board.tideline("fleet status home -o json").json()["links"])

    board.wait_for("a result of the server", has_server_result, 300)
    seconds, megabytes = time.monotonic() - began, sum(relay.sent_bytes) / 1e6
    return seconds <= 60 and megabytes <= 1, (
        f"first server result after {seconds:.0f} s and {megabytes:.2f} MB in both directions (goal: 60 s, 1 MB); "
        f"the join took {joined - began:.0f} s and {join_bytes / 1e6:.2f} MB of that")


def edits(board: Board) -> Verdict:
    relay, broker, seen = board.enter_context(Relay()), board.new_broker().start(), board.folder / "seen"
    is_cut = board.replay_uplink(relay)
    board.new_service("subscriber", ["sh", "-c", 'exec mosquitto_sub "$@" -t "#" -F %t > seen', "sh", *broker.client]).start()
    door, yard = (board.new_camera("http", "--fps", 5, name).start().address + "/mjpeg" for name in ("visitor1.jpg", "empty1.jpg"))
    board.watch_with_own_node(f"door={door}", "--changes", "--home-assistant", broker.address)
    board.join_server(relay)
    seconds: dict[str, float] = {}

    def edit(name: str, command: str) -> None:
        began = time.monotonic()
        board.tideline(command)
        seconds[name] = time.monotonic() - began

    def door_messages() -> int:
        time.sleep(10)
        return sum("door" in topic and not topic.endswith("/account") for topic in seen.read_text().split())

    edit("--max-loss", "watch --site home --max-loss 3%")
    before = door_messages()
    # The hub has none of these weights.
    for seed in 2, 3:
        (board.folder / f"own{seed}.onnx").write_bytes(stand_in(board.options.model, board.folder, seed, 256))
    board.tideline(f"watch own2.onnx yard={yard} --site home")
    board.wait_for("the upload", lambda: "uploading to" in board.tideline("fleet status home -o json").stdout, 300)
    for state in "uploading", "off":
        edit(f"{state}: add a camera", f"watch shed={yard} --site home")
        edit(f"{state}: add a sink", f"watch --site home --events {state}.jsonl")
        edit(f"{state}: remove a camera", "fleet remove home shed")
        is_cut.set()
    longest = max(seconds.values())
    edit("off: a new model, with its profile on the gateway", "watch own3.onnx yard --site home")
    messages = door_messages() - before
    return longest <= 5 and messages == 0 < before, (
        f"an edit without a new model returns within {longest:.1f} s (goal: 5 s), with {messages} messages about the untouched "
        "camera (goal: none); " + ", ".join(f"{name} {value:.1f} s" for name, value in seconds.items()))


def age(board: Board) -> Verdict:
    board.watch_alone(board.moving_camera(), "--detector-size", f"{SIDE}x{SIDE}")
    began, count = time.monotonic(), len(board.events())
    time.sleep(40)
    ages = [event["latency_ms"] for event in board.events()[count:] if not event.get("repeated")]
    run_ms = 1e3 * (time.monotonic() - began) / len(ages)
    runs = statistics.median(ages) / run_ms
    return runs <= 1.3, f"median age {runs:.2f} runs of {run_ms:.0f} ms, over {len(ages)} results (goal: 1.3)"


def visitor(board: Board) -> Verdict:
    def show(name: str) -> None:
        (board.folder / "next").write_bytes(b"HTTP/1.0 200 OK\r\nContent-Type: image/jpeg\r\n\r\n" + (board.folder / name).read_bytes())
        (board.folder / "next").replace(board.folder / "now")

    def time_until(scene: str, events: int) -> float:
        began = time.monotonic()

        def is_reported() -> bool:
            show(f"{scene}{int(5 * (time.monotonic() - began)) % 10 + 1}.jpg")
            return len(board.events("visits.jsonl")) >= events

        board.wait_for(f"an event of the {scene} scene", is_reported)
        return time.monotonic() - began

    show("empty1.jpg")
    site = board.watch_alone(board.new_camera("http", "empty1.jpg").start().address + "/raw/now",
                             "--events", "{file: visits.jsonl, visits: true, classes: [person]}")
    delays = []
    for number in range(9):
        delays.append(time_until("visitor", 2 * number + 1))
        time_until("empty", 2 * number + 2)
    choice = next(line for line in site.lines if "detector's input" in line)
    median = statistics.median(delays)
    return median <= 2, f"a visitor is reported after {median:.1f} s, at most {max(delays):.1f} s (goal: 2 s); {choice}"


def is_same_object(a: dict[str, Any], b: dict[str, Any]) -> bool:
    shared = max(0, min(a["x2"], b["x2"]) - max(a["x1"], b["x1"])) * max(0, min(a["y2"], b["y2"]) - max(a["y1"], b["y1"]))
    areas = sum((box["x2"] - box["x1"]) * (box["y2"] - box["y1"]) for box in (a, b))
    return bool(a["label"] == b["label"] and shared >= 0.5 * (areas - shared))


def shape(board: Board) -> Verdict:
    board.ffmpeg("-i", board.options.scene, "-vf", "fps=1,crop=iw:'min(ih,iw*9/16)'", "-frames:v", 120, "-q:v", 2, "clip.avi")
    board.ffmpeg("-i", "clip.avi", "-frames:v", 1, "first.avi")
    boxes, models = [], []
    for size in f"{SIDE}x{SIDE}", str(SIDE):
        board.tideline(f"watch first.avi --save {size} --detector-size {size} --dashboard off --profile-time 0.2")
        (file,) = board.folder.glob(f"{size}/models/*.onnx")
        model = f"{size}/models/{file.name} --config {size}/model.yaml"
        board.tideline(f"run {model} --input clip.avi --drop none --events {size}.jsonl", timeout=600)
        boxes.append([event["answer"]["boxes"] for event in board.events(f"{size}.jsonl")])
        models.append(model)

    def run_ms(model: str) -> float:
        board.tideline(f"profile {model} --input {SIDE}/sample.jpg --time 1s --codecs none --out profile.json")
        return float(json.loads((board.folder / "profile.json").read_text())["whole_ms"])

    # In turns, because a host's speed drifts.
    ratio = statistics.median(run_ms(models[1]) / run_ms(models[0]) for _ in range(3))
    found = [any(is_same_object(box, other) for other in others)
             for pair in zip(*boxes, strict=True) for own, others in (pair, pair[::-1]) for box in own]
    return ratio <= 0.65 and statistics.mean(found) >= 0.97, (
        f"{ratio:.2f} of the time (goal: 0.65); {100 * statistics.mean(found):.1f} % of the {len(found)} boxes "
        "of both sizes have a match in the other (goal: 97 %)")


def main() -> None:
    parts = {part.__name__: part for part in (hub, age, visitor, shape, edits)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", metavar="PART")
    parser.add_argument("--model", type=Path, required=True, help="a YOLOX with its NAME.yaml beside it")
    parser.add_argument("--scene", type=os.path.abspath, required=True, help="a video")
    parser.add_argument("--empty", type=float, default=0, help="where it shows nobody for two seconds")
    parser.add_argument("--visitor", type=float, default=7, help="where one person moves for two seconds")
    parser.add_argument("--trace", default="fading", help="of the uplink in `edits`, such as a recording (traces.py)")
    parser.add_argument("--log", action="store_true", help="print the output of all processes")
    options = parser.parse_args()
    if unknown := set(options.parts) - set(parts):
        parser.error(f"unknown part: {unknown.pop()}")
    enter_network_namespace()
    has_missed = False
    for name in options.parts or parts:
        with Board(options) as board:
            is_met, figures = parts[name](board)
            print(f"- {name}: {'' if is_met else 'MISSED: '}{figures}", *(board.lines if options.log else ()), sep="\n", flush=True)
            has_missed = has_missed or not is_met
    sys.exit(has_missed)


if __name__ == "__main__":
    main()
