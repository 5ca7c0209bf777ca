"""Runs cells through each entry point. Every function takes the testbed and a batch of cells, and raises Failure."""
import contextlib
import http.client
import json
import shutil
import signal

from checks import Results, check_refusal, require
from harness import TIMEOUT_S, Failure, wait_for, write_json
from models import DEVICES, FRAMES, TOLERANCE
from table import FLEETS, REFUSED, TILED
from testbed import DEADLINE_S, PORTS, RATE, TILES_OPTION, model_of, nodes_of

LOCAL_FLEET_OPTIONS = ["--links", "none", "--cameras", "cameras.yaml"]
FILES = 2 * len(FRAMES)


class Feed:
    """A folder, which fleets send in a loop. Subclasses supply the frames themselves."""

    def __init__(self, results):
        self.results, self.testbed, self.cell = results, results.testbed, results.cell

    def take(self, event):
        self.results.add_of_frame(event, event["number"] % FILES // 2)

    def offer(self, frame, service):
        pass

    def advance(self, service):
        """True when all frames are proven."""
        for event in self.results.new_events():
            self.take(event)
        if (frame := self.results.next_frame()) is not None:
            self.offer(frame, service)
        return frame is None


class CameraFeed(Feed):
    def take(self, event):
        self.results.add_of_camera(event)

    def offer(self, frame, service):
        self.testbed.cameras.showing[self.cell.name] = self.testbed.images[frame]


class PipeFeed(Feed):
    """Sends one frame at a time."""
    sent = None

    def take(self, event):
        require(self.sent is not None, f"an event without a frame: {event}")
        self.results.add_of_frame(event, self.sent)
        self.sent = None

    def offer(self, frame, service):
        if self.sent is None:
            self.sent = frame
            self.send(self.testbed.images[frame], service)

    def send(self, image, service):
        service.process.stdin.buffer.write(image)
        service.process.stdin.buffer.flush()


class HttpFeed(PipeFeed):
    def send(self, image, service):
        form = b'--part\r\nContent-Disposition: form-data; name="image"; filename="frame.jpg"\r\n\r\n%s\r\n--part--\r\n' % image
        with contextlib.closing(http.client.HTTPConnection(self.testbed.host, PORTS[self.cell.entry_point], TIMEOUT_S)) as client:
            try:
                client.request("POST", f"/v1/vision/custom/{self.cell.name}", form,
                               {"Content-Type": "multipart/form-data; boundary=part"})
                response = client.getresponse()
            except ConnectionRefusedError:
                response = None
            if response is None or response.status == 503:
                self.sent = None  # The task has not started yet.
            else:
                self.response = json.load(response)
                require(self.response["success"], f"HTTP {response.status}: {self.response}")

    def take(self, event):
        super().take(event)
        best = event["answer"]["classes"][0]
        require(self.response["label"] == best["label"] and abs(self.response["confidence"] - best["score"]) <= TOLERANCE
                and all(self.response.get(key) == event.get(key) for key in ("exit", "gate", "repeated")),
                f"the response {self.response} differs from the event {event}")


FEEDS = {"folder": Feed, "camera": CameraFeed, "node camera": CameraFeed, "standard input": PipeFeed, "HTTP": HttpFeed}


@contextlib.contextmanager
def blamed_on(cell):
    try:
        yield
    except Failure as failure:
        raise Failure(f"{cell.name}: {failure}") from None


@contextlib.contextmanager
def fed(testbed, cells, arguments):
    """Starts the command and feeds it until all cells are complete. Yields their results, and a function that interrupts the
    command and returns the JSON that it has printed."""
    lines, feeds = [], [FEEDS[cell.source](Results(cell, testbed)) for cell in cells]

    def unfinished():
        service.check_alive()
        names = []
        for feed in feeds:
            with blamed_on(feed.cell):
                if not feed.advance(service):
                    names.append(f"{feed.cell.name} at frame {feed.results.next_frame()}")
        return names

    def interrupt():
        service.stop(signal.SIGINT)
        service.reader.join(TIMEOUT_S)
        start = next((index for index, line in enumerate(lines) if line.startswith("{")), None)
        return None if start is None else json.JSONDecoder().raw_decode("\n".join(lines[start:]))[0]

    with testbed.service(cells[0].entry_point, arguments, lines=lines) as service:
        try:
            service.start(has_input=True)
            wait_for(lambda: f"no results for {unfinished()}", lambda: not unfinished())
            yield [feed.results for feed in feeds], interrupt
        except Failure as failure:
            raise Failure("\n".join([str(failure), *lines[-20:]])) from None


def run_command(testbed, cells):
    (cell,) = cells
    arguments = [*cell.entry_point.split(), f"{model_of(cell)}.onnx", "--config", testbed.write_config(cell),
                 "--cluster", testbed.write_cluster_of(cell), "--events", f"{cell.name}.jsonl", "-o", "json", "--timeout", "80s"]
    arguments += ["--links", "none"] if cell.entry_point == "local run" else []
    arguments += ["--tiles", TILES_OPTION[cell.executor]] if cell.executor in TILED else []
    arguments += ["--deadline", f"{DEADLINE_S}s"] if cell.executor == "deadline" else []
    if cell.source == "folder":
        arguments += ["--input", "twice", "-n", FILES]
    else:
        arguments += ["--input", testbed.cameras.url(cell.name), "--rate", RATE, "--camera-timeout", f"{TIMEOUT_S}s"]
    if cell.outcome == REFUSED:
        return check_refusal(cell, testbed.tideline(*arguments, exit_code=None))
    if cell.source == "folder":
        results, report = Results(cell, testbed), testbed.tideline(*arguments).json()
        Feed(results).advance(None)
    else:
        with fed(testbed, cells, arguments) as ((results,), interrupt):
            report = interrupt()
    results.check_complete()
    results.check_run_report(report)


def run_multiview(testbed, cells):
    (cell,) = cells
    arguments = ["multiview", "group.onnx", "--config", testbed.write_config(cell), "--cluster", testbed.write_cluster_of(cell),
                 "--events", f"{cell.name}.jsonl", "--device-timeout", "40s", "--timeout", "80s"]
    arguments += ["--input", "views"] if cell.source == "folder" else ["--cameras", cell.name, "--rate", RATE]
    if cell.outcome == REFUSED:
        return check_refusal(cell, testbed.tideline(*arguments, exit_code=None))
    if cell.source == "folder":
        testbed.tideline(*arguments)
        results = Results(cell, testbed)
        for frame, event in enumerate(results.new_events()):
            results.add_of_frame(event, frame, (frame, (frame + 1) % len(FRAMES)))
    else:
        with fed(testbed, cells, arguments) as ((results,), interrupt):
            interrupt()
    results.check_complete()


def run_library(testbed, cells):
    (cell,) = cells
    settings = ["--set", f"exit_deadline={DEADLINE_S}s"] if cell.executor == "deadline" else []
    done = testbed.call(testbed.program.with_name("matrix_driver"), *settings, f"{model_of(cell)}.onnx",
                        testbed.write_config(cell), testbed.write_cluster_of(cell), TILES_OPTION.get(cell.executor, "auto"),
                        *(f"twice/{number}.jpg" for number in range(FILES)), exit_code=None)
    if cell.outcome == REFUSED:
        return check_refusal(cell, done)
    require(done.returncode == 0 and "note: " not in done.stderr, f"exit code {done.returncode}: {done.stderr}")
    results = Results(cell, testbed)
    results.file.write_text(done.stdout)
    Feed(results).advance(None)
    results.check_complete()


def write_fleet(testbed, cells):
    """Each cell is a task with a model of its own."""
    models, tasks = [], []
    for cell in cells:
        model = {"name": cell.name, "file": f"{model_of(cell)}.onnx", "config": testbed.write_config(cell)}
        task = {"name": cell.name, "model": cell.name, "source": "gateway", "rate": f"{RATE}/s", "deadline": f"{DEADLINE_S}s",
                "events": [{"file": f"{cell.name}.jsonl"}]}
        if cell.executor == "group":
            task["devices"] = DEVICES
        else:
            model |= {"profiles": testbed.profiles(cell), "input": "frames/0.jpg"}
        if cell.executor in TILED:
            task["tiles"] = TILES_OPTION[cell.executor]
        if cell.source == "folder":
            model["input"] = "twice"
        elif cell.source == "standard input":
            model["frames"] = "stdin"
        else:
            task["frames"] = {"camera": testbed.cameras.url(cell.name), "node camera": {"camera": cell.name},
                              "HTTP": {"listen": testbed.address(cell.entry_point)}}[cell.source]
        models.append(model)
        tasks.append(task)
    cluster = testbed.write_cluster(f"{cells[0].name}.cluster.yaml", {node: {} for node in nodes_of(cells[0])})
    file = f"{cells[0].name}.fleet.yaml"
    write_json(testbed.folder / file, {"version": 1, "cluster": cluster, "models": models, "tasks": tasks})
    return file


def cache_group_profiles(testbed, cell, file):
    """Nodes measure at the lowest priority, which takes minutes on a busy machine. They get the profiles of `local fleet`."""
    testbed.tideline("local fleet", file, *LOCAL_FLEET_OPTIONS, "--profile-time", "0.1", "--duration", "0.1s", "--dashboard",
                     "off", exit_code=None)
    (testbed.folder / f"{cell.name}.jsonl").unlink(missing_ok=True)
    for profile in list(testbed.folder.glob(f"{cell.name}.cluster.yaml.profiles/*.profile.json")):
        for node in nodes_of(cell):
            shutil.copy(profile, profile.with_name(profile.name.replace("-", f"-{node}-", 1)))


def tasks_in_status(testbed, file):
    status = testbed.tideline("fleet", "status", file, "--socket", "fleet.sock", "-o", "json").json()
    return {task["name"]: task for task in status["tasks"]}


def tasks_on_dashboard(testbed):
    """With the keys of the status. `local fleet` has no control socket, and reports only when its duration is over."""
    with contextlib.closing(http.client.HTTPConnection(testbed.host, PORTS["dashboard"], TIMEOUT_S)) as client:
        client.request("GET", "/state")
        tasks = json.load(client.getresponse()).get("tasks", {})
    return {name: {"notes": [], **task,
                   "gates": [{"gate": gate, "answered": counts[1]} for gate, counts in task.get("gates", {}).items()]}
            for name, task in tasks.items()}


def run_fleet(testbed, cells):
    is_local, file = cells[0].entry_point == "local fleet", write_fleet(testbed, cells)
    arguments = [*cells[0].entry_point.split(), file, "--profile-time", "0.1", "--steps", "100"]
    if is_local:
        arguments += [*LOCAL_FLEET_OPTIONS, "--duration", "10min", "--dashboard", testbed.address("dashboard")]
    else:
        arguments += ["--socket", "fleet.sock", "--dashboard", "off"]
    if cells[0].outcome == REFUSED:
        return check_refusal(cells[0], testbed.tideline(*arguments, exit_code=None))
    if cells[0].executor == "group" and not is_local:
        cache_group_profiles(testbed, cells[0], file)

    def status_error():
        tasks = tasks_on_dashboard(testbed) if is_local else tasks_in_status(testbed, file)
        for results in all_results:
            try:
                require(results.cell.name in tasks, "no such task")
                results.check_task_status(tasks[results.cell.name])
            except Failure as failure:
                return f"{results.cell.name}: {failure}"
        return None

    with fed(testbed, cells, arguments) as (all_results, interrupt):
        for results in all_results:
            with blamed_on(results.cell):
                results.check_complete()
        # Counters may lag behind events.
        wait_for(status_error, lambda: not status_error())
        interrupt()


RUNNERS = {"run": run_command, "local run": run_command, "multiview": run_multiview, "library": run_library,
           "local fleet": run_fleet, "fleet up": run_fleet}
TASKS_MAX = 6


def batches(cells):
    """The cells of one entry point that one command can run. A fleet reads standard input for one task, tiles need their nodes
    for themselves, and a refusal ends the command."""
    def fits(cell, batch):
        return (cell.entry_point in FLEETS and len(batch) < TASKS_MAX
                and all(each.executor == "cuts" and each.outcome != REFUSED for each in (cell, *batch))
                and sum(each.source == "standard input" for each in (cell, *batch)) <= 1)

    found = []
    for cell in sorted(cells, key=lambda cell: cell.source != "standard input"):
        if batch := next((batch for batch in found if fits(cell, batch)), None):
            batch.append(cell)
        else:
            found.append([cell])
    return found
