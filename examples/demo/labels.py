"""Draws the scene of `make demo` into a folder: parcels with printed labels pass a fixed, slightly noisy camera."""
import random
import sys
from pathlib import Path

from PIL import Image, ImageChops, ImageDraw, ImageFilter, ImageFont

SIZE = (640, 384)
FRAMES = 320  # --max-loss samples the first 160
STEP_PIXELS = 37
PARCEL_PITCH = 330
CITIES = ("LISBON", "OSLO", "GENOA", "NANTES", "BREMEN", "GDANSK", "BILBAO", "TALLINN")


def noise(rng: random.Random, size: tuple[int, int], levels: int) -> Image.Image:
    return Image.frombytes("L", size, rng.randbytes(size[0] * size[1])).point(lambda value: value * levels // 256).convert("RGB")


def parcel(rng: random.Random) -> Image.Image:
    box = Image.new("RGBA", (270, 240), (rng.randint(150, 190), rng.randint(115, 140), rng.randint(70, 95)))
    pen = ImageDraw.Draw(box)
    pen.rectangle((20, 25, 250, 215), fill=(232, 230, 222))
    font = ImageFont.truetype("DejaVuSans.ttf", rng.randint(28, 34))
    for row, text in enumerate((rng.choice(CITIES), f"LOT-{rng.randint(1000, 9999)}", f"{rng.uniform(1, 30):.2f}kg")):
        pen.text((35, 40 + 58 * row), text, font=font, fill=(25, 25, 30))
    return box.rotate(rng.uniform(-4, 4), Image.Resampling.BICUBIC, expand=True)


def main(folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    rng = random.Random(1)
    belt = ImageChops.add(Image.new("RGB", SIZE, (50, 56, 60)), noise(rng, (160, 96), 30).resize(SIZE))
    parcels = [(parcel(rng), rng.randint(20, 110)) for _ in range(FRAMES * STEP_PIXELS // PARCEL_PITCH + 3)]
    for number in range(FRAMES):
        frame = belt.copy()
        for index, (box, top) in enumerate(parcels):
            frame.paste(box, (10 + index * PARCEL_PITCH - number * STEP_PIXELS, top), box)
        ImageChops.add(frame.filter(ImageFilter.GaussianBlur(0.7)), noise(rng, SIZE, 8)).save(folder / f"{number:03}.jpg", quality=85)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
