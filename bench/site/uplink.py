"""Uplink bytes of one camera with `--max-loss 3%` and all inference on the server, beside two scripts tuned with hindsight.

    bench/site/uplink.py --model yolox_nano.onnx ssdlite.onnx --scene vtest.avi room.mp4

Needs root, iproute2, and the Python of `tools/setup cases`. Each model has its NAME.yaml beside it. The figures are counts, so the
machine may be busy. Results are kept in --work: after a change of Tideline use --again, and after one of its encoder or of a script
remove that side's files. docs/internals/max-loss.md has the method.
"""
import argparse
import itertools
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import yaml
from clips import FITTED, FRAMES, JUDGED, MARGIN, Clip, cached
from harness import BINARY, wait_for
from link import Capacity
from processes import Processes
from report import table
from setting import CAMERA_HZ, DOWNLINK_KBIT, ONE_THREAD, PORT, RTT_S, SERVER_IP, Json, Options
from tuned_scripts import expert_script, plain_script, stream_mean, with_video

# As planned, the gateway cannot run the model.
SLOWDOWN = 100
FIRST_QUALITY = "h264:qp30"
RUN_S_MAX = 1800


def cluster_of(slowdown: int) -> Json:
    """Its link has too much room for a bottleneck to be fitted beside video."""
    return {"version": 2, "source": "gateway",
            "nodes": [{"name": "gateway", "tier": "edge", "address": f"127.0.0.1:{PORT}", "slowdown": slowdown},
                      {"name": "server", "tier": "cloud", "address": f"{SERVER_IP}:{PORT}"}],
            "links": [{"from": "gateway", "to": "server", "bandwidth": "500kbit/s", "rtt": f"{RTT_S}s"}]}


class ClipRun(Processes):
    """`tideline run` on a clip, with two nodes and a link that has room for everything."""

    def __init__(self, program: Path, clip: Clip, folder: Path, slowdown: int = SLOWDOWN) -> None:
        super().__init__(folder, Capacity("constant", DOWNLINK_KBIT), time.time())
        folder.mkdir(exist_ok=True)
        self.program, self.clip, self.events = program, clip, list[Json]()
        config = yaml.safe_load(clip.model.with_suffix(".yaml").read_text())
        config["output"]["steps"][0]["boxes"]["score_margin"] = MARGIN
        (self.folder / "model.yaml").write_text(yaml.safe_dump(config))
        (self.folder / "site.yaml").write_text(yaml.safe_dump(cluster_of(slowdown)))

    def add_event(self, event: Json) -> None:
        self.events.append(event | {"read_at": self.now()})

    def start_nodes(self, server: Path) -> None:
        self.start_server(server, "node", "--name", "server", "--store", "server", "--listen", f"{SERVER_IP}:{PORT}")
        self.start("gateway", self.program, "node", "--name", "gateway", "--store", "gateway", "--listen", f"127.0.0.1:{PORT}",
                   ready="listening on")

    def run(self, frames: int, *words: str) -> None:
        profile = self.clip.folder.with_name(f"{self.clip.model.stem}.profile.json")
        profiling = ["--measure-here", "--profile-time", "0.5s"]
        # A bottleneck needs a profile of its own.
        if "--keep-on-source" not in words:
            profiling = ["--profile", str(profile)] if profile.exists() else [*profiling, "--profile-out", str(profile)]
        self.start("run", self.program, "run", self.clip.model, "--config", "model.yaml", "--cluster", "site.yaml", *profiling,
                   "--input", self.clip.lossless_file(), "--max-loss", "3%", "--rate", CAMERA_HZ, "--drop", "none", "--warmup", 0,
                   "-n", frames, "--events", "-", *words)
        if self.processes["run"].wait(RUN_S_MAX) != 0:
            raise RuntimeError("".join(self.log[-5:]))
        wait_for("last event", lambda: len(self.events) >= frames)

    def options_file(self) -> Path:
        return next(self.folder.glob(".cache/tideline/max-loss/*/options.json"))

    def carried(self, first: int, last: int) -> int:
        """Between the events of those frames."""
        begin, end = (self.events[number]["read_at"] for number in (first, last))
        return sum(size for at, size, _ in self.uplink.carried if begin <= at < end)


