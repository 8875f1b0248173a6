"""Runs SQLAlchemy's suite for dialects with sqlite3 and with a node, and compares the results of each test."""

import collections
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from xml.etree import ElementTree

# The tests that pass only with sqlite3: a pattern for their names, one for what they report, and the reason.
ATTACH = "A node has no ATTACH, and so no second schema"
EXCEPTIONS = [
    (r"LikeFunctionsTest\.test_(not_)?regexp_match", "no such function: REGEXP", "A node runs no function of Python"),
    (r"ComponentReflectionTest\.test_(dialect_initialize|has_schema(_w_translate_map)?|metadata"
     r"|get_(default_schema_name|schema_names(_w_translate_map)?|table_names|table_options|view_definition|view_names)"
     r"|get_(multi_)?(check_constraints|columns|foreign_keys|indexes|pk_constraint|unique_constraints)"
     r"|multi_get_table_options(_tables)?)"
     r"|ComponentReflectionTestExtra\.test_check_constraint_"
     r"(inline|mixed|no_constraint|parenthesized_expressions|standalone)"
     r"|ComputedReflectionTest\.test_get_column_returns_persisted_with_schema"
     r"|(Future)?TableDDLTest\.test_create_table_schema"
     r"|HasIndexTest\.test_has_index_schema"
     r"|HasTableTest\.test_has_(multi_table|table|table_nonexistent|table_view)_schema"
     r"|TableViaSelectTest\.test_without_metadata",
     "needs ATTACH|unknown database test_schema|no such table: test_schema", ATTACH),
    # The suite does not even collect this class.
    (r"SameNamedSchemaTableTest\.test_(simple_join_both_tables|simple_join_whereclause_only|subquery)", "^missing$",
     ATTACH),
]


def results(url):
    """Returns None for each test that passes, and the report of each other one."""
    with tempfile.TemporaryDirectory() as folder:
        shutil.copytree(Path(__file__).with_name("AlchemySuite"), folder, dirs_exist_ok=True)
        command = [sys.executable, "-m", "pytest", "--dburi", url, "--junit-xml", "results.xml"]
        run = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=3600)
        assert run.returncode in (0, 1) and Path(folder, "results.xml").exists(), run.stdout + run.stderr
        found = {}
        for case in ElementTree.parse(Path(folder, "results.xml")).iter("testcase"):
            # The suite appends the driver and its version to each class.
            name = re.search(r"\.([A-Za-z0-9]+)", case.get("classname"))[1] + "." + case.get("name")
            reports = [f"{part.tag}: {part.get('message')}" for part in case if part.get("message") is not None]
            found[name] = found.get(name) or "; ".join(reports) or None
        return found


def compare(address):
    expected = results("sqlite://")
    for database, level in ("default", ""), ("committed", "&isolation_level=READ+COMMITTED"):
        # sqlite3 does not enforce foreign keys either, and some tables of the suite have invalid ones.
        url = f"sqlite+dqlite://{address}/{database}?timeout=60&setup=PRAGMA+foreign_keys%3DOFF{level}"
        print(url)
        judge(expected, results(url))


def judge(expected, actual):
    passing = [name for name, report in expected.items() if report is None]
    assert len(passing) > 1000, f"only {len(passing)} tests pass with sqlite3"
    excused, faults = collections.defaultdict(list), []
    for name in passing:
        if report := actual.get(name, "missing"):
            for exception in EXCEPTIONS:
                if re.fullmatch(exception[0], name.partition("[")[0]) and re.search(exception[1], report):
                    excused[exception].append(name)
                    break
            else:
                faults.append(f"{name}: {report[:300]}")
    for (_, _, reason), names in excused.items():
        counts = collections.Counter(name.partition("[")[0] for name in names)
        print(f"  {reason}: {len(names)} tests", *(f"    {name} ({count})" for name, count in counts.items()), sep="\n")
    faults += [f"no test needs the exception {exception}" for exception in EXCEPTIONS if exception not in excused]
    assert not faults, "\n".join(faults)
    both = sum(actual[name] is None for name in passing if name in actual)
    print(f"  Of {len(expected)} tests, {len(passing)} pass with sqlite3, and {both} of those with a node.")
