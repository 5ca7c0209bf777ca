"""Writes ssd300_priors.h: the prior boxes of SSD300 as its authors published them.

Computed from the training script's own numbers (a share of 20 to 90 percent of the picture over five maps, and 10 percent for the
first) with the formulas of the PriorBox layer: corners in parts of the picture. Shares no line with priors.cpp.

    python3 src/models/output/ssd300_priors.py > src/models/output/ssd300_priors.h
"""

import math
from collections.abc import Iterator

SIDE = 300
MAPS = [38, 19, 10, 5, 3, 1]
STEPS = [8, 16, 32, 64, 100, 300]
ASPECT_RATIOS = [[2], [2, 3], [2, 3], [2, 3], [2], [2]]
EVERY = 149  # one row of so many is written; the sums are of all


def sizes() -> list[tuple[float, float]]:
    """The smallest and the largest side of each map."""
    share = (90 - 20) // (len(MAPS) - 2)
    later = [(SIDE * r / 100, SIDE * (r + share) / 100) for r in range(20, 91, share)]
    return [(SIDE * 10 / 100, SIDE * 20 / 100), *later]


def corners(clip: bool) -> Iterator[tuple[float, ...]]:
    """The map, and xmin, ymin, xmax, ymax from 0 to 1."""
    for index, (cells, step, ratios, (smallest, largest)) in enumerate(zip(MAPS, STEPS, ASPECT_RATIOS, sizes(), strict=True)):
        for h in range(cells):
            for w in range(cells):
                center_x, center_y = (w + 0.5) * step, (h + 0.5) * step
                boxes = [(smallest, smallest), (math.sqrt(smallest * largest),) * 2]
                for ratio in ratios:
                    for flipped in (ratio, 1 / ratio):
                        boxes.append((smallest * math.sqrt(flipped), smallest / math.sqrt(flipped)))
                for width, height in boxes:
                    box = [(center_x - width / 2) / SIDE, (center_y - height / 2) / SIDE,
                           (center_x + width / 2) / SIDE, (center_y + height / 2) / SIDE]
                    yield index, *(min(max(v, 0.0), 1.0) if clip else v for v in box)


def write(name: str, clip: bool) -> None:
    rows = list(corners(clip))
    print(f"inline constexpr std::array<PublishedPrior, {len(range(0, len(rows), EVERY))}> {name}{{{{")
    for row in range(0, len(rows), EVERY):
        print("    {" + ", ".join([str(row), *(f"{value:.9g}" for value in rows[row][1:])]) + "},")
    print("}};")
    # Weights that rise tell every order.
    total = sum((row + 1) * (1 * v[1] + 2 * v[2] + 3 * v[3] + 4 * v[4]) for row, v in enumerate(rows)) / len(rows)
    print(f"inline constexpr std::size_t {name}Count = {len(rows)};")
    print(f"inline constexpr double {name}Sum = {total:.12g};")


print("// Written by ssd300_priors.py.")
print("#pragma once\n\n#include <array>\n#include <cstddef>\n\nnamespace tideline {\n")
print("struct PublishedPrior {\n  std::size_t row;\n  double x1, y1, x2, y2;  // parts of the picture\n};")
write("kSsd300", clip=False)
write("kSsd300Clipped", clip=True)
print("\n}  // namespace tideline")
