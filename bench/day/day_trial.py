"""What a detector with `--max-loss 3%` finds and sends over a camera's day. Needs `tools/setup cases`; the machine may be busy.

    day_trial.py make DAY --clip vtest.avi --model yolox_nano.onnx --crop 250 20 500
    day_trial.py judge DAY... --side script budget budget:quantiser.down=0

`judge` prints a line of JSON for each day and side. Bytes are those towards the server, for one frame and with all headers.

    script    every frame through x264, at the highest even rate factor that reaches 97 % on this very day
    budget    `tideline run` from a gateway to a server. The outcome of each check comes ten frames late
    video     the same with --following off
    filtered  `budget` behind the motion filter
    jpeg      the motion filter without a budget
    alone     the budget without a server
    exact     neither; it differs from the reference only by its conversion of colours

After a colon, a side takes changes of the budget's settings (src/runtime/budget/settings.h).
"""
import argparse
import json
import os
import pathlib

import numpy
from days import RATE_HZ, Day, decoded, detect_in, encode, read_clip, restless_night, visited_day
from detectors import HEIGHT, WIDTH, Box, Detector, Results, write_resized
from harness import Proxy, Workspace, write_json
from scores import agreement, scores_of

# TCP and IP. A script's frame has a length, one segment's header, and the acknowledgement of its reply.
SEGMENT_BYTES, HEADER_BYTES, SCRIPT_HEADER_BYTES = 1448, 52, 113
BUDGET = "--max-loss 3%"
SERVER = "--cluster site.yaml --profile profile.json"
# `run` takes the fastest plan, so the limit rules out whole frames.
VIDEO = f"{BUDGET} {SERVER} --limit upload=3kB"
SIDES = {"budget": f"model.yaml {VIDEO}", "video": f"model.yaml {VIDEO} --following off", "filtered": f"filtered.yaml {VIDEO}",
         "jpeg": f"filtered.yaml {SERVER} --cuts 0", "alone": f"model.yaml {BUDGET}", "exact": "model.yaml"}


class Uplink(Proxy):
    """Counts a header for each segment, and for the acknowledgement of each reply."""

    headers = 0

    def passes(self, data: bytes, sent_bytes: int) -> bool:
        self.headers += HEADER_BYTES * (1 + len(data) // SEGMENT_BYTES)
        return True

    def total(self) -> int:
        return self.headers + sum(map(len, self.sent))


def run_script(day: Day) -> tuple[Results, dict[str, float]]:
    detect, video = Detector(day.folder / "model.onnx"), day.folder / "script.mp4"
    for rate_factor in range(34, 10, -2):
        sizes = encode(video, decoded(day.folder / "day.mp4"), f"crf={rate_factor}:keyint=infinite:psy=0")
        results = detect_in(video, detect)
        if (reached := agreement(day.reference, results)) is None or reached >= 96.5:
            break
    sent = sum(size + SCRIPT_HEADER_BYTES + HEADER_BYTES * (size // SEGMENT_BYTES) for size in sizes)
    return results, {"bytes": round(sent / len(sizes)), "rate_factor": rate_factor}


def run_tideline(day: Day, side: str) -> tuple[Results, dict[str, float]]:
    name, _, settings = side.partition(":")
    model = "model.onnx --input day.mp4 --threads 1"
    with Workspace(day.folder) as site:
        site.environment = os.environ | {"XDG_CACHE_HOME": str(day.folder / "cache"),
                                         "TIDELINE_BUDGET_SETTINGS": f"check_delay=10,{settings}"}
        gateway, server = (site.new_node(node, "--threads", 1).start() for node in ("gateway", "server"))
        uplink = site.enter_context(Uplink(server.address))
        write_json(day.folder / "site.yaml", {
            "version": 2, "source": "gateway",
            "nodes": [{"name": "gateway", "tier": "edge", "address": gateway.address, "slowdown": 30},
                      {"name": "server", "tier": "cloud", "address": uplink.address}],
            "links": [{"from": "gateway", "to": "server", "bandwidth": "700kbit/s", "rtt": "50ms"}]})
        if not (day.folder / "profile.json").exists():
            site.tideline(f"plan {model} --bandwidth 1Mbit/s --profile-time 0.3s --profile-out profile.json", timeout=3600)
        run = f"run {model} --drop none --warmup 0 --events - --config {SIDES[name]}"
        # The first run uploads the model.
        site.tideline(f"{run} -n 1", timeout=3600)
        before = uplink.total()
        done = site.tideline(run, timeout=3600)
        sent = uplink.total() - before
    (day.folder / f"{side}.log").write_text(done.stdout + done.stderr)
    events = [json.loads(line) for line in done.stdout.splitlines() if line.startswith("{")]
    results: Results = [[] for _ in day.reference]
    for event in events:
        results[round(event["position_ms"] * RATE_HZ / 1e3)] = [
            Box(*(box[key] for key in ("x1", "y1", "x2", "y2", "class", "score"))) for box in event["answer"]["boxes"]]
    return results, {"bytes": round(sent / len(results)), "runs": round(sum("repeated" not in event for event in events) / len(results), 2)}


def make(options: argparse.Namespace) -> None:
    options.day.mkdir(parents=True)
    write_resized(options.model, options.day)
    detect, clip = Detector(options.day / "model.onnx"), read_clip(options.clip, options.crop, options.step)
    random = numpy.random.default_rng(options.seed)
    kinds = {"visits": visited_day(clip, detect, random), "restless": restless_night(clip, random),
             "plain": ((frame, "day", Box(0, 0, WIDTH, HEIGHT)) for frame in clip)}
    Day.write(options.day, kinds[options.kind], detect)


def judge(options: argparse.Namespace) -> None:
    for folder in options.days:
        day = Day.read(folder.resolve())
        for side in options.side:
            results, costs = run_script(day) if side == "script" else run_tideline(day, side)
            print(json.dumps({"day": folder.name, "side": side, **costs, **scores_of(day, results)}), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    commands = parser.add_subparsers(required=True)
    making, judging = commands.add_parser("make"), commands.add_parser("judge")
    making.set_defaults(command=make)
    making.add_argument("day", type=pathlib.Path, help="a new folder")
    making.add_argument("--clip", type=pathlib.Path, required=True, help="of a fixed camera")
    making.add_argument("--model", type=pathlib.Path, required=True, help="YOLOX or SSDLite, with NAME.yaml beside it")
    making.add_argument("--kind", choices=["visits", "plain", "restless"], default="visits",
                        help="visits in changing light, the clip as it is, or an empty night with specks in the air")
    making.add_argument("--crop", type=int, nargs=3, metavar=("LEFT", "TOP", "WIDTH"))
    making.add_argument("--step", type=int, help="use one of so many frames (default: five a second)")
    making.add_argument("--seed", type=int, default=1)
    judging.set_defaults(command=judge)
    judging.add_argument("days", type=pathlib.Path, nargs="+")
    judging.add_argument("--side", nargs="+", required=True)
    options = parser.parse_args()
    options.command(options)


if __name__ == "__main__":
    main()
