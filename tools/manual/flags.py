"""A hook of MkDocs that marks the flags in inline code. Browsers break lines after hyphens, and CSS cannot select a word."""
import re

INLINE_CODE = re.compile(r"(?<!<pre>)<code>.*?</code>", re.S)
FLAG = re.compile(r"(?<![\w-])--?[a-zA-Z][\w-]*")


def on_page_content(html: str, **_: object) -> str:
    return INLINE_CODE.sub(lambda code: FLAG.sub(r'<span class="flag">\g<0></span>', code[0]), html)