def tideline_side(program: Path, clip: Clip, follows: bool) -> Json:
    """Events lack the boxes within the margin, so only the reference has those. That judges Tideline more strictly than the scripts."""
    with ClipRun(program, clip, clip.folder) as run:
        run.start_nodes(program)
        # At the gateway's planned speed, the encoder would make the camera's files look faster.
        run.run(FRAMES, "--limit", "upload=5kB", "--following", "on" if follows else "off")
    results = [[box | {"followed": event.get("followed")} for box in event["answer"]["boxes"]] for event in run.events[FITTED:]]
    key_frame, _ = next(iter(with_video(clip.frames[:1], FIRST_QUALITY)))
    mean = stream_mean(key_frame + run.carried(0, FITTED - 1), run.carried(FITTED - 1, FRAMES - 1))
    followed = statistics.mean(bool(run.events[number].get("followed")) for number in JUDGED)
    return {"quality": "steered", "bytes": mean, "followed": followed} | clip.scores(results)


SIDES: dict[str, tuple[str, Callable[[Path, Clip], Json]]] = {
    "script": ("Script", lambda _, clip: plain_script(clip)),
    "expert": ("Script with Tideline's encoder and a motion filter", lambda _, clip: expert_script(clip)),
    "inferred": ("Tideline without following", lambda program, clip: tideline_side(program, clip, False)),
    "tideline": ("Tideline", lambda program, clip: tideline_side(program, clip, True))}


def side_of(program: Path, clip: Clip, side: str) -> Json:
    """Empty if no quality keeps the agreement."""
    return dict(cached(clip.folder / f"{side}.json", lambda: SIDES[side][1](program, clip)))


def cell(own: Json, script: Json) -> str:
    if not own:
        return "none"
    size = f"{own['bytes']:,.0f} B" if own is script or not script else f"{own['bytes'] / script['bytes']:.2f}"
    return f"{size} at {own['quality']}; {100 * own['agreement']:.1f} ({100 * own['strict']:.1f})"


def summary(side: str, cases: list[Json]) -> Json:
    pairs = [(case[side], case["script"]) for case in cases if case[side] and case["script"]]
    ratios = [own["bytes"] / script["bytes"] for own, script in pairs] or [1]
    visits, missed, extra = (sum(own[key] for own, _ in pairs) for key in ("visits", "missed", "extra"))
    return {"Side": SIDES[side][0], "Cases": len(pairs), "Bytes over the script's": f"{statistics.geometric_mean(ratios):.2f}",
            "Largest": f"{max(ratios):.2f}", "Visits found": f"{visits - missed} of {visits}", "Extra": extra}


def parse_options() -> Options:
    def path(text: str) -> Path:
        return Path(text).resolve()

    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--model", type=path, nargs="+", required=True)
    parser.add_argument("--scene", type=path, nargs="+", required=True, help="video files, at least as wide as they are high")
    parser.add_argument("--side", nargs="+", default=list(SIDES), choices=SIDES)
    parser.add_argument("--work", type=path, default="build/uplink", help="folder for clips, logs and results")
    parser.add_argument("--again", action="store_true", help="repeat Tideline's runs, and keep the scripts' results")
    return parser.parse_args()


def enter_own_network() -> None:
    """Starts the script again, in a network namespace of its own."""
    if "TIDELINE_BENCH_ISOLATED" not in os.environ:
        environment = os.environ | ONE_THREAD | {"TIDELINE_BENCH_ISOLATED": "1"}
        os.execvpe("unshare", ["unshare", "-n", sys.executable, "-B", *sys.argv], environment)
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


def main() -> None:
    options, program = parse_options(), BINARY
    enter_own_network()
    sides, rows, cases = list(dict.fromkeys(["script", *options.side])), [], []
    for model, scene in itertools.product(options.model, options.scene):
        clip = Clip(scene, model, options.work)
        if options.again:
            for name in "inferred", "tideline":
                (clip.folder / f"{name}.json").unlink(missing_ok=True)
        cases.append(case := {side: side_of(program, clip, side) for side in sides})
        cells = {SIDES[side][0]: cell(case[side], case["script"]) for side in sides}
        rows.append({"Model": model.stem, "Scene": scene.stem} | cells)
    print(table(summary(side, cases) for side in sides) + table(rows), end="")


if __name__ == "__main__":
    main()
