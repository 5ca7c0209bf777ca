"""Makes a camera's day of a clip: its moving objects visit the empty scene one at a time, in five kinds of light."""
import dataclasses
import itertools
import json
import pathlib
from collections.abc import Iterable, Iterator, Sequence
from typing import TypeAlias

import av
import numpy
from detectors import CLEAR, FAINT, HEIGHT, WIDTH, Array, Box, Detector, Results, Track, link_tracks
from PIL import Image

RATE_HZ = 5
CLIP_FRAMES, VISIT_FRAMES, FADE_FRAMES, PAUSE_FRAMES = 250, 20, 10, (7, 23)
# The visits in each light, and its sensor noise in grey levels.
LIGHTS = {"day": (7, 1.5), "fog": (4, 1.5), "dusk": (3, 2.0), "lamp": (4, 2.0), "grey": (3, 3.0)}
Y, X = numpy.indices((HEIGHT, WIDTH, 1), numpy.float32)[:2]
FOG_BANK = 0.75 * ((X - WIDTH / 5) / 20).clip(0, 1)

# The pixels, the light, and where a visitor is.
Moment: TypeAlias = tuple[Array, str, Box | None]


def spot(x: float, y: float, radius: float) -> Array:
    return numpy.asarray(numpy.exp(-((X - x) ** 2 + (Y - y) ** 2) / (2 * radius**2)))


GAINS = {"day": numpy.float32(1), "fog": 1 - FOG_BANK, "dusk": numpy.array([0.36, 0.28, 0.24], numpy.float32),
         "lamp": 0.14 + 0.86 * spot(WIDTH / 5, HEIGHT / 4, 35), "grey": 0.25 + 0.5 * spot(WIDTH / 2, HEIGHT / 2, 80)}


def in_light(bgr: Array, light: str) -> Array:
    if light == "grey":
        bgr = (bgr @ numpy.array([[0.114], [0.587], [0.299]], numpy.float32)).repeat(3, 2)
    return numpy.asarray(bgr * GAINS[light] + (170 * FOG_BANK if light == "fog" else 0))


def with_noise(bgr: Array, light: str, random: numpy.random.Generator) -> Array:
    noise = LIGHTS[light][1] * random.standard_normal(X.shape, numpy.float32)
    return numpy.asarray((bgr + (noise + 0.5)).clip(0, 255), numpy.uint8)


def mask_of(box: Box) -> Array:
    """1 inside, with an edge that fades over seven pixels."""
    def inside(positions: Array, first: float, last: float) -> Array:
        return numpy.asarray((0.5 + numpy.minimum(positions - first, last - positions) / 7).clip(0, 1))
    return numpy.asarray(inside(X[:1], box.x1, box.x2) * inside(Y[:, :1], box.y1, box.y2))


