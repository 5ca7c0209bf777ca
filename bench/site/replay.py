"""How soon the checks of `max_loss` notice a changed scene: records each option's boxes once, and replays them to drift_bench."""
import json
import pathlib
import subprocess

from product import BINARY, Budget, image_codec, variant_name
from rivals import through_h264
from scene import SCORE_MIN, Box, Json, agreement

VIEWS = ("later", "dusk", "night", "mirrored", "turned")


def chosen_options(budget: Budget) -> list[Json]:
    """Each variant, and the smallest video."""
    videos = sorted((option for option in budget.options if "h264" in option["codec"]), key=lambda option: option["bytes"])
    return videos[:1] + [option for option in budget.options if not image_codec(option)]


def record(budget: Budget, option: Json, view: str) -> list[list[list[Box]]]:
    """The exact and the lossy boxes of each frame."""
    scene, codec = budget.scene, image_codec(option)
    lossy = scene.boxes(budget.files[variant_name(option)], view + codec,
                        lambda: through_h264(scene.frames(view), int(codec.split(":")[1]))[0] if codec else scene.frames(view))
    return [scene.truth(view), lossy]


def replay(budget: Budget, option: Json, view: str) -> Json:
    after = record(budget, option, view)
    case = {"max_loss": budget.loss / 100, "threshold": SCORE_MIN, "before": record(budget, option, "later"), "after": after}
    output = subprocess.check_output([pathlib.Path(BINARY).with_name("drift_bench")], input=json.dumps(case), text=True)
    runs = json.loads(output)
    return {"option": image_codec(option) or option["variant"], "view": view, "agreement": agreement(*after),
            "frames": sorted(run["frames"] for run in runs), "checks": sum(run["checks"] for run in runs),
            "withdrawals": sum(run["is_withdrawn"] for run in runs)}


def rows(budget: Budget) -> list[Json]:
    return [replay(budget, option, view) for option in chosen_options(budget) for view in VIEWS]
