"""What the demo emulates: machines, links and tasks. All speeds are absolute, so every host runs the same site."""
import math
from dataclasses import dataclass

SERVER = "server"
# Each model has NAME.yaml and its inputs NAME*.jpg in this folder. The pictures have the size of the model's input, so sending
# one costs a gateway no work.
MODEL_FILES = {"detector": "ch_PP-OCRv4_det_infer.onnx", "reader": "ch_PP-OCRv4_rec_infer.onnx"}
CHARACTERS_FILE = "ppocr_keys_v1.txt"


@dataclass(frozen=True)
class Task:
    """A task on a gateway of its own, which has the same name."""

    name: str
    model: str
    gateway_ms: float  # The time of the whole model on that gateway.
    uplink_mbit_s: float


Tasks = tuple[Task, ...]


@dataclass(frozen=True)
class Slowdown:
    """The server loses speed without telling anyone. Arrivals pause from its start until the site has recovered."""

    speed: float  # Over the profiled one.
    start_s: float
    end_s: float
    recovered_s: float


@dataclass(frozen=True)
class Scenario:
    tasks: Tasks  # In the order of arrival.
    server_ms: float  # The time of the first task's model on the server.
    deadline_ms: float
    period_s: float
    arrival_gap_s: float
    duration_s: int
    group_size: int = 1  # So many tasks arrive together.
    rtt_ms: float = 10
    profile_margin: float = 1.05
    has_steady_nodes: bool = True  # Otherwise a node's speed varies with the host's.
    slowdown: Slowdown | None = None

    @property
    def sample_s(self) -> float:
        """The resolution of the charts."""
        return 2 * self.period_s

    @property
    def models(self) -> list[str]:
        return sorted({task.model for task in self.tasks})

    @property
    def steps(self) -> list[Tasks]:
        """The tasks that are present after each arrival."""
        return [self.tasks[:first + self.group_size] for first in range(0, len(self.tasks), self.group_size)]

    def task(self, name: str) -> Task:
        return next(task for task in self.tasks if task.name == name)

    def arrival_s(self, task: Task) -> float:
        due_s, slow = self.tasks.index(task) // self.group_size * self.arrival_gap_s, self.slowdown
        return due_s + slow.recovered_s - slow.start_s if slow and due_s >= slow.start_s else due_s

    def frames_before(self, task: Task, end_s: float) -> int:
        return max(0, math.ceil((end_s - self.arrival_s(task)) / self.period_s))

    def frames(self, task: Task) -> int:
        """The results that the task wants, from its arrival to the end."""
        return self.frames_before(task, self.duration_s)


# A parcel depot: cameras over the belts find labels, and those at the desks read addresses.
DEPOT = Scenario(
    tasks=(
        Task("desk-1", "reader", 3400, 100),
        Task("desk-2", "reader", 4400, 100),
        Task("desk-3", "reader", 3400, 50),
        Task("belt-1", "detector", 3400, 100),
        Task("desk-4", "reader", 3400, 100),
        Task("desk-5", "reader", 4400, 100),
        Task("belt-2", "detector", 6000, 5),
        Task("desk-6", "reader", 3400, 100),
        Task("desk-7", "reader", 1800, 2),
        Task("belt-3", "detector", 3400, 50),
        Task("desk-8", "reader", 4400, 100),
        Task("desk-9", "reader", 3400, 100),
        Task("belt-4", "detector", 4400, 100),
        Task("desk-10", "reader", 3400, 100),
        Task("belt-5", "detector", 3400, 100),
        Task("desk-11", "reader", 3400, 100),
    ),
    server_ms=335,
    deadline_ms=3200,
    period_s=2.5,
    arrival_gap_s=10,
    group_size=4,
    duration_s=130,
    slowdown=Slowdown(speed=0.5, start_s=20, end_s=50, recovered_s=80),
)
