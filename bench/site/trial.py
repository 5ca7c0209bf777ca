"""Live cameras on a slow gateway behind a cellular uplink: Tideline beside two hand-written scripts, as black boxes.

    bench/site/trial.py --scene vtest.avi --model yolox_nano.onnx --trace constant fading driving:7 recorded.txt

Needs root, iproute2, and the Python of `tools/setup cases`. $TIDELINE_BINARY is the program, and DIR is --work. The model is a
YOLOX or an SSD with its NAME.yaml beside it. Runs follow each other in private network namespaces. To stay well under one core, a
YOLOX sees the central 256 x 256 pixels of its usual input: the same weights and object sizes. `--crop 0` gives it all.

Sides
    tideline  `fleet up` with `max_loss: 3%`. The cluster file states the true slowdown and the uplink's mean rate.
    inferred  The same with `following: off`, so that every result on time comes from the model.
    video     Sends scaled H.264 at one quality, and skips frames while its socket is backed up.
    hybrid    The same, but runs a frame on the gateway whenever that is idle.
    cold      Tideline with empty stores, until it has settled. `tideline` restarts from what this leaves in DIR, and runs it
              first for each version of the program. With --no-cold it prepares the site over a fast link instead, unscored.

A run has a warm-up at the mean rate, then the trace, scaled to that mean. All sides see the same frames at the same point of the
trace. traces.py describes the generated traces.

Scores (printed, and appended to DIR/scores.jsonl; logs and a timeline are in DIR/runs)
    on_time       offered frames whose event was read within the deadline of the camera sending them
    followed      the part of on_time whose boxes were moved by optical flow; `inferred` counts no such event as on time
    agreement     of those events with onnxruntime: boxes of both sides that have a partner of their class at an overlap of 0.5
    uplink_kb     IP bytes that crossed the uplink; link_use is their share of its capacity
    silence_s     the longest time in which one camera had no result on time
    full_rate_s   from the start until the first 10 s with 90 % of each camera's frames on time
    cpu_wait      seconds that gateway and server waited for a core, per second of computing. Above 1 the run is not valid

The slowdown is emulated as a node does it, by sleeping. The scripts pay for coding on the gateway's one core. Tideline's checks are
not slowed, nor is the fit that it starts after 30 s without enough capacity.
The scripts' server has the model from the start.
"""
import argparse
import itertools
import json
import os
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from cameras import Scene
from harness import BINARY, tideline
from judge import cropped_model, with_margin
from link import Capacity
from processes import Run
from report import site_tables
from rivals import ScriptGateway, script_server
from scores import score_of
from setting import DEADLINE_S, DOWNLINK_KBIT, ONE_THREAD, Json, Options, key_of, sleep_until
from traces import KINDS, rates_of

SCRIPT_WARM_UP_S = 7  # They reach their full rate within 2 s.
TIDELINE_SIDES = ("tideline", "inferred")


def settle(run: Run, until: float) -> bool:
    """Waits until Tideline's status has shown no preparation for 10 s."""
    busy_at = run.now()
    while run.now() < until:
        time.sleep(5)
        if run.is_preparing():
            busy_at = run.now()
        elif run.now() - busy_at > 10:
            return True
    return False


def cold_start(options: Options, scene: Scene, trace: str, folder: Path) -> Json:
    with Run(options, scene, folder, Capacity(trace, options.kbit, options.duration), 0) as run:
        run.start_tideline()
        has_settled = settle(run, options.cold_limit)
        score = score_of(run, int(run.now() - DEADLINE_S)) | {"has_settled": has_settled}
        if not has_settled:  # Later runs still need a prepared site.
            run.uplink.capacity = Capacity("constant", DOWNLINK_KBIT)
            score["has_settled_on_fast_link"] = settle(run, 2 * options.cold_limit)
    keep_prepared(options, folder)
    return score


def prepare_quickly(options: Options, scene: Scene) -> None:
    with tempfile.TemporaryDirectory(dir=options.work) as folder:
        with Run(options, scene, Path(folder), Capacity("constant", DOWNLINK_KBIT), 0) as run:
            run.start_tideline()
            if not settle(run, options.cold_limit):
                sys.exit(f"the site has not settled:\n{''.join(run.log[-5:])}")
        keep_prepared(options, Path(folder))


def keep_prepared(options: Options, folder: Path) -> None:
    shutil.rmtree(prepared_site(options), ignore_errors=True)
    shutil.copytree(folder, prepared_site(options), ignore=shutil.ignore_patterns("*.txt", "status.jsonl", "fleet.*", "max-loss"))


def warm_run(options: Options, scene: Scene, trace: str, folder: Path, side: str) -> Json:
    is_tideline = side in TIDELINE_SIDES
    if is_tideline:
        shutil.copytree(prepared_site(options), folder, dirs_exist_ok=True)
    warm_up = options.warm_up if is_tideline else SCRIPT_WARM_UP_S
    with Run(options, scene, folder, Capacity(trace, options.kbit, options.duration), warm_up) as run:
        run.counts_followed = side != "inferred"
        if is_tideline:
            run.start_tideline(follows=run.counts_followed)
            for moment in range(0, options.duration + 1, 10):
                sleep_until(run.zero + moment)
                run.status()
        else:
            run.start_script(side)
        sleep_until(run.zero + options.duration + DEADLINE_S)
        return score_of(run, options.duration)


