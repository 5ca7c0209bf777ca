"""Installs pinned builds from conda-forge, for the scripts that tools/setup runs."""
import asyncio
import shutil
import sys
import tempfile
from pathlib import Path

from rattler import Gateway, install


async def fetch(builds: dict[str, str], folder: Path) -> None:
    answers = await Gateway().query(["conda-forge"], platforms=["linux-64", "noarch"], specs=list(builds), recursive=False)
    records = {record.sha256.hex(): record for answer in answers for record in answer if record.sha256}
    missing = [build for build, digest in builds.items() if digest not in records]
    if missing:
        sys.exit(f"{folder.name}: not found with the pinned hash: {', '.join(missing)}")
    shutil.rmtree(folder, ignore_errors=True)
    with tempfile.TemporaryDirectory() as cache:
        await install([records[digest] for digest in builds.values()], folder, cache_dir=Path(cache), show_progress=False)


def main(builds: dict[str, str]) -> None:
    """Replaces the folder that the command line names. `builds`: the SHA-256 of each, for amd64."""
    if len(sys.argv) != 2:
        sys.exit(f"usage: {Path(sys.argv[0]).name} FOLDER")
    asyncio.run(fetch(builds, Path(sys.argv[1]).absolute()))
