"""Bytes on the uplink against accuracy, as an SVG figure."""
import dataclasses
import math

COLOURS = ("#555555", "#d55e00", "#009e73", "#0072b2")


@dataclasses.dataclass
class Point:
    setting: str
    sent_bytes: float
    accuracy: float
    gateway_work: float


def draw(series: dict[str, list[Point]], title: str) -> str:
    points = [point for line in series.values() for point in line]
    low, high = min(point.sent_bytes for point in points) / 1.5, max(point.sent_bytes for point in points) * 1.5
    floor = max(0, 10 * math.floor(10 * min(point.accuracy for point in points) - 0.2))

    def x(size: float) -> int:
        return round(60 + 560 * math.log(size / low) / math.log(high / low))

    def y(percent: float) -> int:
        return round(290 - 250 * (percent - floor) / (100 - floor))

    parts = ['<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 640 390" font-family="sans-serif" font-size="12">',
             f'<rect width="640" height="390" fill="white"/><text x="60" y="22" font-size="14">{title}</text>',
             '<text x="340" y="328" text-anchor="middle">kB on the uplink for each photograph</text>']
    for percent in range(floor, 101, 10):
        parts.append(f'<path d="M60 {y(percent)}H620" stroke="#ddd"/>'
                     f'<text x="54" y="{y(percent) + 4}" text-anchor="end">{percent} %</text>')
    for size in (step * 10**power for power in range(1, 8) for step in (1, 3)):
        if low <= size <= high:
            parts.append(f'<path d="M{x(size)} 40V290" stroke="#ddd"/>'
                         f'<text x="{x(size)}" y="308" text-anchor="middle">{size / 1000:g}</text>')
    for number, (name, line) in enumerate(series.items()):
        places = [(x(point.sent_bytes), y(100 * point.accuracy)) for point in line]
        path = " ".join(f"{a},{b}" for a, b in places)
        left, top = 20 + 310 * (number % 2), 352 + 20 * (number // 2)
        parts.append(f'<g fill="{COLOURS[number]}"><polyline points="{path}" fill="none" stroke="{COLOURS[number]}"/>')
        parts += [f'<circle cx="{a}" cy="{b}" r="4.5"/>' for a, b in [*places, (left, top)]]
        parts.append(f'<text x="{left + 10}" y="{top + 4}">{name}: {100 * line[0].gateway_work:.0f} % of the work on the gateway'
                     '</text></g>')
    return "\n".join([*parts, "</svg>\n"])
