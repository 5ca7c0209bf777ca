"""Draws the pictures of the demo into a folder, as a slightly noisy camera sees them. It needs Pillow; the demo does not."""
import random
import sys
from pathlib import Path

from PIL import Image, ImageChops, ImageDraw, ImageFilter, ImageFont

SIZE = (640, 384)
PARCEL_PITCH = 330
CITIES = ("LISBON", "OSLO", "GENOA", "NANTES", "BREMEN", "GDANSK", "BILBAO", "TALLINN")
ADDRESSES = ("12 Harbour Road", "7 Mill Lane", "305 Station Way", "48 Orchard Row", "91 Bridge Street", "6 Quarry Hill",
             "220 Canal Walk")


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


def photograph(rng: random.Random, scene: Image.Image, size: tuple[int, int], file: Path) -> None:
    """Saves the scene as a JPEG of a model's input size."""
    frame = ImageChops.add(scene.filter(ImageFilter.GaussianBlur(0.7)), noise(rng, scene.size, 8))
    frame.resize(size, Image.Resampling.BILINEAR).save(file, quality=75)


def main(folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    rng = random.Random(1)
    for number, address in enumerate(ADDRESSES, 1):
        suffix = f"-{number}.jpg" if number > 1 else ".jpg"
        belt = ImageChops.add(Image.new("RGB", SIZE, (50, 56, 60)), noise(rng, (160, 96), 30).resize(SIZE))
        for index in range(2):
            box = parcel(rng)
            belt.paste(box, (10 + index * PARCEL_PITCH, rng.randint(20, 110)), box)
        photograph(rng, belt, (320, 192), folder / f"detector{suffix}")
        line = Image.new("RGB", (640, 96), (232, 230, 222))
        ImageDraw.Draw(line).text((20, 10), address, font=ImageFont.truetype("DejaVuSans.ttf", 66), fill=(25, 25, 30))
        photograph(rng, line, (320, 48), folder / f"reader{suffix}")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
