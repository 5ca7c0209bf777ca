"""The lossy options that `plan --max-loss` measures on a scene's sampled frames."""
import json
import os
import pathlib
import struct
import zlib
from collections.abc import Iterable

from harness import tideline
from scene import Array, Json, Scene, cached


def write_frames(folder: pathlib.Path, frames: Iterable[Array]) -> None:
    """As PNG without filters or compression, which is how `tideline-camera` delivers scaled frames."""
    def chunk(body: bytes) -> bytes:
        return struct.pack(">I", len(body) - 4) + body + struct.pack(">I", zlib.crc32(body))
    folder.mkdir()
    for number, frame in enumerate(frames):
        header = b"IHDR" + struct.pack(">IIBBBBB", frame.shape[1], frame.shape[0], 8, 2, 0, 0, 0)
        rows = b"IDAT" + zlib.compress(b"".join(b"\0" + row.tobytes() for row in frame), 0)
        (folder / f"{number:04}.png").write_bytes(b"\x89PNG\r\n\x1a\n" + chunk(header) + chunk(rows) + chunk(b"IEND"))


def variant_name(option: Json) -> str:
    return f"{option['variant']}.{option['sha256'][:8]}" if option["variant"] else ""


def image_codec(option: Json) -> str:
    return option["codec"] if ":" in option["codec"] else ""


class Budget:
    """One model with one `max_loss`, in percent."""

    def __init__(self, scene: Scene, loss: int) -> None:
        self.scene, self.loss, self.folder = scene, loss, scene.folder / f"loss-{loss}"
        self.sampled = scene.folder / "sampled"
        if not self.sampled.exists():
            write_frames(self.sampled, scene.frames("sampled"))
        stored = cached(self.folder / "stored.json", self.fit)
        self.options = [option for option in stored["options"] if option["is_within_budget"]]
        self.files = {"": scene.model} | {variant_name(option): self.folder / f"options/{option['sha256']}.onnx"
                                         for option in self.options if option["variant"]}

    def fit(self) -> Json:
        words = [self.scene.model, "--config", self.scene.config, "--input", self.sampled, "--max-loss", f"{self.loss}%",
                 "--bandwidth", "1Mbit/s", "--slowdown", 8, "--profile-time", 0.1]
        tideline("plan", *words, env=os.environ | {"XDG_CACHE_HOME": str(self.folder)})
        (store,) = (self.folder / "tideline/max-loss").iterdir()
        return json.loads((store.rename(self.folder / "options") / "options.json").read_text())
