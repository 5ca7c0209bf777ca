"""Runs of `fleet up` on two node processes, with an emulated slowdown and uplink."""
import collections
import contextlib
import datetime
import json
import os
import pathlib
import shutil
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator

from grid import admission
from product import BINARY, DEADLINE_MS, DOWNLINK, RTT_MS, Budget, Site, image_codec, variant_name, write_frames
from rivals import judge
from scene import JUDGED, Array, Box, Json, agreement

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "tests" / "chaos"))

from processes import Service, wait_for  # noqa: E402

WARM_UP_S, COUNTED_S = 5, 30
FRAMES_BEFORE, FRAMES_AFTER = 200, 1000
RECOVERY_LOAD = 0.9


def read_events(folder: pathlib.Path) -> list[Json]:
    return [json.loads(line) for line in (folder / "events.jsonl").read_text().split("\n")[:-1]]


def boxes_of(event: Json) -> list[Box]:
    if "classes" in event["answer"]:
        return [[0, 0, 1, 1, event["answer"]["classes"][0]["class"]]]
    return [[box[key] for key in ("x1", "y1", "x2", "y2", "class")] for box in event["answer"]["boxes"]]


@contextlib.contextmanager
def processes(folder: pathlib.Path, site: Site, uplink: str) -> Iterator[list[str]]:
    """Their log, from the first event on."""
    with contextlib.ExitStack() as stack:
        log: list[str] = []

        def start(name: str, ready: str, *words: object) -> None:
            service = Service(name, [BINARY, *words], ready, lambda _, line: log.append(line), folder)
            stack.callback(service.close)
            service.start()

        link = f"server=rtt:{RTT_MS}ms,bandwidth:{uplink},back:{DOWNLINK}"
        for name, words in ("gateway", ["--slowdown", str(site.slowdown), "--link", link]), ("server", []):
            start(name, "listening on", "node", "--name", name, "--store", name, "--listen", "127.0.0.1:0", "--workers",
                  site.cores, *words)
        (folder / "site.yaml").write_text(json.dumps(site.cluster(*(line.split()[-1] for line in log if "listening on" in line))))
        (folder / "events.jsonl").write_text("")
        start("fleet", "tasks run", "fleet", "up", "fleet.yaml", "--dashboard", "off", "--state", f"{time.time_ns()}.state")
        wait_for("no event", lambda: read_events(folder))
        yield log


@contextlib.contextmanager
def running(budget: Budget, site: Site, frames: Iterable[Array], rate_hz: float,
            cameras: int = 0) -> Iterator[tuple[pathlib.Path, list[str]]]:
    """The fleet's folder and log."""
    with tempfile.TemporaryDirectory() as name:
        budget.install(folder := pathlib.Path(name))
        budget.write_fleet(folder, site.cluster(), rate_hz, cameras)
        write_frames(folder / "frames", budget.scene.frames("later")[:1])
        # Over the narrow uplink, the models would take minutes to reach the server.
        with processes(folder, site, "1Gbit/s"):
            shutil.rmtree(folder / "frames")
        write_frames(folder / "frames", frames)
        with processes(folder, site, f"{site.mbit_s}Mbit/s") as log:
            yield folder, log
        (budget.folder / f"run-{site.slowdown}-{site.mbit_s}.log").write_text("\n".join(log))


def confirm(budget: Budget, cell: Site) -> Json:
    """Runs what a site with half the cores and half the uplink admits, and doubles the results that were in time."""
    site = Site(cell.slowdown, cell.mbit_s / 2, cell.cores // 2)
    offered_hz = admission(budget, site)["rate_hz"]
    with running(budget, site, budget.scene.frames("later"), offered_hz) as (folder, _):
        begin = time.time() + WARM_UP_S
        time.sleep(WARM_UP_S + COUNTED_S + 2 * DEADLINE_MS / 1e3)
        events = [event for event in read_events(folder) if event["latency_ms"] <= DEADLINE_MS
                  and 0 <= datetime.datetime.fromisoformat(event["time"]).timestamp() - begin < COUNTED_S]
    truth = budget.scene.truth("later")
    return {"slowdown": cell.slowdown, "mbit_s": cell.mbit_s, "offered_hz": 2 * offered_hz,
            "rate_hz": 2 * len(events) / COUNTED_S,
            "agreement": agreement((truth[event["number"] % JUDGED] for event in events), map(boxes_of, events)),
            "results": collections.Counter(event.get("variant", "exact") for event in events), "load": os.getloadavg()[0]}


def recover(budget: Budget, site: Site, view: str) -> Json:
    """Changes one camera's view, and counts its frames until the checks withdraw an option."""
    scene = budget.scene
    frames = [*scene.frames("later")] * (FRAMES_BEFORE // JUDGED) + [*scene.frames(view)] * (FRAMES_AFTER // JUDGED)
    rate_hz = RECOVERY_LOAD * admission(budget, site)["rate_hz"]
    with running(budget, site, frames, rate_hz, cameras=1) as (folder, log):
        end = time.monotonic() + len(frames) / rate_hz
        while not (has_withdrawn := any("stepping back" in line for line in log)) and time.monotonic() < end:
            time.sleep(0.1)
        events = [event for event in read_events(folder) if FRAMES_BEFORE <= event["number"] < len(frames)]
        time.sleep(1)
        options = json.loads(next(folder.glob("site.yaml.profiles/max-loss/*/options.json")).read_text())["options"]
    if not events:
        raise RuntimeError("an option was withdrawn before the view changed: run the stage again")
    truth = scene.truth(view)
    remaining = [judge(scene, budget.files[variant_name(option)], image_codec(option), view)["agreement"]
                 for option in options if option["is_within_budget"]]
    watched = events[-1]["number"] + 1 - FRAMES_BEFORE
    return {"view": view, "watched": watched, "frames": watched if has_withdrawn else None,
            "remaining": min(remaining, default=1),
            "agreement": agreement((truth[event["number"] % JUDGED] for event in events), map(boxes_of, events)),
            "results": collections.Counter(event.get("variant", "exact") for event in events)}
