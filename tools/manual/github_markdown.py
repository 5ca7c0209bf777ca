"""A hook of MkDocs that reads the pages as GitHub does, where Python-Markdown differs: anchors, lists and pipes in tables."""
import re
from collections.abc import Iterator

from mkdocs.config.defaults import MkDocsConfig

ITEM = re.compile(r" *(?:[-*]|\d+\.) ")
FENCE = re.compile(r" *(`{3,})")


def anchor(heading: str, separator: str) -> str:
    return re.sub(r"[^\w\- ]", "", heading.strip().lower()).replace(" ", separator)


def on_config(config: MkDocsConfig) -> MkDocsConfig:
    config.mdx_configs["toc"] = {"slugify": anchor, "permalink": "#"}
    return config


def reindented(lines: list[str]) -> Iterator[str]:
    """Python-Markdown needs four spaces for each level of a list, and knows only indented code inside one."""
    margins: list[int] = []  # For each open list, the column at which the text of its items begins.
    fence = ""
    is_after_block = False  # The current item has more than one block, so the next item needs a blank line.
    previous = ""
    for line in lines:
        indent = len(line) - len(line.lstrip(" "))
        if fence:
            if line.strip() == fence:
                fence = ""
                yield "" if margins else line
            else:
                yield "    " * (len(margins) + 1) + line[margins[-1]:] if margins else line
        elif not line.strip():
            yield ""
        else:
            item, was_in_list = ITEM.match(line), bool(margins)
            # Only the first item of a list can interrupt a paragraph. Any other number is the end of a wrapped sentence.
            if item and previous and indent >= max(margins, default=0) and not re.match(r" *([-*]|1\.) ", line):
                item, line = None, line.replace(".", "\\.", 1)
            if item or not previous or FENCE.match(line):
                margins = [margin for margin in margins if margin <= indent]
            padding = "    " * len(margins)
            if opening := FENCE.match(line):
                fence, is_after_block = opening[1], True
                yield "" if margins else line
            elif item:
                yield ("\n" if is_after_block or not was_in_list else "") + padding + line.lstrip()
                margins.append(item.end())
                is_after_block = False
            else:
                is_after_block |= not previous
                yield padding + line.lstrip() if margins else line
        previous = line.strip()


def on_page_markdown(markdown: str, **_: object) -> str:
    return "\n".join(reindented(markdown.split("\n")))


def on_page_content(html: str, **_: object) -> str:
    """A pipe in a table is escaped even inside code, where Python-Markdown keeps the backslash."""
    return re.sub(r"<table>.*?</table>", lambda table: table[0].replace("\\|", "|"), html, flags=re.S)
