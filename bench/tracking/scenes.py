"""Synthetic scenes of a driveway, and what an imperfect detector reports of them.

Images have 640 x 480 pixels. The zone is the lower part of the image without its left and right margins; a street runs above it.
People are 100 pixels (1.7 m) high and cars 150 pixels long.
"""
import dataclasses
import random
from collections.abc import Callable
from typing import NamedTuple, TypeAlias

import numpy

WIDTH, HEIGHT, SECONDS = 640, 480, 40
ZONE = (160, 280, 480, 480)  # left, top, right, bottom
PERSON, CAR = 0, 1
SIZES = {PERSON: (36, 100), CAR: (150, 70)}
Point: TypeAlias = tuple[float, float]


@dataclasses.dataclass
class Actor:
    label: int
    path: list[tuple[float, float, float]]  # second, and the middle of the lower edge; straight lines in between
    is_weak: bool = False  # most of its scores are below 0.5
    hidden: list[tuple[float, float]] = dataclasses.field(default_factory=list)  # seconds in which the detector misses it

    def position(self, second: float) -> Point | None:
        times, xs, ys = zip(*self.path, strict=True)
        if not times[0] <= second <= times[-1]:
            return None
        return float(numpy.interp(second, times, xs)), float(numpy.interp(second, times, ys))


class Box(NamedTuple):
    x1: float
    y1: float
    x2: float
    y2: float
    score: float
    label: int
    actor: int  # its index; -1: a false detection


def route(start: float, speed: float, *steps: Point | float) -> list[tuple[float, float, float]]:
    """`steps`: points to move to, and seconds to wait."""
    path: list[tuple[float, float, float]] = []
    for step in steps:
        if not isinstance(step, tuple):
            path.append((path[-1][0] + step, *path[-1][1:]))
        else:
            path.append((path[-1][0] + float(numpy.hypot(*numpy.subtract(step, path[-1][1:]))) / speed if path else start, *step))
    return path


def gaps(rng: random.Random) -> list[tuple[float, float]]:
    """About every 8 s, a miss of 0.5 to 2 s."""
    return [(start := second + rng.uniform(0, 4), start + rng.uniform(0.5, 2)) for second in range(4, SECONDS, 8)]


def crossing(rng: random.Random, label: int, start: float, y: float, is_weak: bool = False) -> Actor:
    speed = rng.uniform(55, 100) if label == PERSON else rng.uniform(120, 300)
    ends = [(0.0, y), (float(WIDTH), y + rng.uniform(-10, 10))]
    rng.shuffle(ends)
    return Actor(label, route(start, speed, *ends), is_weak)


def parked(rng: random.Random) -> Actor:
    return Actor(CAR, route(0, 1, (rng.uniform(220, 420), rng.uniform(330, 400)), SECONDS), hidden=gaps(rng))


def parked_beside_traffic(rng: random.Random) -> list[Actor]:
    return [parked(rng), *(crossing(rng, CAR, second + rng.uniform(0, 3), rng.uniform(190, 250)) for second in range(2, 34, 5))]


def parked_behind_traffic(rng: random.Random) -> list[Actor]:
    car = parked(rng)
    return [car, *(crossing(rng, CAR, second + rng.uniform(0, 3), car.path[0][2] + rng.uniform(15, 50)) for second in (4, 14, 24))]


def waiting_outside(rng: random.Random) -> list[Actor]:
    waiting = Actor(PERSON, route(0, 1, (rng.uniform(200, 440), rng.uniform(255, 268)), SECONDS), hidden=gaps(rng))
    return [waiting, *(crossing(rng, PERSON, rng.uniform(0, 28), rng.uniform(225, 255)) for _ in range(2))]


def callers(rng: random.Random, is_weak: bool) -> list[Actor]:
    """They walk into the zone, wait or turn at once, and walk back."""
    actors = []
    for second in (0, 18):
        edge, goal = (rng.choice((0.0, float(WIDTH))), rng.uniform(300, 440)), (rng.uniform(260, 380), rng.uniform(320, 440))
        wait = rng.choice((0, rng.uniform(2, 8)))
        actors.append(Actor(PERSON, route(second + rng.uniform(0, 3), rng.uniform(55, 100), edge, goal, wait, edge), is_weak))
    return actors


def walkers(rng: random.Random, is_weak: bool) -> list[Actor]:
    return [crossing(rng, PERSON, rng.uniform(0, 28), rng.uniform(310, 460), is_weak) for _ in range(4)]


SCENES: dict[str, Callable[[random.Random], list[Actor]]] = {
    "Parked car beside traffic": parked_beside_traffic,
    "Parked car behind traffic": parked_behind_traffic,
    "Waiting outside the zone": waiting_outside,
    "Walking through": lambda rng: walkers(rng, False),
    "Walking through, weak scores": lambda rng: walkers(rng, True),
    "Stopping and turning": lambda rng: callers(rng, False),
    "Stopping and turning, weak scores": lambda rng: callers(rng, True),
}


def covers(front: Box, back: Box) -> bool:
    width = min(front.x2, back.x2) - max(front.x1, back.x1)
    height = min(front.y2, back.y2) - max(front.y1, back.y1)
    return front.y2 > back.y2 and min(width, height) > 0 and width * height > 0.5 * (back.x2 - back.x1) * (back.y2 - back.y1)


def detect(actors: list[Actor], second: float, rng: random.Random) -> list[Box]:
    """Misses 5 % of the objects and those that are half covered. Edges jitter by 3 % of the size, and 3 % of the boxes are a
    quarter too long. One frame in five has a false box, and one in five of those has a score above 0.5."""
    def box_at(point: Point, label: int, score: float, actor: int) -> Box:
        width, height = SIZES[label]
        return Box(point[0] - width / 2, point[1] - height, point[0] + width / 2, point[1], score, label, actor)

    present = [box_at(point, actor.label, rng.uniform(0.25, 0.48) if actor.is_weak and rng.random() < 0.8
                      else rng.uniform(0.6, 0.95), index)
               for index, actor in enumerate(actors) if (point := actor.position(second))]
    seen = [box for box in present if rng.random() > 0.05 and not any(covers(other, box) for other in present)
            and not any(start <= second < end for start, end in actors[box.actor].hidden)]
    if rng.random() < 0.2:
        score = rng.uniform(0.5, 0.75) if rng.random() < 0.2 else rng.uniform(0.25, 0.5)
        seen.append(box_at((rng.uniform(0, WIDTH), rng.uniform(100, HEIGHT)), rng.choice((PERSON, CAR)), score, -1))
    boxes = []
    for box in seen:
        width, height = SIZES[box.label]
        x1, y1, x2, y2 = (edge + rng.gauss(0, 0.03 * size) for edge, size in zip(box[:4], (width, height) * 2, strict=True))
        y2 += height / 4 if rng.random() < 0.03 else 0
        boxes.append(box._replace(x1=max(x1, 0), y1=max(y1, 0), x2=min(x2, WIDTH), y2=min(y2, HEIGHT)))
    return boxes
