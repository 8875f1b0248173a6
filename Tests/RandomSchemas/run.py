"""Tests the generator with random schemas. Start this through scripts/test-schemas.

Usage: run.py BUILD SEED...

One random file belongs to a new request, and the other to no client. Python encodes random messages. Three programs
decode and encode each of them, and must print the same bytes. Ours must also have decoded the same values.
"""

import importlib
import os
import pathlib
import random
import re
import shutil
import subprocess
import sys
import tempfile

import schemas

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
FILES = {"open": "Public", "closed": "Internal"}
COUNT = 12
NAMES = [f"{prefix}{number}" for prefix in FILES.values() for number in range(COUNT)]
REQUEST = """import "dqlite/options.proto";
// A request.
message SampleRequest {
  option (schema.native_message) = { protobuf_only: true, answers: "EmptyResponse", right: OBSERVE };
  // A field.
  Public5 sample = 1;
}
"""


def run(*command, stdin=None):
    return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, text=True, check=True).stdout


def edit(path, old, new):
    text = pathlib.Path(path).read_text()
    assert old in text, f"{path} lacks {old!r}"
    pathlib.Path(path).write_text(text.replace(old, new, 1))


def generate(build, seed):
    """Writes random files until the generator accepts all of their names."""
    edit("schema/dqlite/envelope.proto", "import ", 'import "dqlite/open.proto";\nimport ')
    edit("schema/dqlite/envelope.proto", "  oneof body {\n", "  oneof body {\n    SampleRequest sample = 999;\n")
    # Released oneofs grow too.
    edit("schema/dqlite/command.proto", "  oneof response {\n", "  oneof response {\n// New.\nsint32 later = 99;\n")
    rejected = set()
    while True:
        for name, prefix in FILES.items():
            text = schemas.Writer(random.Random(f"{seed} {name}"), prefix, rejected).file(COUNT)
            pathlib.Path(f"schema/dqlite/{name}.proto").write_text(text + REQUEST * (name == "open"))
        command = ["scripts/generate", "--generator", build / "ProtocolGenerator"]
        result = subprocess.run(command, stderr=subprocess.PIPE, text=True)
        if result.returncode == 0:
            return rejected
        found = set()
        for path, line, column in re.findall(r"^(\S+):(\d+):(\d+): error: .*\b[Nn]ame", result.stderr, re.M):
            word = re.match(r"\w+", pathlib.Path(path).read_text().splitlines()[int(line) - 1][int(column) - 1 :])[0]
            names = schemas.MEMBERS + schemas.TYPES
            found.add(max((name for name in names if word == name or word.endswith("_" + name.upper())), key=len))
        assert found - rejected, result.stderr
        rejected |= found


def compile_swift(build):
    swiftc = ["swiftc", "-swift-version", "6", "-package-name", "dqlite", "-wmo", "-I", "."]
    features = ["ExistentialAny", "InternalImportsByDefault", "MemberImportVisibility"]
    strict = ["-warnings-as-errors", *(word for name in features for word in ["-enable-upcoming-feature", name])]
    for module in "DqliteWire", "DqliteProtocol":
        sources = pathlib.Path("Sources", module).rglob("*.swift")
        run(*swiftc, *strict, "-module-name", module, "-emit-module", "-c", "-parse-as-library", *sources,
            "-o", f"{module}.o")
    os.mkdir("oracle")
    run("protoc", "-I", "schema", f"--plugin={build}/protoc-gen-swift", "--swift_out=oracle",
        "--swift_opt=FileNaming=DropPath", *(f"dqlite/{name}.proto" for name in [*FILES, "value"]))
    programs = {
        "ours": ("", ["DqliteWire.o", "DqliteProtocol.o"]),
        "swift-protobuf": ("Dqlite_", ["-I", build / "Modules", *build.glob("SwiftProtobuf.build/*.swift.o"),
                                       *pathlib.Path("oracle").iterdir()]),
    }
    for name, (prefix, inputs) in programs.items():
        types = ", ".join(f"{prefix}{message}.self" for message in NAMES)
        pathlib.Path("main.swift").write_text((HERE / f"{name}.txt").read_text().replace("TYPES", types))
        run(*swiftc, "-module-name", "Program", "main.swift", *inputs, "-o", name)


