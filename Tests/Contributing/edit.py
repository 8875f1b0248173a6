"""Applies the edits that docs/changing-the-protocol.md shows, and prints the paths of the edited files.

An edit is a block with the language `diff`. Its first line names the file. Unchanged lines say where the edit belongs, so
together with the removed lines they must occur exactly once. `@@` separates several edits of a file.
"""

import pathlib
import re
import sys


def fail(message):
    sys.exit(f"error: docs/changing-the-protocol.md: {message}")


def apply(path, edit):
    lines = edit.splitlines()
    old = "".join(f"{line[1:]}\n" for line in lines if not line.startswith("+"))
    new = "".join(f"{line[1:]}\n" for line in lines if not line.startswith("-"))
    text = path.read_text() if path.exists() else ""
    if old and text.count(old) != 1 or not old and text:
        fail(f"{path} contains these lines {text.count(old)} times, so the example cannot be applied:\n{old}")
    path.write_text(text.replace(old, new) if old else new)


page = pathlib.Path("docs/changing-the-protocol.md").read_text()
blocks = re.findall(r"^```diff\n(.*?)^```$", page, re.MULTILINE | re.DOTALL)
if not blocks:
    fail("the example is missing")
for block in blocks:
    name, edits = block.split("\n", 1)
    for edit in edits.split("@@\n"):
        apply(pathlib.Path(name), edit)
    print(name)
