"""Processor time per camera frame, and memory, of `fleet up` with two nodes, against ffmpeg piped into ONNX Runtime (baseline.py).

    tools/setup cases && build/cases-venv/bin/python bench/camera/cost.py [--size 640x360 --fps 25] [--model yolov8n.onnx]

Both sides read the same synthetic H.264 video from an RTSP server on loopback, in alternating runs. All processes of a side count,
and the server does not. Prints a row of a Markdown table with the medians. The program is $TIDELINE_BINARY.
"""
import argparse
import contextlib
import json
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass

import numpy
import onnx
from harness import BINARY, Camera, Child, Node
from onnx import TensorProto, helper, numpy_helper

HERE = pathlib.Path(__file__).resolve().parent
HEADER = ("| Camera | Model | Tideline, ms a frame | Baseline | Ratio (range) | PSS, MiB | Baseline's PSS | PSS ratio |\n"
          "|---|---|---|---|---|---|---|---|")
CLIP_S, KEY_FRAME_S, WARM_UP_S, START_LIMIT_S = 4, 2, 4, 120
EVENTS = pathlib.Path("events.jsonl")
# Further keys of `input` and `boxes` in model.yaml.
FORMATS: dict[str, tuple[dict[str, object], dict[str, object]]] = {
    "yolov8": ({}, {}), "yolox": ({"channels": "bgr", "mean": 0, "std": 1 / 255}, {"strides": [8, 16, 32]})}


@dataclass
class Cost:
    ms: float
    mebibytes: float
    rate: float


