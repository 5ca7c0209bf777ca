"""The scores and the timeline of a run; trial.py explains them."""
import bisect
import collections
import os
from collections.abc import Sequence

import numpy as np
from judge import agreement
from processes import Run
from setting import CAMERA_HZ, DEADLINE_S, Json

FULL_RATE_SHARE, FULL_RATE_WINDOW_S = 0.9, 10


def on_time(run: Run, camera: int, begin: int, end: int) -> list[int]:
    ticks = range(begin * CAMERA_HZ, end * CAMERA_HZ)
    return [tick for tick in ticks if (result := run.results.get((camera, tick))) and result.latency_s <= DEADLINE_S]


def has_full_rate(run: Run, begin: int) -> bool:
    least = FULL_RATE_SHARE * FULL_RATE_WINDOW_S * CAMERA_HZ
    return all(len(on_time(run, camera, begin, begin + FULL_RATE_WINDOW_S)) >= least for camera in range(run.options.cameras))


def carried(run: Run, begin: int, end: int) -> Sequence[tuple[float, int, float]]:
    packets = run.uplink.carried
    return packets[bisect.bisect(packets, (begin,)):bisect.bisect(packets, (end,))]


def write_timeline(run: Run, seconds: int) -> None:
    rows = ["second capacity_kbit sent_kbit queue_s on_time late variants"]
    capacity, results = run.uplink.capacity, dict(run.results)
    for at in range(-run.warm_up_s, seconds):
        packets, own = carried(run, at, at + 1), [result for (_, tick), result in results.items() if tick // CAMERA_HZ == at]
        rows.append(f"{at} {(capacity.bytes_by(at + 1) - capacity.bytes_by(at)) / 125:.0f} "
                    f"{sum(size for _, size, _ in packets) / 125:.0f} {max((wait for *_, wait in packets), default=0):.1f} "
                    f"{[len(on_time(run, camera, at, at + 1)) for camera in range(run.options.cameras)]} "
                    f"{sum(result.latency_s > DEADLINE_S for result in own)} "
                    f"{dict(collections.Counter(result.variant for result in own))}")
    (run.folder / "timeline.txt").write_text("\n".join(rows) + "\n")


def score_of(run: Run, seconds: int) -> Json:
    run.check_alive()
    write_timeline(run, seconds)
    count, offered = run.options.cameras, seconds * CAMERA_HZ
    ticks = [on_time(run, camera, 0, seconds) for camera in range(count)]
    judged = [(run.scene.truth[run.scene.index(camera, count, tick)], run.results[camera, tick])
              for camera in range(count) for tick in ticks[camera]]
    late = [result for (_, tick), result in dict(run.results).items() if 0 <= tick < offered and result.latency_s > DEADLINE_S]
    sent = sum(size for _, size, _ in carried(run, 0, seconds))
    return {"on_time": round(len(judged) / offered / count, 3), "by_camera": [round(len(own) / offered, 2) for own in ticks],
            "followed": round(sum(result.is_followed for _, result in judged) / offered / count, 3),
            "late": round(len(late) / offered / count, 3),
            "agreement": agreement([(truth, result.boxes) for truth, result in judged]),
            # Near 1, unless events are matched with the wrong frames.
            "exact_agreement": agreement([(truth, result.boxes) for truth, result in judged if result.variant == "exact"]),
            "uplink_kb": sent // 1000, "link_use": round(sent / run.uplink.capacity.bytes_by(seconds), 2),
            "silence_s": max(int(np.diff([0, *own, offered]).max()) for own in ticks) / CAMERA_HZ,
            "full_rate_s": next((at + run.warm_up_s for at in range(-run.warm_up_s, seconds) if has_full_rate(run, at)), None),
            "median_ms": round(1e3 * np.median([result.latency_s for _, result in judged] or [0])),
            "variants": collections.Counter(result.variant for _, result in judged),
            "new_plans": sum("new plan" in line and float(line.split()[0]) >= 0 for line in run.log),
            "seconds": seconds, "load": round(os.getloadavg()[0], 1), "cpu_wait": (wait := round(run.cpu_wait.stop(), 2)),
            "is_valid": wait <= 1}
