"""Judges what a side has reported on a day."""
import itertools

from days import RATE_HZ, Day
from detectors import CLEAR, REPORTED, SUPPORTED, Results, link_tracks


def percent(marks: list[bool]) -> float | None:
    return round(100 * sum(marks) / len(marks), 1) if marks else None


def agreement(reference: Results, results: Results) -> float | None:
    marks = []
    for wanted, got in zip(reference, results, strict=True):
        marks += [box.has_partner(got, REPORTED) for box in wanted if box.score >= CLEAR]
        marks += [box.has_partner(wanted, SUPPORTED) for box in got if box.score >= REPORTED]
    return percent(marks)


def scores_of(day: Day, results: Results) -> dict[str, float | None]:
    """All but `agreement` count only visitors, so that parked cars hide nothing. Times are in frames."""
    visitors = [[box for box in boxes if place and box.common_area(place) > 0.7 * box.area()]
                for boxes, place in zip(day.reference, day.places, strict=True)]
    clear = [(day.lights[frame], box.has_partner(results[frame], REPORTED))
             for frame, boxes in enumerate(visitors) for box in boxes if box.score >= CLEAR]
    delays, runs = [0], [0]
    for visit in link_tracks(visitors, REPORTED, RATE_HZ):
        if len(visit) < RATE_HZ or sum(box.score >= CLEAR for box in visit.values()) < 2:
            continue
        found = {frame for frame, box in visit.items() if box.has_partner(results[frame], REPORTED)}
        delays.append(min(found, default=max(visit) + 1) - min(visit))
        runs += [sum(visit[frame].score >= CLEAR for frame in frames)
                 for is_found, frames in itertools.groupby(visit, found.__contains__) if not is_found]
    return {"agreement": agreement(day.reference, results), "recall": percent([mark for _, mark in clear]),
            "fog_and_lamp": percent([mark for light, mark in clear if light in ("fog", "lamp")]),
            "longest_miss": max(runs), "latest_detection": max(delays)}
