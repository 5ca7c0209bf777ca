"""The scripts that uplink.py compares with, each tuned with hindsight to the lowest quality that keeps the agreement."""
import bisect
import functools
import math
from collections.abc import Callable, Iterator, Sequence

import numpy as np
from clips import FITTED, FRAMES, JUDGED, Clip, Results
from coder import DECODE, ENCODE, code
from judge import Pixels
from rivals import PACKET_HEAD, Video
from setting import CAMERA_HZ, Json

AGREEMENT_MIN = 0.97
STREAM_FRAMES = 300 * CAMERA_HZ
# IPv4 and TCP with timestamps, on a link with an MTU of 1500.
HEADER_BYTES, SEGMENT_BYTES = 52, 1448
LEVELS = range(16, 47)
FAILURES_MAX = 3  # in a row, after which no coarser level is tried
# Takes frames and a level of quality, and gives each frame's coded size and the image that arrives.
Coder = Callable[[Sequence[Pixels], int], Iterator[tuple[int, Pixels]]]


def stream_mean(start_bytes: float, judged_bytes: float) -> float:
    """For each frame of a stream that goes on like the judged frames."""
    return (start_bytes + judged_bytes / len(JUDGED) * (STREAM_FRAMES - FITTED)) / STREAM_FRAMES


def ip_bytes(payload: int) -> int:
    """With the acknowledgement of the result."""
    size = PACKET_HEAD.size + payload
    return size + HEADER_BYTES * (math.ceil(size / SEGMENT_BYTES) + 1)


def with_rate_factor(frames: Sequence[Pixels], crf: int) -> Iterator[tuple[int, Pixels]]:
    video = Video(crf)
    for packet in map(video.encode, frames):
        yield len(packet), video.decode(packet)


def with_video(frames: Sequence[Pixels], codec: str) -> Iterator[tuple[int, Pixels]]:
    height, width, _ = frames[0].shape
    packets = list(code(ENCODE, codec, width, height, (frame.tobytes() for frame in frames)))
    for packet, pixels in zip(packets, code(DECODE, codec, width, height, packets), strict=True):
        yield len(packet), np.frombuffer(pixels, np.uint8).reshape(height, width, 3)


def moving_frames(frames: Sequence[Pixels]) -> list[int]:
    """Those in which two cells of 4 x 4 pixels differ by 10 grey levels from the last one sent, and one in two seconds."""
    height, width = (side // 4 for side in frames[0].shape[:2])
    cells = [frame[:4 * height, :4 * width].reshape(height, 4, width, 12).sum(axis=(1, 3), dtype=int) / 48 for frame in frames]
    sent = [0]
    for number in range(1, len(frames)):
        if number - sent[-1] >= 2 * CAMERA_HZ or np.count_nonzero(abs(cells[number] - cells[sent[-1]]) >= 10) >= 2:
            sent.append(number)
    return sent


def trial(clip: Clip, coder: Coder, sent: Sequence[int], level: int) -> Json | None:
    """None as soon as it has lost too many boxes. A frame that is not sent repeats the last result."""
    allowed = (1 - AGREEMENT_MIN) * 2 * sum(len(clip.strong(boxes)) for boxes in clip.truth)
    sizes, results = [0] * FRAMES, Results()
    for number, end, (size, image) in zip(sent, [*sent[1:], FRAMES], coder([clip.frames[i] for i in sent], level), strict=True):
        sizes[number] = ip_bytes(size)
        boxes = clip.detect(image) if end > FITTED else []
        for _ in range(max(number, FITTED), end):
            allowed -= sum(clip.losses(clip.truth[len(results)], boxes))
            results.append(boxes)
        if allowed < 0:
            return None
    scores = {"quality": level, "bytes": stream_mean(sum(sizes[:FITTED]), sum(sizes[FITTED:]))} | clip.scores(results)
    return scores if scores["agreement"] >= AGREEMENT_MIN else None


def tuned(clip: Clip, coder: Coder, sent: Sequence[int]) -> Json:
    """Bisection, and then the next levels too, because agreement does not fall evenly."""
    attempt = functools.cache(functools.partial(trial, clip, coder, sent))
    best = LEVELS.start + bisect.bisect(LEVELS, False, key=lambda level: attempt(level) is None) - 1
    for level in LEVELS:
        if best < level <= best + FAILURES_MAX and attempt(level):
            best = level
    return (attempt(best) or {}) if best in LEVELS else {}


def plain_script(clip: Clip) -> Json:
    return tuned(clip, with_rate_factor, range(FRAMES))


def expert_script(clip: Clip) -> Json:
    """With Tideline's encoder and a motion filter."""
    return tuned(clip, lambda frames, level: with_video(frames, f"h264:qp{level}"), moving_frames(clip.frames))
