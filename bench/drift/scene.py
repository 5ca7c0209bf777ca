"""The frames of the benchmark, and the judge: onnxruntime with pre- and post-processing that share no code with Tideline."""
import dataclasses
import functools
import json
import pathlib
import subprocess
from collections.abc import Callable, Iterable
from typing import Any, TypeAlias

import numpy
import onnxruntime
from coder import DECODE, ENCODE, code
from numpy.typing import NDArray

Array: TypeAlias = NDArray[Any]
Json = dict[str, Any]
# x1, y1, x2, y2, the class and, from the judge, the score.
Box = list[float]

CAMERA_HZ = 5
SAMPLED, JUDGED = 160, 200
SCORE_MIN = 0.5
YOLOX_CELLS = numpy.array([(x, y, stride) for stride in (8, 16, 32) for y in range(416 // stride) for x in range(416 // stride)])


def cached(file: pathlib.Path, compute: Callable[[], Any]) -> Any:
    if not file.exists():
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(json.dumps(compute()))
    return json.loads(file.read_text())


def ffmpeg(words: list[str], data: bytes = b"") -> bytes:
    return subprocess.run(["ffmpeg", "-filter_threads", "1", "-threads", "1", *words, "-threads", "1", "-"], input=data,
                          capture_output=True, check=True).stdout


def through_h264(frames: Array, codec: str) -> Array:
    _, height, width, _ = frames.shape
    packets = code(ENCODE, codec, width, height, (frame.tobytes() for frame in frames))
    pixels = b"".join(code(DECODE, codec, width, height, packets))
    return numpy.frombuffer(pixels, numpy.uint8).reshape(frames.shape)


def overlap(a: Box, b: Box) -> float:
    shared = max(0, min(a[2], b[2]) - max(a[0], b[0])) * max(0, min(a[3], b[3]) - max(a[1], b[1]))
    return shared / (sum((box[2] - box[0]) * (box[3] - box[1]) for box in (a, b)) - shared) if a[4] == b[4] else 0


def agreement(expected: Iterable[list[Box]], found: Iterable[list[Box]]) -> float:
    """The share of both sides' boxes that have a partner of their class, with an intersection over union of a half."""
    matched = total = 0
    for wanted, got in zip(expected, found, strict=True):
        total += len(wanted) + len(got)
        free = list(got)
        for box in wanted:
            best = max(free, key=functools.partial(overlap, box), default=None)
            if best and overlap(box, best) >= 0.5:
                free.remove(best)
                matched += 2
    return matched / total if total else 1


def yolox_input(frame: Array) -> Array:
    tensor = numpy.full((1, 3, 416, 416), 114, numpy.float32)
    tensor[0, :, :len(frame)] = frame.transpose(2, 0, 1)[::-1]
    return tensor


def yolox_boxes(outputs: Json, score_min: float = SCORE_MIN) -> list[Box]:
    ((rows,),) = outputs.values()
    is_object = rows[:, 4] >= score_min
    scored = []
    for row, (x, y, stride) in zip(rows[is_object], YOLOX_CELLS[is_object], strict=True):
        centre, half = (row[:2] + numpy.array([x, y])) * stride, numpy.exp(row[2:4]) * stride / 2
        scored.append((row[4] * row[5:].max(), [*map(float, (*(centre - half), *(centre + half), row[5:].argmax()))]))
    kept: list[Box] = []
    for score, box in sorted(scored, reverse=True):
        if score >= score_min and all(overlap(box, other) <= 0.45 for other in kept):
            kept.append([*box, float(score)])
    return kept


def ssd_boxes(outputs: Json) -> list[Box]:
    columns = (outputs[f"detection_{name}:0"][0] for name in ("boxes", "scores", "classes"))
    return [[*(300 * box[[1, 0, 3, 2]]).tolist(), float(label - 1), float(score)]
            for box, score, label in zip(*columns, strict=True) if score >= SCORE_MIN]


@dataclasses.dataclass(frozen=True)
class Network:
    width: int
    height: int
    prepare: Callable[[Array], Array]
    decode: Callable[[Json], list[Box]]

    def load(self, file: pathlib.Path) -> Callable[[Array], list[Box]]:
        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads, options.log_severity_level = 1, 3
        session = onnxruntime.InferenceSession(file, options)
        source, names = session.get_inputs()[0].name, [output.name for output in session.get_outputs()]
        return lambda frame: self.decode(dict(zip(names, session.run(names, {source: self.prepare(frame)}), strict=True)))


NETWORKS = {"yolox_nano": Network(416, 312, yolox_input, yolox_boxes),
            "ssdlite": Network(300, 300, lambda frame: frame[None], ssd_boxes)}


class Scene:
    """The video at one model's size. Its views are `sampled`, the `later` frames, those at `dusk`, at `night` or
    `mirrored`, and `turned`, which is another video."""

    def __init__(self, name: str, data: pathlib.Path, work: pathlib.Path) -> None:
        self.name, self.network, self.folder = name, NETWORKS[name], work / name
        self.model, self.config, self.video = data / f"{name}.onnx", data / f"{name}.yaml", data / "vtest.avi"
        self.folder.mkdir(parents=True, exist_ok=True)

    def decode(self, video: pathlib.Path, rate_hz: int, count: int) -> Array:
        width, height = self.network.width, self.network.height
        pixels = ffmpeg(["-i", str(video), "-vf", f"fps={rate_hz},scale={width}:{height}:flags=bilinear", "-frames:v",
                         str(count), "-f", "rawvideo", "-pix_fmt", "rgb24"])
        return numpy.frombuffer(pixels, numpy.uint8).reshape(count, height, width, 3)

    @functools.cached_property
    def decoded(self) -> Array:
        return self.decode(self.video, CAMERA_HZ, SAMPLED + JUDGED)

    def frames(self, view: str) -> Array:
        if view == "turned":
            # It lasts 11 s.
            return self.decode(self.video.with_name("Megamind.avi"), JUDGED // 10, JUDGED)
        sampled, later = numpy.split(self.decoded, [SAMPLED])
        if view == "dusk":
            random = numpy.random.default_rng(1)
            return numpy.stack([(frame / 2 + random.normal(0, 2, frame.shape)).clip(0).astype(numpy.uint8) for frame in later])
        if view == "night":
            return later // 20
        return numpy.ascontiguousarray({"sampled": sampled, "later": later, "mirrored": later[:, :, ::-1]}[view])

    def boxes(self, model: pathlib.Path, name: str, frames: Callable[[], Array]) -> list[list[Box]]:
        return cached(self.folder / f"boxes/{name}-{model.stem}.json", lambda: list(map(self.network.load(model), frames())))

    def truth(self, view: str) -> list[list[Box]]:
        return self.boxes(self.model, view, lambda: self.frames(view))
