"""What must hold of the events that arrived, given the history of a run. All times are frame numbers.

Every event has the content of its frame, and reaches each destination of its task, and no other, at least once and in order.
An id ends in a serial number: the gateway counts the requests of each camera, the coordinator the results of all its cameras.
A gap in these numbers is a loss, which only a fault with a documented bound may cause.
"""
import collections
import dataclasses
import math
import re

import frames

# A frame waits for its turn and is computed before its event exists, so a bound counts as exceeded only beyond this.
SLACK = 2 * frames.FPS


@dataclasses.dataclass
class Generation:
    """One life of the coordinator."""
    fleet: object
    started: int
    stopped: float = math.inf
    drained: int = 0  # Events of frames before this one had all arrived when it was started.
    recovered: float = math.inf  # when its events first flowed


@dataclasses.dataclass
class Loss:
    """Events of these frames may be missing. `last` is when events flowed again."""
    cause: str
    reader: str  # of the cameras that it concerns
    first: int
    last: float = math.inf
    is_partial: bool = False  # An event may also have reached only some of its destinations.
    is_reported: bool = False  # `fleet status` must count them.
    slack: int = SLACK


@dataclasses.dataclass
class History:
    generations: list = dataclasses.field(default_factory=list)
    losses: list = dataclasses.field(default_factory=list)
    full_disks: int = 0
    drained: int = 0  # Every destination has had an event of this frame or a later one.

    def task(self, name):
        return next((task for each in self.generations if (task := each.fleet.task(name))), None)

    def publishers(self, task, frame):
        """The fleets under which a frame's event may have been published. The gateway's results outlive a coordinator."""
        if task.reader == "coordinator":
            return [each.fleet for each in self.generations if each.started <= frame <= each.stopped]
        return [each.fleet for each in self.generations if frame <= each.stopped and each.drained - SLACK <= frame]

    def keepers(self, task, frame):
        """Those, and the fleets under which it may still have been queued."""
        later = [each.fleet for each in self.generations if each.drained <= frame <= each.started]
        return self.publishers(task, frame) + later

    def losses_of(self, reader):
        return [loss for loss in self.losses if loss.reader == reader]


def describe(arrival):
    return f"event {arrival.event.get('id')} of {arrival.event.get('task')} (frame {arrival.frame}) at {arrival.destination}"


def content_error(history, task, arrival):
    answer = arrival.event["answer"]
    if arrival.route not in (None, task.name) or arrival.event.get("source") != "gateway":
        return "has the wrong topic, URL or source"
    if answer.get("picture") != {"width": frames.WIDTH, "height": frames.HEIGHT}:
        return "has the wrong frame size"
    variants = {fleet.swapped for fleet in history.publishers(task, arrival.frame)}
    if task.reader == "gateway":
        # It computes with the last coordinator's model until the next one has deployed its own.
        variants |= {before.fleet.swapped for before, after in zip(history.generations, history.generations[1:])
                     if before.stopped <= arrival.frame <= after.recovered}
    expected = frames.expected_boxes(task.camera, arrival.frame)
    found = [tuple(box.get(key) for key in ("x1", "y1", "x2", "y2", "score", "class")) for box in answer["boxes"]]
    if not any(found == [(*box[:5], frames.class_index(box[5], swapped)) for box in expected] for swapped in variants):
        return f"does not have the boxes {expected}"
    labels = [box.get("label") for box in answer["boxes"]]
    # A result of a model that has been replaced since may go without labels.
    if labels != [frames.LABELS[box[5]] for box in expected] and (any(labels) or len(variants) == 1):
        return "has the wrong labels"
    return None


def check_each(history, arrivals):
    """Content and destination of each arrival. Returns the violations, and the arrivals that can be checked further."""
    violations, events = [], []
    torn_lines = 0
    for arrival in arrivals:
        task = arrival.event and history.task(arrival.event.get("task"))
        if arrival.event is None and arrival.destination == "file" and arrival.text.count('"id"') <= 1:
            torn_lines += 1
            if torn_lines > history.full_disks:
                violations.append(("content", f"the file has a torn line: {arrival.text}"))
        elif not task or arrival.frame is None or not re.fullmatch(r".+-[0-9a-f]+", str(arrival.event.get("id"))):
            violations.append(("content", f"not an event at {arrival.destination}: {arrival.text}"))
        elif not any(arrival.destination in fleet.destinations(task.name) for fleet in history.publishers(task, arrival.frame)):
            violations.append(("destination", f"{describe(arrival)} does not belong there"))
        else:
            events.append(arrival)
            if error := content_error(history, task, arrival):
                violations.append(("content", f"{describe(arrival)} {error}: {arrival.text}"))
    return violations, events


