"""SVG figures of the fleet benchmarks."""
import math
from collections.abc import Sequence
from html import escape

WIDTH = 960
COLOURS = ("#0b62a4", "#555555", "#b85c00", "#1a7f4b", "#8a4fb0", "#c23b5a")
# The least gain for each fill, and the colour of its text.
GAIN_SHADES = ((3, "#08519c", "#fff"), (2, "#2b7bba", "#fff"), (1.5, "#86bcdc", "#000"), (1.1, "#cfe1f2", "#000"),
               (0, "#f3f4f6", "#5c6370"))
Grid = list[list[float]]


def text(x: float, y: float, words: object, anchor: str = "middle", size: int = 13, colour: str = "#1f2430") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}" font-size="{size}" fill="{colour}">{escape(str(words))}</text>'


def figure(title: str, height: int, parts: list[str]) -> str:
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" '
                      'role="img" font-family="sans-serif">', f"<title>{escape(title)}</title>",
                      '<rect width="100%" height="100%" fill="#fff"/>', text(24, 36, title, "start", 20), *parts, "</svg>\n"])


def line_chart(title: str, x_title: str, xs: Sequence[int], lines: dict[str, list[float]]) -> str:
    top = math.ceil(max(map(max, lines.values())))

    def x(value: float) -> float:
        return round(80 + 640 * (value - xs[0]) / (xs[-1] - xs[0]), 1)

    def y(value: float) -> float:
        return round(400 - 335 * value / top, 1)

    parts = [text(400, 448, x_title), *(text(x(value), 422, value) for value in xs)]
    for value in range(top + 1):
        parts += [f'<path d="M60 {y(value)}h680" stroke="#e3e6ea"/>', text(50, y(value) + 4, value, "end")]
    for index, (name, values) in reversed(list(enumerate(lines.items()))):
        style = f'fill="none" stroke="{COLOURS[index]}" ' + ('stroke-width="3"' if index == 0 else
                                                             f'stroke-width="2" stroke-dasharray="{14 - 2 * index} 4"')
        points = [(x(at), y(value)) for at, value in zip(xs, values, strict=True)]
        parts += [f'<polyline points="{" ".join(f"{a},{b}" for a, b in points)}" {style}/>',
                  *(f'<circle cx="{a}" cy="{b}" r="3.5" fill="{COLOURS[index]}"/>' for a, b in points),
                  f'<path d="M765 {80 + 26 * index}h36" {style}/>', text(810, 84 + 26 * index, name, "start")]
    return figure(title, 465, parts)


def gain_maps(title: str, x_title: str, xs: Sequence[object], y_title: str, ys: Sequence[object], grids: dict[str, Grid]) -> str:
    """Three maps in a row. A grid has one row for each of `ys`, from the top."""
    width, height = 246 // len(xs), 26
    pitch = height * len(ys) + 66
    bottom = 60 + pitch * math.ceil(len(grids) / 3)
    parts = [text(WIDTH / 2, bottom + 6, x_title), f'<g transform="rotate(-90)">{text(-bottom / 2 - 25, 26, y_title)}</g>']
    for index, (name, grid) in enumerate(grids.items()):
        left, top = 85 + 305 * (index % 3), 84 + pitch * (index // 3)
        parts.append(text(left, top - 9, name, "start", 15))
        parts += [text(left + width * (column + 0.5), top + height * len(ys) + 16, x) for column, x in enumerate(xs)]
        for row, gains in enumerate(grid):
            y = top + height * row
            parts.append(text(left - 6, y + 17, ys[row], "end"))
            for column, gain in enumerate(gains):
                _, fill, ink = next(shade for shade in GAIN_SHADES if round(gain, 1) >= shade[0])
                parts += [f'<rect x="{left + width * column}" y="{y}" width="{width - 1}" height="{height - 1}" fill="{fill}"/>',
                          text(left + width * (column + 0.5), y + 17, f"{gain:.1f}", colour=ink)]
    return figure(title, bottom + 22, parts)
