"""The output that a page shows: how it is recorded, and how it is compared with the real output.

A `console` block behind `<!-- recorded -->` has commands after `$ `, each followed by its standard output without the lines of
NOISE. Every line that the page shows must have the shape of a line that the command prints: the same words, or the same JSON
keys. Numbers, units and the order of lines do not count. Further lines and keys are allowed, because a busy machine adds some.
The comment takes options, as in `<!-- recorded: stderr measured -->`:

- stderr: the block also shows standard error.
- measured: the plan comes from measured times, so the lines of DEPEND_ON_TIMES may be absent.
- exact: the output must be equal.
"""
import dataclasses
import itertools
import json
import re

BLOCK = re.compile(r"^(?:<!-- (recorded\b.*?) -->\n)?```(\w*)\n((?s:.*?))^```$", re.M)
OPTIONS = {"stderr", "measured", "exact"}
WIDTH = 120
# The commands with which a block waits for one that it has started in the background.
WAIT = re.compile(r"until .*; do sleep 1; done$|curl .*--retry \d+ --retry-connrefused ")
NOISE = re.compile("|".join([
    # Log lines, and notes that depend on a cache, on background work, or on the right to make network namespaces.
    r"\d{4}-\d\d-\d\dT", r"note: Downloading", r"note: planning with a short profile", r"links: ",
    r"profiling +\d+ of the profiles ",
    # What `run` says when other work on the machine has distorted its times.
    r".* times (faster|slower) than in ", r"measured \S+ times ", r"with the measured times", r"Save that plan",
]))
UNIT = r"(?:[kMG]?B|[kMG]?bit/s|[kMG]|[mu]?s|min|m?W|%)"
# These match the form that shape() gives a line, so words lack their last s.
DEPEND_ON_TIMES = re.compile("|".join([
    # The chosen plan and the candidates that cut the model.
    r"(Best|Plan): ", r"\w+ \S+( \.\. \S+)? #$", r"\w+ \S+ \.\. #$", r"\w+ -> \w+ # up", r"route ", r"split after ",
    r"network on ", r"tideline run ",
    # The verdict, and what would change it.
    r"Split", r"Do not split", r"Not the best plan", r"what would change the plan",
    r".* would win with ", r".*: no change of one link",
    r"the search wa cut short", r"(In # tile|Divided by neuron) on ",
    # The stages of a run, the placements of a fleet's tasks, and the rate and input size of `watch`.
    r"\w+ compute ", r"\w+ -> \w+ #$", r"\w+ queue #", r"\w+( # task\))? running ", r"note: # per source",
    r"note: the detector' input ",
    # The routes that requests take under load.
    r'tideline_route_results_total\S+route="(split|everything on) ',
]))


@dataclasses.dataclass
class Block:
    language: str
    body: str
    # None unless the block is recorded.
    options: set | None
    span: tuple

    def commands(self):
        """Returns each command as it is written, with the output that follows it."""
        return re.findall(r"^\$ ((?:.*\\\n)*.*)\n((?:(?!\$ ).*\n)*)", self.body, re.M)

    def typed_lines(self):
        """Returns the commands of a shell block, each on one line."""
        if self.language == "console":
            return [line.replace("\\\n", "") for line, _ in self.commands()]
        return self.body.replace("\\\n", "").splitlines() if self.language == "sh" else []

    def missing_waits(self):
        """Returns the commands that, in a pasted block, would not wait for a background command before them."""
        lines = filter(None, (re.sub(r"(^|\s)#.*", "", line).strip() for line in self.typed_lines()))
        return [following for line, following in itertools.pairwise(lines)
                if line.endswith(" &") and not following.endswith(" &") and not WAIT.match(following)]


def blocks(text):
    found = [Block(match[2], match[3], set(match[1].split()[1:]) if match[1] else None, match.span(3))
             for match in BLOCK.finditer(text)]
    recorded = [block for block in found if block.options is not None]
    if len(recorded) != text.count("\n<!-- recorded") or any(
            block.language != "console" or not block.body.startswith("$ ") or block.options - OPTIONS for block in recorded):
        raise AssertionError(f"`<!-- recorded -->` takes the options {sorted(OPTIONS)}, and a console block on the next line")
    return found


def section_span(text, title):
    """Returns where the section `## title` begins and ends."""
    match = re.search(rf"^## {re.escape(title)}\n.*?(?=^## |\Z)", text, re.M | re.S)
    if not match:
        raise AssertionError(f"the page has no section {title!r}")
    return match.span()


def fold(line):
    """Breaks a line of JSON between keys. Continuation lines begin with a space."""
    lines = [""]
    for piece in re.split(r'(?<=,)(?="\w+":)', line):
        if lines[-1] and len(lines[-1] + piece) > WIDTH:
            lines.append(" ")
        lines[-1] += piece
    return "\n".join(lines)


def unfolded_lines(text):
    return re.sub(r'(?<=,)\n (?="\w+":)', "", text).splitlines()


def keys_of(value, path=""):
    if isinstance(value, dict):
        return {key for name, item in value.items() for key in (f"{path}.{name}", *keys_of(item, f"{path}.{name}"))}
    return {key for item in value for key in keys_of(item, path)} if isinstance(value, list) else set()


def shape(line):
    """Returns the keys of a line of JSON, or the words of any other line."""
    if line.startswith('{"'):
        return keys_of(json.loads(line))
    # Whether rounding differs depends on the processor.
    line = re.sub(r"^(identical|equal) to the unsplit model.*", "verified", line)
    line = re.sub(r"^[*=] |\S*/tideline-watch-\S+| \(unoptimised\)", "", line)
    line = re.sub(rf"\S*\d\S*( {UNIT}(?![a-z])\S*)?|(?<!\S)-(?!\S)", "#", line)
    # Without its last s, a plural equals the singular.
    return re.sub(r"#( #)+", "#", " ".join(re.sub(r"s\b", "", line).split()))


def excerpt(output):
    """Returns what a page shows of the output. Of successive events with the same keys, that is the first."""
    shown, previous = [], None
    for line in output.splitlines():
        if NOISE.match(line):
            continue
        if not line.startswith('{"'):
            shown.append(line.rstrip())
        elif shape(line) != previous:
            shown.append(fold(line))
        elif shown[-1] != "...":
            shown.append("...")
        previous = shape(line)
    text = "\n".join(shown).strip("\n")
    return text + "\n" if text else ""


def stale_lines(shown, output, options):
    """Returns the lines of the page that the output does not confirm."""
    if "exact" in options:
        return [] if shown == excerpt(output) else shown.splitlines() or ["(no output)"]
    if not shown and excerpt(output):
        return ["(no output)"]
    real = [shape(line) for line in output.splitlines()]

    def is_confirmed(wanted):
        if isinstance(wanted, set):
            return any(isinstance(keys, set) and wanted <= keys for keys in real)
        return wanted in ("", "...") or wanted in real or ("measured" in options and DEPEND_ON_TIMES.match(wanted))

    return [line for line in unfolded_lines(shown) if not is_confirmed(shape(line))]
