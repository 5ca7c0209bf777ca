"""The faults, and the seeded schedule that combines them.

A round holds one sink outage and one fault at the same time, heals both and waits until events flow again. To add a fault,
write a function like those below and list it in FAULTS or OUTAGES. If the manual allows it to lose events, say so with
`run.allow_loss`, within the bound that the manual states.
"""
import contextlib
import dataclasses
import functools
import shutil
import signal

from deployment import DESTINATIONS, Task
from frames import CAMERAS, FPS
from harness import Failure, wait_for

# What a killed process may lose: results of its last second at most (docs/guides/cameras.md, docs/formats/events.md).
UNSAVED_FRAMES = 1 * FPS
TASKS_MAX = 6


def add_task(fleet, random):
    """Anywhere in the list. At TASKS_MAX the oldest added task is removed first."""
    added = sorted((task for task in fleet.tasks if task.name.startswith("added-")), key=lambda task: task.name)
    tasks = [task for task in fleet.tasks if len(fleet.tasks) < TASKS_MAX or task != added[0]]
    name = f"added-{int(added[-1].name[-4:]) + 1 if added else 1:04}"
    camera = random.choice(sorted(set(range(CAMERAS)) - {task.camera for task in fleet.tasks}))
    task = Task(name, camera, random.choice(("gateway", "coordinator")), tuple(random.sample(DESTINATIONS, 2)))
    tasks.insert(random.randrange(len(tasks) + 1), task)
    return dataclasses.replace(fleet, tasks=tuple(tasks))


def reorder(fleet, random):
    tasks = [dataclasses.replace(task, sinks=task.sinks[::-1]) for task in fleet.tasks]
    random.shuffle(tasks)
    return dataclasses.replace(fleet, tasks=tuple(tasks), sinks=fleet.sinks[::-1])


def change_sinks(fleet, random):
    """One task keeps one of its two destinations and gets another."""
    task = random.choice(fleet.tasks)
    before = fleet.destinations(task.name)
    sinks = random.choice([name for name in DESTINATIONS if name not in before]), random.choice(sorted(before))
    changed = dataclasses.replace(task, sinks=sinks)
    return dataclasses.replace(fleet, tasks=tuple(changed if other == task else other for other in fleet.tasks))


def swap_labels(fleet, _):
    return dataclasses.replace(fleet, swapped=not fleet.swapped)


def restart_coordinator(run, edit):
    """The gateway keeps reading its cameras meanwhile, and none of its results may be lost."""
    run.hold(0.5)  # Events queue for the sink that is down.
    run.stop_coordinator(run.random.choice((signal.SIGKILL, signal.SIGTERM)))
    run.hold()
    run.start_coordinator(edit(run.fleet, run.random))


def reload_fleet(run):
    """A bad edit, then a task more and another order. The running tasks may lose nothing."""
    (run.deployment.folder / "fleet.yaml").write_text("tasks: [")
    try:
        run.deployment.run("fleet", "reload", "fleet.yaml")
    except Failure:
        run.hold(0.5)
    else:
        raise Failure("a broken fleet file was reloaded")
    fleet = add_task(run.fleet, run.random) if len(run.fleet.tasks) < TASKS_MAX else run.fleet
    run.reload(reorder(fleet, run.random))


def kill_node(run, name):
    """Requests in flight on the server are retried, so nothing may be lost with it."""
    if name == "gateway":
        run.allow_loss("gateway killed", before=UNSAVED_FRAMES)
    run.services[name].stop(signal.SIGKILL)
    run.hold()
    run.services[name].start()


def freeze_node(run, name):
    if name == "gateway":
        run.allow_loss("gateway frozen")
    with frozen(run, name):
        run.hold()


def slow_down_server(run):
    """Two rolling restarts. In between, the server computes so slowly that requests queue."""
    for options in (("--slowdown", "1000"), ()):
        run.services["server"].stop(signal.SIGTERM)
        run.services["server"].start(*options)
        run.hold(0.5)


