"""Seven public sets of recordings on which the scores of the anomaly model were not tuned, divided into training and test.

The folder has the publishers' files, each compressed with xz:

    nab/          36 real series of github.com/numenta/NAB in their folders, and combined_windows.json (not compressed)
    tep/          d00.dat and d00_te.dat to d21_te.dat of the Tennessee Eastman process (Downs and Vogel; Braatz et al.)
    hvac/         SZVAV.csv, MZVAV-2-1.csv and MZVAV-2-2.csv of doi:10.6084/m9.figshare.11752740
    office/       datatraining.txt and datatest2.txt of doi:10.24432/C5X01N
    steel/        Steel_industry_data.csv of doi:10.24432/C52G8C
    solar/        serf_east_15min_ac_power.csv of github.com/pvlib/pvanalytics
    transformer/  ETTh1.csv and ETTh2.csv of github.com/zhouhaoyi/ETDataset
"""
import csv
import json
import lzma
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

WINDOW = 32
Row = tuple[int, list[str]]  # Unix time and cells


@dataclass
class Replay:
    rows: list[Row]
    faults: list[range] = field(default_factory=list)  # by the publishers' labels
    first: int = WINDOW  # earlier rows only fill the window

    def normal_rows(self) -> set[int]:
        """A fault stays in the window for a while after its end."""
        after = (range(fault.start, fault.stop + WINDOW) for fault in self.faults)
        return set(range(self.first, len(self.rows))).difference(*after)


@dataclass
class Machine:
    normal: list[Row]
    replays: list[Replay]


def lines_of(path: Path) -> list[str]:
    return [line for line in lzma.decompress(Path(f"{path}.xz").read_bytes()).decode().splitlines() if line.strip()]


def unix_time(text: str, pattern: str = "") -> int:
    time = datetime.strptime(text, pattern) if pattern else datetime.fromisoformat(text)
    return int(time.replace(tzinfo=time.tzinfo or UTC).timestamp())


def table(path: Path, columns: slice, pattern: str = "") -> list[Row]:
    """The time is in the column before `columns`."""
    return [(unix_time(cells[columns.start - 1], pattern), cells[columns]) for cells in csv.reader(lines_of(path)[1:])]


def rows_between(rows: list[Row], first: int, last: int) -> range:
    inside = [index for index, (time, _) in enumerate(rows) if first <= time <= last]
    return range(inside[0], inside[-1] + 1)


def trained_on_start(rows: list[Row], count: int) -> Machine:
    return Machine(rows[:count], [Replay(rows[count - WINDOW:])])


def nab(folder: Path) -> Iterator[Machine]:
    for name, labels in json.loads((folder / "combined_windows.json").read_text()).items():
        if not (folder / f"{name}.xz").exists():
            continue
        rows = table(folder / name, slice(1, 2))
        periods = [(unix_time(first), unix_time(last)) for first, last in labels]
        machine = trained_on_start(rows, min([len(rows) * 15 // 100] + [rows_between(rows, *each).start for each in periods]))
        machine.replays[0].faults = [rows_between(machine.replays[0].rows, *each) for each in periods]
        yield machine


def tep(folder: Path) -> Iterator[Machine]:
    def read(name: str) -> list[Row]:
        cells = [line.split() for line in lines_of(folder / f"{name}.dat")]
        if name == "d00":  # it has a line for each field
            cells = [list(column) for column in zip(*cells)]
        return [(1_770_000_000 + 180 * index, row) for index, row in enumerate(cells)]

    yield Machine(read("d00"), [Replay(read(f"d{fault:02}_te"), [range(160, 960)] if fault else []) for fault in range(22)])


def hvac(folder: Path) -> Iterator[Machine]:
    day_s = 86400
    for name in "SZVAV", "MZVAV-2-1", "MZVAV-2-2":
        labelled = table(folder / f"{name}.csv", slice(1, None), "%m/%d/%Y %H:%M")
        good, bad = (list({time // day_s: 0 for time, cells in labelled if cells[-1].strip() == label}) for label in "01")
        training = good[:(len(good) + 1) // 2]
        later = [(time, cells[:-1]) for time, cells in labelled if time // day_s not in training]
        yield Machine([(time, cells[:-1]) for time, cells in labelled if time // day_s in training],
                      [Replay(later, [rows_between(later, day * day_s, (day + 1) * day_s - 1) for day in bad], 0)])


def office(folder: Path) -> Iterator[Machine]:
    yield Machine(table(folder / "datatraining.txt", slice(2, -1)), [Replay(table(folder / "datatest2.txt", slice(2, -1)))])


def steel(folder: Path) -> Iterator[Machine]:
    yield trained_on_start(table(folder / "Steel_industry_data.csv", slice(1, 8), "%d/%m/%Y %H:%M"), 28 * 96)


def solar(folder: Path) -> Iterator[Machine]:
    yield trained_on_start(table(folder / "serf_east_15min_ac_power.csv", slice(1, 2)), 28 * 96)


def transformer(folder: Path) -> Iterator[Machine]:
    for name in "ETTh1", "ETTh2":
        yield trained_on_start(table(folder / f"{name}.csv", slice(1, 8)), 28 * 24)


SETS: list[Callable[[Path], Iterator[Machine]]] = [nab, tep, hvac, office, steel, solar, transformer]