def prepared_site(options: Options) -> Path:
    version = tideline("--version", program=options.program).stdout
    return Path(options.work, "prepared-" + key_of(options.scene, options.model, options.cameras, options.max_loss, version))


def cpu_seconds() -> float:
    return float(sum(sum(resource.getrusage(who)[:2]) for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN)))


def measure(options: Options, scene: Scene, trace: str, side: str) -> str:
    folder = options.work / "runs" / f"{time.strftime('%m%d-%H%M%S')}-{side}-{Path(trace).stem.replace(':', '-')}"
    before = cpu_seconds()
    folder.mkdir(parents=True)
    score = cold_start(options, scene, trace, folder) if side == "cold" else warm_run(options, scene, trace, folder, side)
    setting = {key: getattr(options, key) for key in ("kbit", "stated_kbit", "slowdown", "crf", "fleet_words")}
    line = json.dumps({"side": side, "trace": Path(trace).stem, **score, "cpu_s": round(cpu_seconds() - before), **setting})
    print(line, file=sys.stderr if options.table else sys.stdout, flush=True)
    with open(options.work / "scores.jsonl", "a") as file:
        print(line, file=file)
    return line


def parse_options() -> Options:
    def path(text: str) -> Path:
        return Path(text).resolve()

    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--scene", type=path, required=True, help="a video file")
    add("--model", type=path, required=True)
    add("--work", type=path, default="build/site", help="folder for caches, logs and scores")
    add("--program", type=path, default=BINARY)
    add("--trace", nargs="+", default=["constant", *KINDS], help="these names, NAME:SEED, or files (traces.py)")
    add("--repeat", type=int, default=1, help="runs of each side on each trace")
    add("--table", action="store_true", help="print the medians as a Markdown table instead of the JSON lines")
    add("--side", nargs="+", default=[*TIDELINE_SIDES, "hybrid"], choices=["cold", *TIDELINE_SIDES, "video", "hybrid"])
    add("--duration", type=int, default=60, help="counted seconds")
    add("--warm-up", type=int, default=22, help="seconds from Tideline's start to the trace")
    add("--no-cold", action="store_true", help="do not measure the cold start, which mostly waits for the model's upload")
    add("--cold-limit", type=int, default=1200, help="counted seconds of a cold start, at most")
    add("--kbit", type=int, default=250, help="the uplink's mean rate")
    add("--stated-kbit", type=int, help="the rate in the cluster file, if it is another")
    add("--cameras", type=int, default=3)
    add("--crop", type=int, default=256, help="side of a YOLOX's input, a multiple of 32; 0 keeps the model's")
    add("--gateway-ms", type=float, default=125, help="the model's time on the gateway, which sets the slowdown on any machine")
    add("--slowdown", type=float, help="instead of --gateway-ms")
    add("--max-loss", default="3%")
    add("--margin", type=float, default=0, help="Tideline's `score_margin`; `agreement` stays strict")
    add("--crf", type=int, default=27, help="the scripts' quality; choose it for each scene and model by `agreement`")
    add("--congestion", default="cubic", help="TCP's congestion control")
    add("--fleet-words", default="", help="further options of `fleet up`")
    add("--role", help=argparse.SUPPRESS)
    options = parser.parse_args()
    for trace in options.trace:
        try:
            rates_of(trace, options.duration)
        except (OSError, ValueError) as error:
            parser.error(f"--trace {trace}: {error}")
    return options


def run_trials(options: Options) -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    options.work.mkdir(parents=True, exist_ok=True)
    whole_model = options.model
    options.model = with_margin(cropped_model(whole_model, options.crop, options.work), options.margin, options.work)
    scene = Scene.load(options.scene, whole_model, options.model, options.work)
    options.slowdown = options.slowdown or max(1, round(options.gateway_ms / scene.model_ms, 1))
    lines = []
    for _, trace, side in itertools.product(range(options.repeat), options.trace, options.side):
        if side in TIDELINE_SIDES and not prepared_site(options).exists():
            if options.no_cold:
                prepare_quickly(options, scene)
            else:
                lines.append(measure(options, scene, "constant", "cold"))
        lines.append(measure(options, scene, trace, side))
    if options.table:
        print(site_tables(lines), end="")


def main() -> None:
    options = parse_options()
    if options.role is None:
        command = ["unshare", "-n", sys.executable, "-B", *sys.argv, "--role", "trial"]
        os.execvpe(command[0], command, os.environ | ONE_THREAD)
    elif options.role == "trial":
        run_trials(options)
    elif options.role == "server":
        script_server(options)
    else:
        ScriptGateway(options).run()


if __name__ == "__main__":
    main()