def refuse_on_server(run):
    """The server returns without its segments, and has no disk or no memory for them. Events must flow meanwhile."""
    server = run.services["server"]
    server.stop(signal.SIGKILL)
    shutil.rmtree(run.deployment.folder / "server")
    server.start(*run.random.choice((("--store-bytes", "100B"), ("--memory", "66kB"))))
    wait_for("no task names the server's refusal", lambda: "'server' is unavailable to it" in str(run.deployment.status()))
    run.recover()
    server.stop(signal.SIGTERM)
    server.start()


def freeze_coordinator(run):
    with frozen(run, "coordinator"):
        run.hold()


def fill_disks(run):
    """Running processes keep events in memory, so nothing may be lost."""
    run.history.full_disks += 1
    for name, disk in run.deployment.disks.items():
        disk.fill(run.services[name])
    run.hold()
    for name, disk in run.deployment.disks.items():
        disk.free(run.services[name])


def overflow_gateway(run):
    """Past `--answers-bytes` the gateway drops its oldest results. `fleet status` must count them as lost. The
    restarts by SIGTERM that set the limit may lose nothing."""
    def restart_gateway(*options):
        run.services["gateway"].stop(signal.SIGTERM)
        run.services["gateway"].start(*options)

    restart_gateway("--answers-bytes", "5kB")
    run.recover()
    run.allow_loss("gateway's store overflowed", is_reported=True)
    run.stop_coordinator(signal.SIGTERM)
    run.hold()
    run.start_coordinator(run.fleet)
    run.recover()
    restart_gateway()


@contextlib.contextmanager
def frozen(run, name):
    run.services[name].signal(signal.SIGSTOP)
    yield
    run.services[name].signal(signal.SIGCONT)


@contextlib.contextmanager
def broker_stopped(run):
    # Not SIGKILL: the broker itself would lose messages that it has acknowledged.
    run.services["broker"].stop(signal.SIGTERM)
    yield
    run.services["broker"].start()


@contextlib.contextmanager
def http_failing(run, status):
    run.deployment.http.status = status
    yield
    run.deployment.http.status = 200


FAULTS = {
    "restart coordinator, add a task": functools.partial(restart_coordinator, edit=add_task),
    "restart coordinator, reorder tasks and sinks": functools.partial(restart_coordinator, edit=reorder),
    "restart coordinator, change sinks": functools.partial(restart_coordinator, edit=change_sinks),
    "restart coordinator, swap model and labels": functools.partial(restart_coordinator, edit=swap_labels),
    "reload, add a task and reorder": reload_fleet,
    "kill gateway": functools.partial(kill_node, name="gateway"),
    "kill server": functools.partial(kill_node, name="server"),
    "freeze gateway": functools.partial(freeze_node, name="gateway"),
    "freeze server": functools.partial(freeze_node, name="server"),
    "slow down server": slow_down_server,
    "server refuses": refuse_on_server,
    "freeze coordinator": freeze_coordinator,
    "fill disks": fill_disks,
    "overflow gateway's store": overflow_gateway,
}
OUTAGES = {
    "sinks up": contextlib.nullcontext,
    "broker stopped": broker_stopped,
    "broker frozen": functools.partial(frozen, name="broker"),
    "HTTP replies 503": functools.partial(http_failing, status=503),
    "HTTP drops connections": functools.partial(http_failing, status=None),
}
# These wait for every sink in the middle.
NEED_SINKS = {"server refuses", "overflow gateway's store"}


@dataclasses.dataclass(frozen=True)
class Round:
    fault: str
    outage: str
    seconds: float

    def __str__(self):
        return f"{self.fault}; {self.outage}; {self.seconds} s"


def shuffled_forever(names, random):
    while True:
        yield from random.sample(sorted(names), len(names))


def schedule(random, rounds, seconds_max, names):
    """Every fault occurs once before any occurs again, and so does every outage. Long rounds are rare."""
    faults, outages = shuffled_forever(names, random), shuffled_forever(OUTAGES, random)
    return [Round(fault, "sinks up" if fault in NEED_SINKS else next(outages),
                  round(2 * (seconds_max / 2) ** random.random() ** 2, 1))
            for _, fault in zip(range(rounds), faults)]
