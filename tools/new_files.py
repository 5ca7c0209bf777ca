"""Which files the linters check: those added since FIRST_LINTED, and with --changed those of them changed since LAST_RELEASE."""
import os
import subprocess
import sys

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
# Files from before this commit are not linted, wherever they move.
FIRST_LINTED = "107fa32"
# Set with each release, after `make lint`. A commit and not a branch, because CI has a fresh clone with nothing to compare with.
LAST_RELEASE = "f22d0f91"


def git(*arguments: str) -> list[str]:
    done = subprocess.run(["git", "-c", "core.quotePath=false", *arguments], cwd=ROOT, capture_output=True, text=True)
    if done.returncode != 0:
        sys.exit(f"lint: git {' '.join(arguments)} failed: {done.stderr.strip()}")
    return done.stdout.splitlines()


def require(commit: str) -> None:
    if subprocess.run(["git", "cat-file", "-e", commit + "^{commit}"], cwd=ROOT, capture_output=True).returncode != 0:
        sys.exit(f"lint: commit {commit} is missing, so new files cannot be told from old ones. Use a clone with its full "
                 "history (git fetch --unshallow).")


def old_files() -> set[str]:
    """Under every name that they have had. Renames are followed commit by commit, so later edits do not hide them."""
    old = set(git("ls-tree", "-r", "--name-only", FIRST_LINTED))
    renames = ["--name-status", "--find-renames", "-l0", "--diff-filter=R"]
    for line in [*git("log", "--reverse", "--topo-order", "--format=", *renames, f"{FIRST_LINTED}..HEAD"),
                 *git("diff", *renames, "HEAD"), *git("diff", *renames, FIRST_LINTED)]:
        if line and line.split("\t")[1] in old:
            old.add(line.split("\t")[2])
    return old


def new_files(changed_only: bool, folders: list[str]) -> list[str]:
    """Committed or not. `folders`: only below these, unless it is empty."""
    require(FIRST_LINTED)
    require(LAST_RELEASE)
    files = git("diff", "--name-only", "--no-renames", LAST_RELEASE) if changed_only else git("ls-files")
    files += git("ls-files", "--others", "--exclude-standard")
    prefixes = tuple(folder.rstrip("/") + "/" for folder in folders) or ("",)
    return sorted(path for path in set(files) - old_files()
                  if path.startswith(prefixes) and os.path.isfile(os.path.join(ROOT, path)))
