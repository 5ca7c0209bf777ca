"""Gives the same options to each entry point in its own spelling, and collects what can be observed."""
import dataclasses
import json
import pathlib
import shutil
import signal

import numpy
import zmq
from checks import require
from harness import TIMEOUT_S, wait_for, write_json
from option_site import PIXELS, SIZE

ENTRIES = RUN, SERVE, DETECTOR, LIBRARY, WATCH, FLEET = "run", "serve", "detector", "library", "watch", "fleet"
EVENTS = "out/events.jsonl"


@dataclasses.dataclass
class Task:
    options: dict  # by flag without dashes; True is a switch, and a list repeats the option
    model: str = "net"
    cluster: str | None = "site"
    source: str | None = None  # a video, or the name of a camera
    results: int = 2
    config: dict = dataclasses.field(default_factory=dict)  # added to model.yaml, for refusals
    more_sources: tuple = ()  # cameras, for `watch`


@dataclasses.dataclass
class Outcome:
    log: str
    boxes: list  # of the last result
    events: list
    report: dict  # of `run`
    requests: dict  # by node
    sent: float  # bytes per request of the server
    files: list  # new ones, in any subfolder


def pairs(options):
    return [(name, each) for name, value in options.items() for each in (value if isinstance(value, list) else [value])]


def write_fleet(site, task, source):
    keys = {"name": "task", "model": task.model, "source": "gateway", "rate": 5, "deadline": "30s"}
    keys |= {"frames": source} if source else {}
    if "private" in task.options:  # a request takes half a second
        keys["rate"] = 0.5
    models = [{"name": task.model, "file": f"{task.model}.onnx", "input": "frame.jpg"}]
    if task.config:
        models[0]["config"] = f"{task.model}.yaml"
    for name, value in task.options.items():
        key = name.replace("-", "_")
        if name == "then":
            models.append({"name": "second", "file": value})
            keys["then"] = {"model": "second", "rate": 20}
        elif name.startswith("then-") and "then" in keys:
            keys["then"][key.removeprefix("then_")] = [value] if name == "then-classes" else value
        elif name == "zone":
            zone, points = value.split("=")
            keys["zones"] = {zone: numpy.reshape(json.loads(f"[{points}]"), (-1, 2)).tolist()}
        elif name in ("events", "answers"):
            keys[key] = value if isinstance(value, list) else [{"file": value}]
        else:
            keys |= {key: value} | ({"tolerance": 0.01} if name == "codec" else {})
    # A refused model would otherwise start in the version of an earlier cell.
    shutil.rmtree(site.folder / "fleet.yaml.state.models", ignore_errors=True)
    write_json(site.folder / "fleet.yaml",
               {"version": 1, "cluster": f"{task.model}-{task.cluster}.yaml", "models": models, "tasks": [keys]})
    return "fleet.yaml"


def command(site, entry, task):
    model, cluster = f"{task.model}.onnx", f"{task.model}-{task.cluster}.yaml" if task.cluster else ""
    source = task.source and (task.source if "." in task.source else site.cameras.url(task.source))
    if entry == LIBRARY and site.python:
        keywords = {"config": f"{task.model}.yaml", "sample": "frame.jpg", "cluster": cluster or None}
        keywords |= {name.replace("-", "_"): value for name, value in task.options.items()}
        return [site.python, pathlib.Path(__file__).resolve().with_name("python_driver.py"), model, json.dumps(keywords),
                *["frame.jpg"] * task.results]
    if entry == LIBRARY:
        settings = [word for name, value in pairs(task.options)
                    for word in ("--set", f"{name.replace('-', '_')}={'true' if value is True else value}")]
        return [site.program.with_name("matrix_driver"), *settings, model, f"{task.model}.yaml", cluster, "auto",
                *["frame.jpg"] * task.results]
    if entry == FLEET:
        return [site.program, "fleet", "up", write_fleet(site, task, source), "--socket", "fleet.sock", "--dashboard", "off",
                "--profile-time", "0.1"]
    own = {RUN: ["--input", source or "frame.jpg", "-n", task.results, "-o", "json"],
           SERVE: ["--listen", site.address("service")],
           DETECTOR: ["--listen", f"tcp://{site.address('service')}", "--timeout", f"{TIMEOUT_S}s", "--threads", 1],
           WATCH: [source or site.cameras.url("door"), *map(site.cameras.url, task.more_sources),
                   "--dashboard", "off", "--profile-time", "0.1"]}[entry]
    flags = [f"--{name}" if value is True else f"--{name}={value}" for name, value in pairs(task.options)]
    if entry == WATCH and task.options.get("codec") == "fp16":
        flags.append("--tolerance=0.01")
    return [site.program, entry, model, *own, *(["--cluster", cluster] if cluster else []), *flags]