def read_clip(clip: pathlib.Path, crop: Sequence[int] | None, step: int | None) -> list[Array]:
    with av.open(str(clip)) as video:
        stream = video.streams.video[0]
        stream.codec_context.thread_count = 1
        step = step or max(1, round((stream.average_rate or 25) / RATE_HZ))
        left, top, width = crop or (0, 0, min(stream.width, stream.height * WIDTH // HEIGHT))
        views = (frame.to_ndarray(format="bgr24")[top:top + width * HEIGHT // WIDTH, left:left + width]
                 for frame in itertools.islice(video.decode(stream), 0, CLIP_FRAMES * step, step))
        return [numpy.asarray(Image.fromarray(view).resize((WIDTH, HEIGHT), Image.Resampling.BOX)) for view in views]


def background_of(clip: list[Array], movers: list[Track]) -> Array:
    """Each pixel's median over the frames in which nothing covers it."""
    numbers = range(0, len(clip), max(1, len(clip) // 30))
    layers = numpy.array([clip[number] for number in numbers], numpy.int16)
    for layer, number in zip(layers, numbers, strict=True):
        for box in (track[number] for track in movers if number in track):
            layer[mask_of(box)[..., 0] > 0] |= 256
    layers.sort(0)
    return numpy.asarray(numpy.take_along_axis(layers, (layers < 256).sum(0)[None] // 2, 0)[0] % 256, numpy.float32)


def visited_day(clip: list[Array], detect: Detector, random: numpy.random.Generator) -> Iterator[Moment]:
    def travel(track: Track) -> float:
        corners = numpy.array(list(track.values()))
        return float(numpy.ptp(corners[:, :2] + corners[:, 2:4], axis=0).max() / 2)

    movers = [track for track in link_tracks([detect(frame) for frame in clip], FAINT, 2) if travel(track) > 15]
    visitors = [track for track in movers if len(track) >= 8 and numpy.median([box.score for box in track.values()]) >= CLEAR]
    if not visitors:
        raise SystemExit("the model sees no moving object in this clip clearly: try another --crop")
    background = empty = background_of(clip, movers)
    for light, (visits, _) in LIGHTS.items():
        earlier, empty = empty, in_light(background, light)
        # A lamp and a night mode switch at once.
        for share in numpy.linspace(1 if light in ("lamp", "grey") else 1 / FADE_FRAMES, 1, FADE_FRAMES).tolist():
            yield with_noise(earlier + share * (empty - earlier), light, random), light, None
        for _ in range(visits):
            track = visitors[random.integers(len(visitors))]
            numbers = list(track)[random.integers(max(1, len(track) - VISIT_FRAMES)):]
            for number in itertools.islice(itertools.cycle(numbers + numbers[-2:0:-1]), VISIT_FRAMES):
                place = track[number].padded()
                yield with_noise(in_light(background + mask_of(place) * (clip[number] - background), light), light, random), light, place
            for _ in range(random.integers(*PAUSE_FRAMES)):
                yield with_noise(empty, light, random), light, None


def restless_night(clip: list[Array], random: numpy.random.Generator) -> Iterator[Moment]:
    """Two minutes of the empty scene, with two bright specks in an average frame."""
    empty = in_light(background_of(clip, []), "grey")
    for _ in range(120 * RATE_HZ):
        specks = sum(random.uniform(40, 160) * spot(random.uniform(0, WIDTH), random.uniform(0, HEIGHT), random.uniform(0.7, 2))
                     for _ in range(random.poisson(2)))
        yield with_noise(empty + specks, "grey", random), "grey", None


def decoded(video: pathlib.Path) -> Iterator[av.VideoFrame]:
    with av.open(str(video)) as container:
        container.streams.video[0].codec_context.thread_count = 1
        yield from container.decode(video=0)


def encode(video: pathlib.Path, frames: Iterable[av.VideoFrame], settings: str) -> list[int]:
    """Returns the sizes of the packets."""
    sizes = []
    with av.open(str(video), "w") as container:
        options = {"preset": "veryfast", "tune": "zerolatency", "x264-params": f"threads=1:{settings}"}
        stream = container.add_stream("libx264", RATE_HZ, options, width=WIDTH, height=HEIGHT)
        assert isinstance(stream, av.VideoStream)
        for frame in frames:
            # A new frame, without the type that a decoder has given it.
            for packet in stream.encode(av.VideoFrame.from_ndarray(frame.to_ndarray(format="yuv420p"), "yuv420p")):
                sizes.append(packet.size)
                container.mux(packet)
    return sizes


def detect_in(video: pathlib.Path, detect: Detector) -> Results:
    return [detect(frame.to_ndarray(format="bgr24")) for frame in decoded(video)]


@dataclasses.dataclass
class Day:
    folder: pathlib.Path
    lights: list[str]
    places: list[Box | None]
    reference: Results

    @staticmethod
    def write(folder: pathlib.Path, moments: Iterable[Moment], detect: Detector) -> None:
        frames, lights, places = zip(*moments, strict=True)
        # As a camera would.
        encode(folder / "day.mp4", (av.VideoFrame.from_ndarray(frame, "bgr24") for frame in frames), "crf=23:keyint=10:scenecut=0")
        (folder / "day.json").write_text(json.dumps([lights, places, detect_in(folder / "day.mp4", detect)]))

    @staticmethod
    def read(folder: pathlib.Path) -> "Day":
        lights, places, reference = json.loads((folder / "day.json").read_text())
        return Day(folder, lights, [place and Box(*place) for place in places], [[Box(*box) for box in boxes] for boxes in reference])
