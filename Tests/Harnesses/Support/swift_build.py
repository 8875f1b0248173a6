"""Lets swiftc compile a program outside of the package, against the modules of an existing build."""

import json
import sys
from pathlib import Path
from typing import Any

CXX_LIBRARY: str = "-lc++" if sys.platform == "darwin" else "-lstdc++"


def read_build(build: Path, modules: list[str]) -> tuple[list[str], list[str]]:
    """Returns the flags that import some modules of a build, and the files that link them."""
    description: dict[str, Any] = json.loads((build / "description.json").read_text())
    flags: list[str] = ["-I", str(build / "Modules")]
    for command in description["swiftCommands"].values():
        used: list[str] = command["otherArguments"] if command["moduleName"] in modules else []
        for option, value in zip(used, used[1:], strict=False):
            if option in ("-Xcc", "-module-cache-path", "-sdk", "-target"):
                flags += [option, value]
    needed: set[str] = set(modules).union(*(description["targetDependencyMap"][name] for name in modules))
    # The plan names the objects. The folders can also contain those of deleted sources.
    plan: str = (build.parent.parent / f"{build.name}.yaml").read_text()
    objects: list[Path] = sorted(path for name in needed for path in (build / f"{name}.build").rglob("*.o"))
    planned: set[str] = set(plan.split('"'))
    return flags, [str(path) for path in objects if str(path) in planned]
