#!/usr/bin/env python3
"""Puts the libraries of the engine or of an accelerator into a folder: engine_libraries.py KIND FOLDER [x86_64|aarch64].

They come from their makers' wheels, which pip downloads and checks against the hashes below. Only shared libraries and licences
are unpacked: nothing is installed, and no code of a wheel runs. A second run does nothing.
"""
import platform
import re
import shutil
import subprocess
import sys
import tempfile
import venv
import zipfile
from pathlib import Path

ENGINE_VERSION = "1.32.0"
# The CUDA provider calls functions that the CPU wheel's engine lacks. This wheel's engine needs no library of NVIDIA's.
GPU_WHEEL = (f"onnxruntime-gpu=={ENGINE_VERSION}", "04d62a0c3df806ece84aa0021b5a5fa7f0ec4a677e96703fb6d7b64c49f12580")
# By kind and processor: (requirement, SHA-256 of its wheel). src/models/engine names the files of these versions.
WHEELS = {
    ("onnxruntime", "x86_64"): [GPU_WHEEL],
    ("onnxruntime", "aarch64"): [
        (f"onnxruntime=={ENGINE_VERSION}", "2303372a85299b6757b0e11e1cbf13e410ddf7e10c37f4b37e99d1c90e7daf7c")],
    ("openvino", "x86_64"): [("openvino==2026.5.1", "edbdf0c106b3bd6c303efb890994cb3c9e5d603c0b694aa4b5e18f7205ac99e6")],
    ("openvino", "aarch64"): [("openvino==2026.5.1", "089ae7a6e2a0b934056e2ac89f447b667e07a328e9ba72a7671425794bbc9b4e")],
    ("webgpu", "x86_64"): [("onnxruntime-ep-webgpu==0.4.0", "5d8c961eda91a88961cad1fb7621f389f006b18497d6ea9ecf96f729f066cbfb")],
    ("webgpu", "aarch64"): [("onnxruntime-ep-webgpu==0.4.0", "17f660db53b1a509c63e721ac6784a2daa1c4e91a968523ee9986505ee5b0a55")],
    ("cuda-provider", "x86_64"): [GPU_WHEEL],
    ("cuda", "x86_64"): [
        GPU_WHEEL,
        ("nvidia-cublas==13.11.0.59", "f174229685d908a1c98313d1ac6c9acb7e5072d6c8c3830c237deb8ea3789ad8"),
        ("nvidia-cuda-nvrtc==13.5.79", "6aa9dc4ff34175ec50027965859672e10adeab03aecf8b1cf67ca37b2764b313"),
        ("nvidia-cuda-runtime==13.5.76", "9b23c3a1cfd00e47ab730c5f74c5ae75521feb803bf4e65b7870e8b6bbff5f13"),
        ("nvidia-cudnn-cu13==9.29.0.40", "281e8733cf5fa4b43c062d39b4286a053567ac21f786de87a7c1794bd5e92c82"),
        ("nvidia-cufft==12.5.0.65", "f56d38bf5c3bd3cb31328384f4070700fd145cce6e62efc3e39f587855cae4bc"),
        ("nvidia-curand==10.4.5.76", "7a1dc0a6779b2a2f16822b420f36b2c6b1e67efb9f498af913cd21a8acfda16b"),
        ("nvidia-nvjitlink==13.5.79", "a5921ccc7a3b110952e60bfac6b4886d296f526d51c07beeef7e51113651dcf0"),
    ],
}
WANTED = {
    "onnxruntime": r"onnxruntime/(capi/libonnxruntime(_providers_shared)?\.so.*|LICENSE|ThirdPartyNotices\.txt)",
    "openvino": r"openvino/libs/(lib(openvino(_c|_onnx_frontend|_ir_frontend|_\w+_[cgn]pu_plugin)?"
                r"|tbb\w*|hwloc)\.so.*|cache\.json)",
    "webgpu": r".*/libonnxruntime_providers_webgpu\.so",
    "cuda-provider": r".*/libonnxruntime_providers_cuda\.so",
    "cuda": r".*/libonnxruntime_providers_(cuda|shared)\.so|nvidia/\w+/lib/lib[\w-]+\.so[\d.]*",
}
# The hashes are of the wheels for this Python and these C libraries, whichever Python runs pip.
PYTHON = "3.11"
PLATFORMS = ["manylinux_2_35", "manylinux_2_28", "manylinux_2_27", "manylinux2014", "manylinux2010", "manylinux1"]


def download(requirements: str, machine: str, work: Path) -> list[Path]:
    venv.create(work / "venv", with_pip=True)
    (work / "requirements.txt").write_text(requirements)
    command = [str(work / "venv/bin/pip"), "download", "-q", "--disable-pip-version-check", "--no-deps", "--only-binary=:all:",
               "--require-hashes", "-r", str(work / "requirements.txt"), "-d", str(work / "wheels"), f"--python-version={PYTHON}",
               *(f"--platform={tag}_{machine}" for tag in PLATFORMS)]
    if subprocess.run(command).returncode != 0:
        sys.exit("engine_libraries: the download failed")
    return sorted((work / "wheels").iterdir())


def unpack(wheel: Path, wanted: str, folder: Path) -> None:
    with zipfile.ZipFile(wheel) as archive:
        for member in archive.namelist():
            name = Path(member).name
            if re.fullmatch(wanted, member):
                # The loader looks for the engine under its soname.
                name = name.replace(f"libonnxruntime.so.{ENGINE_VERSION}", "libonnxruntime.so.1")
            elif name == "LICENSE":
                name = f"LICENSE.{wheel.name.split('-')[0]}"
            else:
                continue
            with archive.open(member) as source, open(folder / name, "wb") as target:
                shutil.copyfileobj(source, target)


def fetch(kind: str, folder: Path, machine: str) -> None:
    if (kind, machine) not in WHEELS:
        sys.exit(f"engine_libraries: no {kind} libraries are pinned for {machine}")
    requirements = "".join(f"{name} --hash=sha256:{digest}\n" for name, digest in WHEELS[kind, machine])
    stamp = folder / "versions.txt"
    if stamp.exists() and stamp.read_text() == requirements:
        return
    print(f"setup: fetching the {kind} libraries for {machine} (pip, pinned)", file=sys.stderr)
    folder.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=folder.parent) as work:
        unpacked = Path(work) / "unpacked"
        unpacked.mkdir()
        for wheel in download(requirements, machine, Path(work)):
            unpack(wheel, WANTED[kind], unpacked)
        (unpacked / stamp.name).write_text(requirements)
        shutil.rmtree(folder, ignore_errors=True)
        unpacked.rename(folder)


if __name__ == "__main__":
    if len(sys.argv) not in (3, 4) or sys.argv[1] not in WANTED:
        sys.exit(f"usage: engine_libraries.py {'|'.join(WANTED)} FOLDER [x86_64|aarch64]")
    fetch(sys.argv[1], Path(sys.argv[2]), sys.argv[3] if len(sys.argv) == 4 else platform.machine())
