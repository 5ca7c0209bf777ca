"""The checkout, the program under test and the downloads of tools/setup. All paths are absolute."""
import os
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
IS_BENCHMARK = Path(sys.argv[0]).resolve().is_relative_to(ROOT / "bench")
BUILD = ROOT / "build" / ("bench" if IS_BENCHMARK else "release")
BINARY = Path(os.environ.get("TIDELINE_BINARY", BUILD / "bin/tideline")).resolve()
THIRD_PARTY = Path(os.environ.get("TIDELINE_THIRD_PARTY", ROOT / "build/third_party")).resolve()
