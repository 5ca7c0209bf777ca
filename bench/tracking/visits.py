"""False and missed visits of Tideline and of ByteTrack in the `trackers` package, on the same synthetic detections.

An object that is in the zone for at least a second must get one visit. Each enter counts for the object of its box. It is false
if that object never enters the zone or already has a visit, or if the box is a false detection.
"""
import argparse
import collections
import dataclasses
import random
import subprocess
from collections.abc import Callable
from typing import TypeAlias

import numpy
import supervision
import trackers
from scenes import HEIGHT, SCENES, SECONDS, WIDTH, ZONE, Actor, Box, detect

Frames: TypeAlias = list[list[Box]]
Visits = Callable[[Frames, int], list[Box]]  # of frames at a rate: the box of each enter

RATES = (1, 2, 5)
# The zone rule, as in src/runtime/tracking/scene.cpp.
MARGIN, HOLD_S, RARE_S, PASSING_OVERLAP, PASSING_GROWTH = 0.15, 3, 0.9, 0.2, 1.15
# The peer with Tideline's thresholds: a score of 0.5 starts a track, which may be missing for 3 s.
MATCHED = {"track_activation_threshold": 0.5, "high_conf_det_threshold": 0.5, "lost_track_buffer": 90}


def distance_to_zone(x: float, y: float) -> float:
    return float(numpy.hypot(max(ZONE[0] - x, 0, x - ZONE[2]), max(ZONE[1] - y, 0, y - ZONE[3])))


def overlap(a: Box, b: Box) -> float:
    return float(supervision.box_iou_batch(numpy.array([a[:4]]), numpy.array([b[:4]]))[0, 0])


@dataclasses.dataclass
class Stay:
    sightings: int = 0
    is_open: bool = False
    outside_since: float | None = None


def zone_rule(frames: list[dict[int, Box]], rate: int) -> list[Box]:
    """The box of each enter, from each frame's boxes by their tracks. A track's first box starts no visit."""
    stays: dict[int, Stay] = {}
    previous: dict[int, Box] = {}
    enters = []
    for number, boxes in enumerate(frames):
        for track, box in boxes.items():
            before, previous[track] = previous.get(track), box
            distance = distance_to_zone((box.x1 + box.x2) / 2, box.y2) / (box.y2 - box.y1)
            stay = stays.setdefault(track, Stay())
            if distance > (MARGIN if stay.is_open else 0):
                stay.outside_since = number / rate if stay.outside_since is None else stay.outside_since
                if not stay.is_open or number / rate - stay.outside_since >= HOLD_S:
                    del stays[track]
                continue
            stay.outside_since = None
            stay.sightings += 1
            if stay.is_open or before is None or (track not in frames[number - 1] and overlap(before, box) == 0):
                continue
            is_passing = (1 / rate >= RARE_S and box.score >= 0.5 and overlap(before, box) < PASSING_OVERLAP
                          and box.y2 - box.y1 < PASSING_GROWTH * (before.y2 - before.y1))
            if stay.sightings >= 2 or is_passing:
                stay.is_open = True
                enters.append(box)
    return enters


def ours(program: str) -> Visits:
    left, top, right, bottom = numpy.divide(ZONE, (WIDTH, HEIGHT) * 2)
    zone = f"drive={left},{top},{right},{top},{right},{bottom},{left},{bottom}"

    def visits(frames: Frames, rate: int) -> list[Box]:
        text = "".join(f"{number * 1000 // rate} {len(boxes)} {' '.join(str(value) for box in boxes for value in box[:6])}\n"
                       for number, boxes in enumerate(frames))
        flags = subprocess.run([program, "visits", zone], input=text, capture_output=True, text=True, check=True).stdout.split()
        return [box for box, flag in zip((box for boxes in frames for box in boxes), flags, strict=True) if flag == "1"]
    return visits


def peer(settings: dict[str, float]) -> Visits:
    def visits(frames: Frames, rate: int) -> list[Box]:
        tracker = trackers.ByteTrackTracker(frame_rate=rate, **settings)
        tracked: list[dict[int, Box]] = []
        known: set[int] = set()
        untracked: list[Box] = []
        for boxes in frames:
            rows = numpy.array(boxes).reshape(-1, len(Box._fields))
            # The tracker ignores classes, so they can carry the index of each box.
            found = tracker.update(supervision.Detections(rows[:, :4], confidence=rows[:, 4], class_id=numpy.arange(len(boxes))))
            now = {track: boxes[index] for track, index in zip(found.tracker_id, found.class_id, strict=True) if track >= 0}
            # It withholds the id of a track's first box, which counts as a sighting in Tideline.
            for track in now.keys() - known if untracked else ():
                tracked[-1][track] = untracked[numpy.argmax([overlap(box, now[track]) for box in untracked])]
            known |= now.keys()
            untracked = [box for box in boxes if box not in now.values()]
            tracked.append(now)
        return zone_rule(tracked, rate)
    return visits


def seconds_inside(actor: Actor) -> float:
    points = (actor.position(tenth / 10) for tenth in range(10 * SECONDS))
    return sum(distance_to_zone(*point) == 0 for point in points if point) / 10


def errors(inside: list[float], enters: list[Box]) -> tuple[int, int]:
    """False and missed visits. `inside`: the seconds that each actor spends in the zone."""
    counts = collections.Counter(box.actor for box in enters)
    true = sum(counts[index] > 0 for index, seconds in enumerate(inside) if seconds > 0)
    return len(enters) - true, sum(counts[index] == 0 for index, seconds in enumerate(inside) if seconds >= 1)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="tracking_bench")
    parser.add_argument("--first-seed", type=int, default=1000, help="the tracker was developed with seeds below 100")
    parser.add_argument("--seeds", type=int, default=10, help="scenes of each kind")
    arguments = parser.parse_args()
    candidates = {"Tideline": ours(arguments.program), "ByteTrack": peer({}), "ByteTrack, matched": peer(MATCHED)}
    print("False / missed visits\n\n| Scene | Frames/s | Visits | " + " | ".join(candidates) + " |\n|---|---|---|"
          + "---|" * len(candidates))
    for rate in RATES:
        rows: dict[str, list[list[int]]] = collections.defaultdict(list)
        for name, make in SCENES.items():
            for seed in range(arguments.first_seed, arguments.first_seed + arguments.seeds):
                rng = random.Random(f"{name} {seed}")
                actors = make(rng)
                inside = [seconds_inside(actor) for actor in actors]
                frames = [detect(actors, number / rate, rng) for number in range(SECONDS * rate)]
                rows[name].append([sum(seconds >= 1 for seconds in inside),
                                   *(count for visits in candidates.values() for count in errors(inside, visits(frames, rate)))])
        rows["All"] = [row for scene in rows.values() for row in scene]
        for name, scene in rows.items():
            true, *counts = numpy.sum(scene, axis=0)
            cells = [f"{false} / {missed}" for false, missed in zip(counts[::2], counts[1::2], strict=True)]
            print(f"| {name} | {rate} | {true} | {' | '.join(cells)} |")


if __name__ == "__main__":
    main()
