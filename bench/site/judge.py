"""The judge: onnxruntime with pre- and post-processing that share no code with Tideline, and the agreement of boxes."""
import io
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any, TypeAlias

import numpy as np
import onnxruntime
import yaml
from numpy.typing import NDArray
from PIL import Image
from setting import Json

Pixels: TypeAlias = NDArray[np.uint8]
CORNERS, STRIDES = ("x1", "y1", "x2", "y2"), (8, 16, 32)


def overlap(a: Json, b: Json) -> float:
    shared = max(0, min(a["x2"], b["x2"]) - max(a["x1"], b["x1"])) * max(0, min(a["y2"], b["y2"]) - max(a["y1"], b["y1"]))
    union = sum((box["x2"] - box["x1"]) * (box["y2"] - box["y1"]) for box in (a, b)) - shared
    return float(shared / union) if shared and a["class"] == b["class"] else 0


def matches(wanted: list[Json], found: list[Json]) -> int:
    free = list(found)
    for box in wanted:
        overlaps = [overlap(box, other) for other in free]
        if max(overlaps, default=0) >= 0.5:
            del free[overlaps.index(max(overlaps))]
    return len(found) - len(free)


def agreement(pairs: list[tuple[list[Json], list[Json]]]) -> float | None:
    total = sum(len(wanted) + len(found) for wanted, found in pairs)
    return round(2 * sum(matches(*pair) for pair in pairs) / total, 4) if total else None


class Detector:
    def __init__(self, model: Path, margin: float = 0) -> None:
        """With a margin, it also returns the boxes that are so far below the threshold."""
        config = yaml.safe_load(model.with_suffix(".yaml").read_text())
        boxes = config["output"]["steps"][0]["boxes"]
        self.side, self.is_yolox = config["input"]["size"][0], boxes["format"] == "yolox"
        self.threshold, self.score_min = boxes["score"], boxes["score"] - margin
        self.input, self.outputs = config["input"]["tensor"], config["output"].get("tensors")
        self.cells = np.array([(x, y, s) for s in STRIDES for y in range(self.side // s) for x in range(self.side // s)])
        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads, options.log_severity_level = 1, 3
        self.session = onnxruntime.InferenceSession(model, options)

    def frame_size(self, width: int, height: int) -> tuple[int, int]:
        half = self.side / max(width, height) / 2
        return (2 * round(width * half), 2 * round(height * half)) if self.is_yolox else (self.side, self.side)

    def __call__(self, frame: Pixels) -> list[Json]:
        kept: list[Json] = []
        for score, label, corners in sorted(self.yolox(frame) if self.is_yolox else self.ssd(frame), key=lambda row: -row[0]):
            box = dict(zip(CORNERS, corners.clip(0, frame.shape[1::-1] * 2).tolist(), strict=True)) | {"class": label}
            if score >= self.score_min and not (self.is_yolox and any(overlap(box, other) > 0.45 for other in kept)):
                kept.append(box | {"score": float(score)})
        return kept

    def yolox(self, frame: Pixels) -> Iterator[tuple[float, int, Any]]:
        tensor = np.full((1, 3, self.side, self.side), 114, np.float32)
        tensor[0, :, :frame.shape[0], :frame.shape[1]] = frame.transpose(2, 0, 1)[::-1]
        rows = self.session.run(None, {self.input: tensor})[0][0]
        for i in np.flatnonzero(rows[:, 4] >= self.score_min):
            row, cell = rows[i], self.cells[i]
            centre, half = (row[:2] + cell[:2]) * cell[2], np.exp(row[2:4]) * cell[2] / 2
            yield row[4] * row[5:].max(), int(row[5:].argmax()), np.concatenate([centre - half, centre + half])

    def ssd(self, frame: Pixels) -> Iterator[tuple[float, int, Any]]:
        boxes, scores, labels = self.session.run(self.outputs, {self.input: frame[None]})
        for box, score, label in zip(boxes[0], scores[0], labels[0], strict=True):
            yield score, int(label) - 1, self.side * box[[1, 0, 3, 2]]


def pixels_of(jpeg: bytes) -> Pixels:
    return np.asarray(Image.open(io.BytesIO(jpeg)))


def with_margin(model: Path, margin: float, work: Path) -> Path:
    if not margin:
        return model
    config, file = yaml.safe_load(model.with_suffix(".yaml").read_text()), work / f"{model.stem}-margin-{margin}.onnx"
    config["output"]["steps"][0]["boxes"]["score_margin"] = margin
    shutil.copyfile(model, file)
    file.with_suffix(".yaml").write_text(yaml.safe_dump(config))
    return file


def cropped_model(model: Path, side: int, work: Path) -> Path:
    config, file = yaml.safe_load(model.with_suffix(".yaml").read_text()), work / f"{model.stem}-{side}.onnx"
    if not side or config["output"]["steps"][0]["boxes"]["format"] != "yolox":
        return model
    import onnx  # Here, so that the scripts start without it.
    network = onnx.load(model)
    for dimension in network.graph.input[0].type.tensor_type.shape.dim[2:]:
        dimension.dim_value = side
    network.graph.output[0].type.tensor_type.shape.dim[1].dim_value = sum((side // stride) ** 2 for stride in STRIDES)
    del network.graph.value_info[:]
    onnx.save(network, file)
    config["input"]["size"] = [side, side]
    file.with_suffix(".yaml").write_text(yaml.safe_dump(config))
    return file
