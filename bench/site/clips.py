"""The clips of uplink.py: a scene at a model's size with its true boxes, and the measures that judge results against them."""
import dataclasses
import functools
import json
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

import av
import numpy as np
from judge import Detector, Pixels, overlap
from setting import CAMERA_HZ, Json

# A fit sees the first frames of a source, and the others are judged.
FITTED, FRAMES = 160, 280
JUDGED = range(FITTED, FRAMES)
MARGIN = 0.1
Results = list[list[Json]]  # the boxes of each judged frame, with those within the margin


def cached(file: Path, compute: Callable[[], Any]) -> Any:
    if not file.exists():
        file.write_text(json.dumps(compute()))
    return json.loads(file.read_text())


class Clip:
    """A video that is too short is played forwards and backwards."""

    def __init__(self, video: Path, model: Path, work: Path) -> None:
        self.video, self.model, self.detect = video, model, Detector(model, MARGIN)
        self.folder = work / f"{model.stem}-{video.stem}"
        self.folder.mkdir(parents=True, exist_ok=True)

    @functools.cached_property
    def frames(self) -> list[Pixels]:
        frames: list[Pixels] = []
        for frame in av.open(str(self.video)).decode(video=0):
            if frame.time * CAMERA_HZ >= len(frames) - 1e-3:
                frames.append(np.array(frame.reformat(*self.detect.frame_size(frame.width, frame.height), "rgb24").to_ndarray()))
            if len(frames) == FRAMES:
                break
        loop = frames + frames[-2:0:-1]
        return [loop[number % len(loop)] for number in range(FRAMES)]

    @functools.cached_property
    def truth(self) -> Results:
        return list(cached(self.folder / "truth.json", lambda: [self.detect(self.frames[number]) for number in JUDGED]))

    def lossless_file(self) -> Path:
        file = self.folder / "clip.avi"
        if not file.exists():
            with av.open(str(file), "w") as container:
                stream: Any = container.add_stream("rawvideo", CAMERA_HZ)
                stream.height, stream.width, _ = self.frames[0].shape
                stream.pix_fmt = "bgr24"
                for frame in self.frames:
                    container.mux(stream.encode(av.VideoFrame.from_ndarray(frame, "rgb24")))
        return file

    def strong(self, boxes: list[Json]) -> list[Json]:
        return [box for box in boxes if box["score"] >= self.detect.threshold]

    def losses(self, wanted: list[Json], found: list[Json], is_strict: bool = False) -> list[bool]:
        """For each box of both sides that reaches the threshold: whether the other side lacks it."""
        return [all(overlap(box, other) < 0.5 for other in (self.strong(others) if is_strict else others))
                for boxes, others in ((wanted, found), (found, wanted)) for box in self.strong(boxes)]

    def scores(self, results: Results) -> Json:
        def agreement(is_strict: bool) -> float:
            losses = [loss for pair in zip(self.truth, results, strict=True) for loss in self.losses(*pair, is_strict)]
            return 1 - sum(losses) / max(1, len(losses))

        wanted, found = (visits_of(map(self.strong, side)) for side in (self.truth, results))
        return {"agreement": agreement(False), "strict": agreement(True), "visits": sum(visit.is_long for visit in wanted),
                "missed": unmatched(wanted, found), "extra": unmatched(found, wanted)}


@dataclasses.dataclass
class Visit:
    boxes: dict[int, Json]  # by frame

    @property
    def is_long(self) -> bool:
        return len(self.boxes) > CAMERA_HZ

    def meets(self, other: "Visit") -> bool:
        return sum(overlap(box, other.boxes[frame]) >= 0.5 for frame, box in self.boxes.items() if frame in other.boxes) >= 2


def visits_of(frames: Iterable[list[Json]]) -> list[Visit]:
    """A box continues the visit of the last second that it overlaps most. A followed box begins none."""
    visits: list[Visit] = []
    for frame, boxes in enumerate(frames):
        for box in boxes:
            overlaps = [overlap(box, visit.boxes[last]) if 0 < frame - (last := max(visit.boxes)) <= CAMERA_HZ else 0
                        for visit in visits]
            if max(overlaps, default=0) >= 0.2:
                visits[overlaps.index(max(overlaps))].boxes[frame] = box
            elif not box.get("followed"):
                visits.append(Visit({frame: box}))
    return visits


def unmatched(visits: list[Visit], others: list[Visit]) -> int:
    return sum(visit.is_long and not any(map(visit.meets, others)) for visit in visits)
