"""Compiles the C client into the extension module of the Python package. It needs no Swift.

Uses CC, CPPFLAGS, CFLAGS, and LDFLAGS. DQLITE_TLS=no leaves out TLS. DQLITE_PROTOBUF_C can name libprotobuf-c.a, which
the module then contains.
"""

import os
import re
import shlex
import subprocess
import sys
import sysconfig
import tempfile
from pathlib import Path

from setuptools import Extension, setup
from setuptools.command.build_ext import build_ext
from setuptools.errors import CompileError, SetupError

CLIENT, PROTOCOL = Path("Sources/CDqliteClient"), Path("Sources/CDqliteProtocol")
HAS_TLS = os.environ.get("DQLITE_TLS") != "no"
ARCHIVE = os.environ.get("DQLITE_PROTOBUF_C")


def flags(kind: str, package: str, default: str = "") -> list[str]:
    try:
        return shlex.split(subprocess.check_output(["pkg-config", kind, package], text=True, stderr=subprocess.DEVNULL))
    except (OSError, subprocess.CalledProcessError):
        return default.split()


def extension() -> Extension:
    schemas = Path("schema/Generated/client-files.txt").read_text().split()
    messages = [PROTOCOL / f"{Path(schema).stem}.pb-c.c" for schema in schemas]
    sources = [*Path("Python").glob("*.c"), *CLIENT.glob("*.c"), *messages]
    compiling = ["-std=gnu11", "-pthread", "-fvisibility=hidden", *flags("--cflags", "libprotobuf-c")]
    linking = ["-pthread", *([ARCHIVE] if ARCHIVE else flags("--libs", "libprotobuf-c", "-lprotobuf-c"))]
    if HAS_TLS:
        compiling += ["-DDQLITE_CLIENT_OPENSSL", *flags("--cflags", "openssl")]
        linking += flags("--libs", "openssl", "-lssl -lcrypto")
    if sys.platform == "linux":
        # The process may also contain another version of the client or of libprotobuf-c.
        linking += ["-Wl,-Bsymbolic", "-Wl,--exclude-libs,ALL"]
    return Extension(
        "dqlite._library", sorted(map(str, sources)), include_dirs=[str(CLIENT / "include"), str(PROTOCOL / "include")],
        extra_compile_args=compiling, extra_link_args=linking, py_limited_api=True)


class CheckedBuild(build_ext):
    """Says what to install, instead of failing with a message of the compiler."""

    def build_extension(self, ext: Extension) -> None:
        needs = [
            ("stdlib.h", "a C compiler", "gcc libc6-dev"),
            ("Python.h", "the headers of Python", f"python{sysconfig.get_python_version()}-dev"),
            ("protobuf-c/protobuf-c.h", "libprotobuf-c", "libprotobuf-c-dev"),
            *[("openssl/ssl.h", "OpenSSL (or DQLITE_TLS=no, for a build without TLS)", "libssl-dev")] * HAS_TLS,
        ]
        if missing := [(name, packages) for header, name, packages in needs if not self.has_header(header, ext)]:
            names, packages = zip(*missing, strict=True)
            raise SetupError(
                f"swift-dqlite needs {', and '.join(names)}. Install what is missing, then try again:\n"
                f"    sudo apt-get install {' '.join(packages)}    # or: brew install pkg-config protobuf-c openssl")
        super().build_extension(ext)

    def has_header(self, header: str, ext: Extension) -> bool:
        with tempfile.TemporaryDirectory() as folder:
            source = Path(folder, "check.c")
            source.write_text(f"#include <{header}>\n")
            try:
                self.compiler.compile([str(source)], folder, extra_postargs=ext.extra_compile_args)
            except CompileError:
                return False
            return True


(version,) = re.findall(r'define DQLITE_CLIENT_VERSION "(.*)"', (CLIENT / "include/dqlite-client.h").read_text())
# With a new folder, no file of an earlier build gets into the wheel.
with tempfile.TemporaryDirectory() as build:
    setup(
        version=version.replace("-dev", ".dev0"), ext_modules=[extension()], cmdclass={"build_ext": CheckedBuild},
        options={"build": {"build_base": build}, "bdist_wheel": {"py_limited_api": "cp311"}})
