"""HOTA, IDF1 and MOTA of our tracker and of the `trackers` package on the same detections, judged by trackeval.

The sequences are TUD-Campus and TUD-Stadtmitte of MOT15 (Andriluka, Roth and Schiele; ground truth by the MOTChallenge), at 25
frames a second. Lower rates take every n-th frame, and the figure is the mean over the n possible first frames.
"""
import argparse
import importlib.metadata
import pathlib
import subprocess
from collections.abc import Callable
from typing import TypeAlias

import numpy
import supervision
import trackers
from numpy.typing import NDArray
from trackeval.metrics import CLEAR, HOTA, Identity

Rows: TypeAlias = NDArray[numpy.float64]  # frame, id, left, top, width, height, score
Tracker = Callable[[Rows, range], Rows]

SEQUENCES = ("TUD-Campus", "TUD-Stadtmitte")
FPS = 25
STEPS = (1, 5, 12, 25)


def corners(rows: Rows) -> Rows:
    return numpy.hstack([rows[:, 2:4], rows[:, 2:4] + rows[:, 4:6]])


def ours(program: str, only_confirmed: bool) -> Tracker:
    def track(detections: Rows, frames: range) -> Rows:
        boxes = [detections[detections[:, 0] == frame] for frame in frames]
        text = "".join(f"{frame * 1000 // FPS} {len(rows)} "
                       + "".join(f"{' '.join(map(str, box))} 0 " for box in numpy.c_[corners(rows), rows[:, 6]])
                       for frame, rows in zip(frames, boxes, strict=True))
        output = subprocess.run([program, "ids"], input=text, capture_output=True, text=True, check=True).stdout
        ids = numpy.array(output.split(), int).reshape(-1, 2)
        tracked = numpy.vstack(boxes)
        tracked[:, 1] = ids[:, 0]
        kept: Rows = tracked[ids[:, 1 if only_confirmed else 0] > 0]
        return kept
    return track


def peer(name: str) -> Tracker:
    def track(detections: Rows, frames: range) -> Rows:
        tracker = getattr(trackers, name)(frame_rate=FPS / frames.step)
        tracked: list[list[float]] = []
        for frame in frames:
            rows = detections[detections[:, 0] == frame]
            found = tracker.update(supervision.Detections(corners(rows), confidence=rows[:, 6],
                                                          class_id=numpy.zeros(len(rows), int)))
            tracked += [[frame, number, x1, y1, x2 - x1, y2 - y1, 1]
                        for number, (x1, y1, x2, y2) in zip(found.tracker_id, found.xyxy, strict=True) if number >= 0]
        return numpy.array(tracked, float).reshape(-1, 7)
    return track


def scores(truth: Rows, tracked: Rows, frames: range) -> list[float]:
    truth = truth[numpy.isin(truth[:, 0], frames)]
    truth_ids, tracked_ids = numpy.unique(truth[:, 1]), numpy.unique(tracked[:, 1])
    pairs = [(truth[truth[:, 0] == frame], tracked[tracked[:, 0] == frame]) for frame in frames]
    data = {"gt_ids": [numpy.searchsorted(truth_ids, a[:, 1]) for a, _ in pairs],
            "tracker_ids": [numpy.searchsorted(tracked_ids, b[:, 1]) for _, b in pairs],
            "similarity_scores": [supervision.box_iou_batch(corners(a), corners(b)).reshape(len(a), len(b)).astype(float)
                                  for a, b in pairs],
            "num_gt_ids": len(truth_ids), "num_tracker_ids": len(tracked_ids), "num_gt_dets": len(truth),
            "num_tracker_dets": len(tracked), "num_timesteps": len(frames)}
    quiet = {"PRINT_CONFIG": False}
    return [HOTA().eval_sequence(data)["HOTA"].mean(), Identity(quiet).eval_sequence(data)["IDF1"],
            CLEAR(quiet).eval_sequence(data)["MOTA"]]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="tracking_bench")
    parser.add_argument("sort", type=pathlib.Path, help="a clone of github.com/abewley/sort")
    arguments = parser.parse_args()
    candidates = {"Tideline": ours(arguments.program, False), "Tideline, confirmed tracks only": ours(arguments.program, True),
                  "`trackers` ByteTrack": peer("ByteTrackTracker"), "`trackers` SORT": peer("SORTTracker")}
    print("HOTA / IDF1 / MOTA\n\n| Sequence | Frames/s | " + " | ".join(candidates) + " |\n|---|---|" + "---|" * len(candidates))
    for sequence in SEQUENCES:
        detections = numpy.loadtxt(arguments.sort / f"data/train/{sequence}/det/det.txt", delimiter=",")[:, :7]
        truth_file = importlib.metadata.distribution("motmetrics").locate_file(f"motmetrics/data/{sequence}/gt.txt")
        truth = numpy.loadtxt(str(truth_file), delimiter=",")[:, :7]
        for step in STEPS:
            selections = [range(first, int(truth[:, 0].max()) + 1, step) for first in range(1, step + 1)]
            means = [numpy.mean([scores(truth, track(detections, frames), frames) for frames in selections], axis=0)
                     for track in candidates.values()]
            cells = [" / ".join(f"{100 * value:.1f}" for value in mean) for mean in means]
            print(f"| {sequence} | {FPS // step} | {' | '.join(cells)} |")


if __name__ == "__main__":
    main()