def read_events(site):
    file = site.folder / EVENTS
    return [json.loads(line) for line in file.read_text().split("\n")[:-1]] if file.exists() else []


def detect(site):
    with zmq.Context.instance().socket(zmq.REQ) as socket:
        socket.rcvtimeo, socket.linger = 1000 * TIMEOUT_S, 0
        socket.connect(f"tcp://{site.address('service')}")
        socket.send_multipart([json.dumps({"shape": [1, *PIXELS.shape], "dtype": "uint8"}).encode(), PIXELS.tobytes()])
        rows = numpy.frombuffer(socket.recv(), numpy.float32).reshape(20, 6)
    return [dict(zip(("class", "score", "y1", "x1", "y2", "x2"), [*row[:2], *SIZE * row[2:]])) for row in rows if row[1]]


def is_complete(event):
    """A second model may start after the first, or skip crops on a busy machine."""
    return all(box.get("then", {}).get("skipped") in (None, "max_boxes") for box in event["answer"]["boxes"])


def observe(site, entry, task, lines):
    """Runs the task, and appends its log to `lines`."""
    def counters():
        return numpy.array([site.counters(node) for node in ("gateway", "server")])

    def wait(what, condition):
        return wait_for(what, lambda: condition() or service.check_alive())

    shutil.rmtree(site.folder / "out", ignore_errors=True)
    (site.folder / "out").mkdir()
    if entry not in (SERVE, DETECTOR) and "answers" not in task.options:
        task = dataclasses.replace(task, options={"events": EVENTS} | task.options)
    old_files = set(site.folder.glob("*/*"))
    words, before, boxes, report = command(site, entry, task), counters(), None, {}
    if entry in (RUN, LIBRARY):
        done = site.call(*words, exit_code=None)
        lines += done.stderr.splitlines()
        require(done.returncode == 0, f"exit code {done.returncode}")
        report = json.loads(done.stdout) if entry == RUN else {}
    else:
        with site.service(entry, words[1:], {SERVE: "serving at", DETECTOR: "listening on"}.get(entry, ""), lines) as service:
            service.start()
            if entry == SERVE:
                before = counters()
                response = json.loads(site.request("service", f"/v2/models/{task.model}/infer", site.image))
                require("result" in response, str(response))
                boxes = response["result"]["boxes"]
            elif entry == DETECTOR:
                if task.cluster:
                    state = wait("no deployment", lambda: [line for line in lines if ": running on " in line])
                    require("running on the cluster" in state[0], "the detector does not use the cluster")
                before, boxes = counters(), detect(site)
            else:
                wait("too few events", lambda: sum(map(is_complete, read_events(site))) >= task.results)
                wait("a source has no event", lambda: len({one["task"] for one in read_events(site)}) > len(task.more_sources))
            service.stop(signal.SIGINT)
            service.reader.join(TIMEOUT_S)
    (gateway, _), (server, received) = counters() - before
    events = list(filter(is_complete, read_events(site)))
    require(boxes or events, "no result")
    files = [str(path.relative_to(site.folder)) for path in set(site.folder.glob("*/*")) - old_files]
    return Outcome("\n".join(lines), boxes or events[-1]["answer"]["boxes"], events, report,
                   {"gateway": gateway, "server": server}, server and received / server, files)