def write_trivial_model(side: int) -> str:
    """With the input and output of a YOLOv8, one box, and next to no work."""
    boxes = numpy.zeros((1, 5, 64), numpy.float32)
    boxes[0, :, 0] = side / 2, side / 2, side / 4, side / 4, 0.9
    constants = {"boxes": boxes, "weight": numpy.full((1, 3, 1, 1), 0.01, numpy.float32), "row": numpy.array([1, 1, 64])}
    nodes = [helper.make_node("Conv", ["images", "weight"], ["grid"], strides=[-(-side // 8)] * 2),
             helper.make_node("Reshape", ["grid", "row"], ["noise"]), helper.make_node("Add", ["noise", "boxes"], ["output0"])]
    graph = helper.make_graph(nodes, "trivial", [helper.make_tensor_value_info("images", TensorProto.FLOAT, [1, 3, side, side])],
                              [helper.make_tensor_value_info("output0", TensorProto.FLOAT, boxes.shape)],
                              [numpy_helper.from_array(value, name) for name, value in constants.items()])
    onnx.save(helper.make_model(graph, ir_version=7, opset_imports=[helper.make_opsetid("", 13)]), "trivial.onnx")
    return os.path.abspath("trivial.onnx")


def write_video(options: argparse.Namespace) -> None:
    """A photograph, something that moves, and sensor noise: High profile without B-frames, at a camera's usual bit rate."""
    width, height = options.size
    bits = "4M" if height > 720 else "512k"
    scene = (f"[0]scale={width}:{height},setsar=1,format=yuv420p,loop=-1:1[still];"
             "[still][1]overlay=x=t*W/6:y=H/2,noise=c0_strength=4:c0_flags=t")
    ffmpeg = ["ffmpeg", "-nostdin", "-v", "error"]
    subprocess.run([*ffmpeg, "-framerate", str(options.fps), "-i", options.photo, "-f", "lavfi", "-i",
                    f"testsrc2=size={width // 4}x{height // 3}:rate={options.fps}", "-filter_complex", scene, "-t", str(CLIP_S),
                    "-c:v", "libx264", "-preset", "superfast", "-bf", "0", "-g", str(KEY_FRAME_S * options.fps),
                    "-b:v", bits, "-maxrate", bits, "-bufsize", bits, "clip.mp4"], check=True)
    loops = (START_LIMIT_S + WARM_UP_S + options.seconds) // CLIP_S
    subprocess.run([*ffmpeg, "-stream_loop", str(loops), "-i", "clip.mp4", "-c", "copy", "video.mp4"], check=True)


def with_descendants(processes: list[Child]) -> list[int]:
    pids = [process.pid for process in processes]
    for pid in pids:
        for children in pathlib.Path(f"/proc/{pid}/task").glob("*/children"):
            with contextlib.suppress(FileNotFoundError):
                pids += map(int, children.read_text().split())
    return pids


def processor_seconds(pid: int) -> float:
    # Linux's id of another process's clock, as clock_getcpuclockid() returns it. /proc has only whole ticks.
    return time.clock_gettime((~pid << 3) | 2)


def pss_mebibytes(pid: int) -> float:
    words = pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text().split()
    return int(words[words.index("Pss:") + 1]) / 1024


def await_event(processes: list[Child], key: str = "boxes", file: pathlib.Path = EVENTS) -> int:
    """Returns the number of events with that key, right after a new one."""
    size, deadline = file.stat().st_size, time.monotonic() + START_LIMIT_S
    while file.stat().st_size == size:
        if time.monotonic() > deadline or any(process.poll() is not None for process in processes):
            sys.exit("no events arrive")
        time.sleep(0.01)
    return file.read_bytes().count(f'"{key}"'.encode())


def measure(processes: list[Child], seconds: int, key: str = "boxes", file: pathlib.Path = EVENTS) -> Cost:
    await_event(processes, file=file)
    time.sleep(WARM_UP_S)
    pids = with_descendants(processes)
    events, used, began = await_event(processes, key, file), sum(map(processor_seconds, pids)), time.monotonic()
    time.sleep(seconds)
    events, used = await_event(processes, key, file) - events, sum(map(processor_seconds, pids)) - used
    return Cost(1e3 * used / events, sum(map(pss_mebibytes, pids)), events / (time.monotonic() - began))


def write_yaml(name: str, value: object) -> None:
    pathlib.Path(name).write_text(json.dumps(value), encoding="utf-8")


@contextlib.contextmanager
def running_fleet(options: argparse.Namespace, url: str,
                  *flags: str) -> Iterator[tuple[list[Child], Child, str]]:
    """Yields the nodes, `fleet up` as soon as it is started, and the fleet's file."""
    EVENTS.write_bytes(b"")
    # The video is a loop, which within a shorter timeout would look like a camera that hangs.
    camera = {"address": url, "timeout": "1h"}
    write_yaml("cameras.yaml", {"camera": camera})
    with contextlib.ExitStack() as stack:
        state = stack.enter_context(tempfile.TemporaryDirectory(dir="."))
        tiers = {"gateway": "edge", "server": "cloud"}
        nodes = [stack.enter_context(Node(name, "--cameras", "cameras.yaml", store=f"{state}/{name}")) for name in tiers]
        write_yaml(f"{state}/site.yaml", {
            "version": 2, "links": [{"from": "gateway", "to": "server", "bandwidth": "1Gbit/s", "rtt": "1ms", "metered": False}],
            "nodes": [{"name": name, "tier": tiers[name], "address": node.address}
                      for name, node in zip(tiers, nodes, strict=True)]})
        pixels, boxes = FORMATS[options.format]
        write_yaml(f"{state}/model.yaml", {
            "version": 1, "input": {"size": options.input or [options.side] * 2, "resize": "letterbox", **pixels},
            "output": {"steps": [{"boxes": {"format": options.format, "score": 0.25, **boxes}}, {"nms": {"iou": 0.45}}]}})
        write_yaml(f"{state}/fleet.yaml", {
            "version": 1, "cluster": "site.yaml", "models": [{"name": "model", "file": options.model, "config": "model.yaml"}],
            "tasks": [{"name": "task", "model": "model", "source": "gateway", "rate": f"{options.rate}/s", "deadline": "5s",
                       "frames": {"camera": "camera"} if options.node_reads else camera}],
            "events": [{"file": str(EVENTS.resolve())}]})
        fleet = stack.enter_context(Child(BINARY, "-q", "fleet", "up", f"{state}/fleet.yaml", "--dashboard", "127.0.0.1:0",
                                          *flags, stdout=subprocess.DEVNULL, start_new_session=True))
        yield [node.process for node in nodes if node.process], fleet, f"{state}/fleet.yaml"


@contextlib.contextmanager
def running_baseline(options: argparse.Namespace, url: str) -> Iterator[Child]:
    arguments = map(str, (options.model, options.side, *options.size, options.rate, url, options.format))
    with EVENTS.open("wb") as events, Child(sys.executable, str(HERE / "baseline.py"), *arguments,
                                            stdout=events, start_new_session=True) as script:
        yield script


@contextlib.contextmanager
def running_camera() -> Iterator[str]:
    with Camera("rtsp", "--video", "video.mp4", "--seconds", 7200) as camera:
        yield camera.address


def run_tideline(options: argparse.Namespace, url: str) -> Cost:
    with running_fleet(options, url, "--profile-time", "1") as (nodes, fleet, _):
        return measure([*nodes, fleet], options.seconds)


def run_baseline(options: argparse.Namespace, url: str) -> Cost:
    with running_baseline(options, url) as script:
        return measure([script], options.seconds)


def parse_size(text: str) -> list[int]:
    width, height = map(int, text.split("x"))
    return [width, height]


def parse_options(description: str | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--model", type=os.path.abspath, help="a detector as ONNX; default: a trivial model")
    parser.add_argument("--format", choices=FORMATS, default="yolov8", help="of --model")
    parser.add_argument("--side", type=int, default=320, help="of the model's square input")
    parser.add_argument("--input", type=parse_size, help="another input size for Tideline alone, such as 320x192")
    parser.add_argument("--size", type=parse_size, default=[1920, 1080], help="of the camera")
    parser.add_argument("--fps", type=int, default=15, help="of the camera")
    parser.add_argument("--rate", type=int, default=5, help="results per second")
    parser.add_argument("--photo", type=os.path.abspath, default="build/third_party/photos/china.jpg", help="the scene")
    parser.add_argument("--node-reads", action="store_true", help="the gateway reads the camera instead of `fleet up`")
    parser.add_argument("--seconds", type=int, default=12, help="of each measurement")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--header", action="store_true", help="print the table's header first")
    return parser.parse_args()


def main() -> None:
    options = parse_options(__doc__)
    name = pathlib.Path(options.model).stem if options.model else "trivial"
    rounds = []
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
        os.environ.update(XDG_CACHE_HOME=folder, OPENBLAS_NUM_THREADS="1")
        options.model = options.model or write_trivial_model(options.side)
        write_video(options)
        with running_camera() as url:
            for number in range(options.rounds):
                order = (run_baseline, run_tideline) if number % 2 else (run_tideline, run_baseline)
                costs = {side: side(options, url) for side in order}
                # A side that skips frames pays for decoding them with fewer results.
                if all(abs(cost.rate / options.rate - 1) < 0.1 for cost in costs.values()):
                    rounds.append((costs[run_tideline], costs[run_baseline]))
    if not rounds:
        sys.exit("in no round did both sides keep the rate: use an idle machine, or a lower --rate")
    median = statistics.median
    ratios = [ours.ms / theirs.ms for ours, theirs in rounds]
    cells = ["{}x{}".format(*options.size) + (", read by a node" if options.node_reads else ""),
             name + (" at {}x{}".format(*options.input) if options.input else ""),
             *(f"{median(pair[side].ms for pair in rounds):.1f}" for side in (0, 1)),
             f"{median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})",
             *(f"{median(pair[side].mebibytes for pair in rounds):.0f}" for side in (0, 1)),
             f"{median(ours.mebibytes / theirs.mebibytes for ours, theirs in rounds):.2f}"]
    if options.header:
        print(HEADER)
    print(f"| {' | '.join(cells)} |")


if __name__ == "__main__":
    main()
