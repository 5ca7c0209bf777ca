#!/usr/bin/env python3
"""Every source, executor and gate through every entry point: a cell equals the unsplit model, or is refused with a reason.

Runs a subset with every pair of values, or all cells with TIDELINE_THOROUGH=1.
"""
import argparse
import concurrent.futures
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "chaos"))

import table
from entry_points import RUNNERS, batches
from harness import BINARY, ROOT, Failure
from testbed import Testbed

PAGE = "docs/reference/commands.md"


def run_entry_point(testbed, cells):
    """Returns the cells that have failed."""
    failed = []
    for batch in batches(cells):
        began, verdict = time.monotonic(), "ok"
        try:
            RUNNERS[batch[0].entry_point](testbed, batch)
        except (Failure, OSError, subprocess.TimeoutExpired) as failure:
            failed += batch
            verdict = f"FAILED: {failure}"
        names = " ".join(cell.name for cell in batch)
        sys.stdout.write(f"{names} ({batch[0].outcome}, {time.monotonic() - began:.1f} s): {verdict}\n")
    return failed


def run(cells):
    with tempfile.TemporaryDirectory(prefix="tideline-matrix-") as folder, Testbed(BINARY, pathlib.Path(folder)) as testbed:
        testbed.start()
        # They mostly wait for frames, so the entry points run side by side.
        with concurrent.futures.ThreadPoolExecutor(len(table.ENTRY_POINTS)) as pool:
            runs = [pool.submit(run_entry_point, testbed, [cell for cell in cells if cell.entry_point == entry_point])
                    for entry_point in table.ENTRY_POINTS]
        return [cell for each in runs for cell in each.result()]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("pattern", nargs="?", help="run all cells whose name matches this regular expression")
    parser.add_argument("--list", action="store_true", help="print the cells that do not work, by rule, and the counts")
    parser.add_argument("--check-page", action="store_true", help=f"check that {PAGE} has this table")
    arguments = parser.parse_args()
    if arguments.list:
        print(f"{table.markdown()}\n{len(table.CELLS)} cells; {table.counts(table.CELLS)}")
        return None
    if arguments.check_page:
        is_current = table.markdown() + "\n" in (ROOT / PAGE).read_text()
        return None if is_current else f"{PAGE} is out of date: paste the table of `{__file__} --list`"
    cells = table.CELLS if arguments.pattern or "TIDELINE_THOROUGH" in os.environ else table.covering_subset()
    cells = [cell for cell in cells if cell.outcome != table.ABSENT and re.search(arguments.pattern or "", cell.name)]
    if not cells:
        return "no cell matches"
    if failed := run(cells):
        return f"{len(failed)} of {len(cells)} cells failed; repeat: {__file__} '{'|'.join(cell.name for cell in failed)}'"
    print(f"{len(cells)} cells passed; {table.counts(cells)}")
    return None


if __name__ == "__main__":
    sys.exit(main())
