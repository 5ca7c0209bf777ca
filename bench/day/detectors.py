"""The reference: onnxruntime with pre- and post-processing that share no code with Tideline."""
import pathlib
from collections.abc import Iterable
from typing import Any, NamedTuple, TypeAlias

import numpy
import onnxruntime
from numpy.typing import NDArray

Array: TypeAlias = NDArray[Any]

WIDTH, HEIGHT, STRIDES = 256, 192, (8, 16, 32)
# Scores. A clear box of the reference must be reported, and a reported box must be supported by the reference.
FAINT, SUPPORTED, REPORTED, CLEAR = 0.3, 0.4, 0.5, 0.6
CELLS = numpy.array([(x, y, stride) for stride in STRIDES for y in range(HEIGHT // stride) for x in range(WIDTH // stride)])


class Box(NamedTuple):
    x1: float
    y1: float
    x2: float
    y2: float
    label: float = 0
    score: float = 1

    def area(self) -> float:
        return max(0, self.x2 - self.x1) * max(0, self.y2 - self.y1)

    def common_area(self, other: "Box") -> float:
        return Box(*map(max, self[:2], other[:2]), *map(min, self[2:4], other[2:4])).area()

    def overlap(self, other: "Box") -> float:
        common = self.common_area(other)
        return common / (self.area() + other.area() - common) if common and self.label == other.label else 0

    def padded(self, pixels: float = 6) -> "Box":
        return Box(self.x1 - pixels, self.y1 - pixels, self.x2 + pixels, self.y2 + pixels, self.label, self.score)

    def has_partner(self, boxes: Iterable["Box"], score: float) -> bool:
        return any(box.score >= score and self.overlap(box) >= 0.5 for box in boxes)


Results: TypeAlias = list[list[Box]]  # by frame
Track: TypeAlias = dict[int, Box]  # the same


def link_tracks(results: Results, score: float, gap: int) -> list[Track]:
    tracks: list[Track] = []
    for frame, box in ((frame, box) for frame, boxes in enumerate(results) for box in boxes if box.score >= score):
        overlaps = [box.padded().overlap(track[last].padded()) if 0 < frame - (last := max(track)) <= gap else 0 for track in tracks]
        if max(overlaps, default=0) > 0.2:
            tracks[overlaps.index(max(overlaps))][frame] = box
        else:
            tracks.append({frame: box})
    return tracks


def write_resized(model: pathlib.Path, folder: pathlib.Path) -> None:
    """Writes model.onnx and model.yaml for frames of this size, from YOLOX or SSDLite with its NAME.yaml."""
    import onnx
    import yaml
    network, config = onnx.load(model), yaml.safe_load(model.with_suffix(".yaml").read_text())
    boxes = config["output"]["steps"][0]["boxes"]
    boxes |= {"score": REPORTED, "score_margin": 0.1}
    config["input"]["size"] = [WIDTH, HEIGHT]
    if boxes["format"] == "yolox":
        image, rows = (values[0].type.tensor_type.shape.dim for values in (network.graph.input, network.graph.output))
        image[2].dim_value, image[3].dim_value, rows[1].dim_value = HEIGHT, WIDTH, len(CELLS)
        del network.graph.value_info[:]
    else:
        boxes["size"] = [WIDTH, HEIGHT]
    onnx.save(network, folder / "model.onnx")
    (folder / "model.yaml").write_text(yaml.safe_dump(config))
    (folder / "filtered.yaml").write_text(yaml.safe_dump(config | {"gates": [{"filter": "motion", "max_age": "60s"}]}))


class Detector:
    def __init__(self, model: pathlib.Path) -> None:
        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads, options.log_severity_level = 1, 3
        self.session = onnxruntime.InferenceSession(model, options)
        self.input = self.session.get_inputs()[0].name

    def __call__(self, bgr: Array) -> list[Box]:
        return self.yolox(bgr) if self.input == "images" else self.ssd(bgr)

    def ssd(self, bgr: Array) -> list[Box]:
        names = [f"detection_{name}:0" for name in ("boxes", "classes", "scores")]
        columns = (output[0].tolist() for output in self.session.run(names, {self.input: bgr[None, :, :, ::-1].copy()}))
        return [Box(x1 * WIDTH, y1 * HEIGHT, x2 * WIDTH, y2 * HEIGHT, label - 1, score)
                for (y1, x1, y2, x2), label, score in zip(*columns, strict=True) if score >= FAINT]

    def yolox(self, bgr: Array) -> list[Box]:
        ((rows,),) = self.session.run(None, {self.input: bgr.transpose(2, 0, 1)[None].astype(numpy.float32, order="C")})
        is_object = rows[:, 4] >= FAINT
        rows, cells = rows[is_object], CELLS[is_object]
        centres, halves = (rows[:, :2] + cells[:, :2]) * cells[:, 2:], numpy.exp(rows[:, 2:4]) * cells[:, 2:] / 2
        corners = numpy.hstack([centres - halves, centres + halves]).clip(0, (WIDTH, HEIGHT) * 2)
        table = numpy.column_stack([corners, rows[:, 5:].argmax(1), rows[:, 4] * rows[:, 5:].max(1)])
        kept: list[Box] = []
        for box in sorted((Box(*row) for row in table.tolist()), key=lambda box: -box.score):
            if box.score >= FAINT and all(box.overlap(other) <= 0.45 for other in kept):
                kept.append(box)
        return kept