def compile_c():
    bindings = pathlib.Path("Sources/CDqliteProtocol")
    # No client needs this file, so only this comparison has C code for it.
    assert not (bindings / "closed.pb-c.c").exists()
    run("protoc-c", "-I", "schema/Generated", "--c_out=.", "dqlite/closed.proto")
    types = ",".join(f"&dqlite__{name.lower()}__descriptor" for name in NAMES)
    program = (HERE / "protobuf-c.txt").read_text().replace("TYPES", types)
    pathlib.Path("main.c").write_text('#include "dqlite/closed.pb-c.h"\n' + program)
    run("clang", "-Wall", "-Werror", "-I", bindings / "include", "main.c", *bindings.glob("*.c"), "-I", ".",
        "dqlite/closed.pb-c.c", "-lprotobuf-c", "-o", "protobuf-c")
    run("scripts/install-c", "installed")
    run("clang", "-I", "installed/include", ROOT / "Examples/C/visits.c", "-L", "installed/lib", "-ldqlite-client")


def compare(seed):
    run("protoc", "-I", "schema/Generated", "--python_out=.", *(f"dqlite/{name}.proto" for name in [*FILES, "value"]))
    sys.path.insert(0, os.getcwd())
    types = vars(importlib.import_module("dqlite.open_pb2")) | vars(importlib.import_module("dqlite.closed_pb2"))
    generator, samples = random.Random(seed), []
    for index, name in list(enumerate(NAMES)) * 50:
        message = types[name]()
        leaves = sorted(str(leaf) for leaf in schemas.fill(message, generator) if leaf)
        samples.append((index, " ".join(map(str, message.SerializeToString(deterministic=True))), " ".join(leaves)))
    stdin = "".join(f"{index} {len(data.split())} {data}\n" for index, data, _ in samples)
    for program in "ours", "swift-protobuf", "protobuf-c":
        for (index, data, leaves), line in zip(samples, run(f"./{program}", stdin=stdin).splitlines(), strict=True):
            expected = f"{data} | {leaves}" if program == "ours" else data
            assert line.split() == expected.split(), f"{program}, {NAMES[index]}:\n{line}\ninstead of\n{expected}"
    return len(samples)


def test(build, seed):
    folder = tempfile.mkdtemp(prefix="dqlite-schemas-")
    print(f"Seed {seed}, in {folder}", flush=True)
    os.chdir(folder)
    sources = ["DqliteWire", "DqliteProtocol", "CDqliteProtocol", "CDqliteClient", "DqliteNode/Base"]
    for path in "schema", "scripts", *(f"Sources/{name}" for name in sources):
        shutil.copytree(ROOT / path, path)
    os.mkdir("docs")
    rejected = generate(build, seed)
    manual = pathlib.Path("docs/protocol.md").read_text()
    assert "### SampleRequest" in manual and "### Public5" in manual
    closed = pathlib.Path("Sources/DqliteProtocol/Generated/Closed")
    assert "package struct Internal0" in (closed / "Internal0.swift").read_text()
    compile_c()
    compile_swift(build)
    print(f"{compare(seed)} messages are equal. The generator rejected the names {' '.join(sorted(rejected))}.")
    shutil.rmtree(folder)


if len(sys.argv) == 3:
    test(pathlib.Path(sys.argv[1]), sys.argv[2])
else:
    # Python can load only one version of the generated messages.
    for each in sys.argv[2:]:
        subprocess.run([sys.executable, "-B", __file__, sys.argv[1], each], check=True)
