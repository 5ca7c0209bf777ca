"""What the demo emulates: machines, links, tasks and the fade. All speeds are absolute, so every host runs the same site."""
from dataclasses import dataclass

SERVER = "server"
# Each model has NAME.yaml and its input NAME.jpg in this folder. The picture has the size of the model's input, so sending it
# costs a gateway no work.
MODEL_FILES = {
    "detector": "ch_PP-OCRv4_det_infer.onnx",
    "reader": "ch_PP-OCRv4_rec_infer.onnx",
    "orientation": "ch_ppocr_mobile_v2.0_cls_infer.onnx",
}
CHARACTERS_FILE = "ppocr_keys_v1.txt"


@dataclass(frozen=True)
class Task:
    """One frame a second. A task that arrives at 0 is in the fleet file, and the others are submitted."""

    name: str
    model: str
    gateway: str
    arrives_s: int
    is_private: bool = False


@dataclass(frozen=True)
class Phase:
    name: str
    begins_s: int
    ends_s: int
    fading_mbit_s: float | None = None  # The bandwidth of the fading gateway's uplink, if it is reduced.


@dataclass(frozen=True)
class Scenario:
    tasks: tuple[Task, ...]
    phases: tuple[Phase, ...]
    fading_gateway: str
    reference_model: str
    gateway_ms: float  # The time of the reference model on a gateway.
    server_ms: float
    uplink_mbit_s: float = 20
    rtt_ms: float = 10
    deadline_ms: float = 2000
    # Emulated nodes sleep between runs, so their caches are colder than in a profile.
    profile_margin: float = 1.15

    @property
    def gateways(self) -> list[str]:
        return sorted({task.gateway for task in self.tasks})

    @property
    def models(self) -> list[str]:
        return sorted({task.model for task in self.tasks})


# A parcel depot. Pictures of belts and product labels may leave a gateway; those of people's addresses may not.
DEPOT = Scenario(
    tasks=(
        Task("belt", "detector", "north", 0),
        Task("labels", "reader", "south", 0),
        Task("sorter", "orientation", "north", 2, is_private=True),
        Task("letters-1", "reader", "north", 4, is_private=True),
        Task("returns-1", "reader", "south", 6, is_private=True),
        Task("letters-2", "reader", "north", 8, is_private=True),
        Task("dock-1", "detector", "south", 10),
        Task("letters-3", "reader", "north", 12, is_private=True),
        Task("returns-2", "reader", "south", 14, is_private=True),
        Task("letters-4", "reader", "north", 16, is_private=True),
        Task("dock-2", "detector", "south", 18),
        Task("letters-5", "reader", "north", 20, is_private=True),
        Task("letters-6", "reader", "north", 22, is_private=True),
    ),
    phases=(
        Phase("tasks arrive", 0, 25),
        Phase("all tasks", 25, 60),
        Phase("one uplink at 3 Mbit/s", 60, 85, 3),
        Phase("one uplink at 0.5 Mbit/s", 85, 110, 0.5),
    ),
    fading_gateway="south",
    reference_model="reader",
    gateway_ms=750,
    server_ms=50,
)