def check_order(events):
    """A repeat has the id of the first copy, and only first copies count for the order."""
    meaning, seen, newest = {}, set(), {}
    for arrival in events:
        name, event_id = arrival.event["task"], arrival.event["id"]
        if meaning.setdefault(event_id, (name, arrival.frame)) != (name, arrival.frame):
            yield "id", f"{describe(arrival)} has the id of another event: {meaning[event_id]}"
        elif (arrival.destination, event_id) not in seen:
            seen.add((arrival.destination, event_id))
            before = newest.get((arrival.destination, name), -1)
            if arrival.frame <= before:
                yield "order", f"{describe(arrival)} came after another event of frame {before}"
            newest[arrival.destination, name] = max(before, arrival.frame)


def check_complete(history, task, events):
    """What one destination has received, the task's others have too."""
    reached = collections.defaultdict(set)
    for arrival in events:
        reached[arrival.event["id"]].add(arrival.destination)
    partial = [loss for loss in history.losses_of(task.reader) if loss.is_partial]
    for arrival in {arrival.event["id"]: arrival for arrival in events}.values():
        if arrival.frame > history.drained or any(loss.first - loss.slack <= arrival.frame <= loss.last for loss in partial):
            continue
        required = set.intersection(*(fleet.destinations(task.name) for fleet in history.keepers(task, arrival.frame)))
        for destination in sorted(required - reached[arrival.event["id"]]):
            yield "missing", f"{describe(arrival)} never reached {destination}"


def check_gaps(history, reader, name, events, reported):
    """Serial numbers rise by one, except across a fault that may lose events or restart the numbering."""
    def serial(arrival):
        run, _, number = arrival.event["id"].rpartition("-")
        return run, int(number, 16)

    frame_of = {serial(arrival): arrival.frame for arrival in events}
    run_start = {run: frame for (run, _), frame in sorted(frame_of.items(), reverse=True)}
    ordered = sorted(frame_of, key=lambda each: (run_start[each[0]], each))
    to_report = 0
    for before, after in zip(ordered, ordered[1:]):
        frame, next_frame = frame_of[before], frame_of[after]
        if after[1] == before[1] + 1 or next_frame > history.drained:
            continue
        causes = [loss for loss in history.losses_of(reader)
                  if loss.first - loss.slack <= frame <= loss.last and loss.first <= next_frame]
        if not causes:
            yield "loss", (f"{name}: nothing between {before[0]}-{before[1]:x} (frame {frame}) and "
                           f"{after[0]}-{after[1]:x} (frame {next_frame})")
        elif all(loss.is_reported for loss in causes):
            to_report += after[1] - before[1] - 1
    if reported is not None and reported < to_report:
        yield "status", f"{name} lost {to_report} events, and `fleet status` reports {reported}"


def check_status(status):
    """No run fills a sink's queue, so no sink may have lost an event."""
    if not any(sink["delivered"] for sink in status.get("sinks", [])):
        yield "status", "`fleet status` lists no sink that has delivered events"
    for sink in status.get("sinks", []):
        if sink["lost"] > 0:
            yield "status", f"a sink has lost events: {sink}"
    for task in status["tasks"]:
        if task["state"] != "running":
            yield "status", f"{task['name']} is {task['state']}: {task['why']}"


def check(history, arrivals, status):
    """The violations, as kind and text. `status` is the last `fleet status`, or None."""
    violations, events = check_each(history, arrivals)
    violations += check_order(events)
    reported = {task["name"]: task.get("lost", 0) for task in status["tasks"]} if status else {}
    by_task = collections.defaultdict(list)
    for arrival in events:
        by_task[arrival.event["task"]].append(arrival)
    of_coordinator = []
    for name, its_events in by_task.items():
        violations += check_complete(history, history.task(name), its_events)
        if history.task(name).reader == "gateway":
            violations += check_gaps(history, "gateway", name, its_events, reported.get(name))
        else:
            of_coordinator += its_events
    violations += check_gaps(history, "coordinator", "the coordinator's cameras", of_coordinator, None)
    if status:
        violations += check_status(status)
    return violations
