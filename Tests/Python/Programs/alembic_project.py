"""A project of Alembic with the `env.py` that `alembic init` writes."""

import contextlib
import io
import tempfile
from pathlib import Path

from alembic import command
from alembic.config import Config

REVISION = """
from {module} import {upgrade} as upgrade, {downgrade} as downgrade
revision, down_revision = {revision!r}, {previous!r}
"""


@contextlib.contextmanager
def project(url, *revisions):
    """Yields the configuration. Revisions are pairs of functions, for up and down, and get the names r1, r2, ..."""
    with tempfile.TemporaryDirectory() as folder:
        with contextlib.redirect_stdout(io.StringIO()):
            command.init(Config(f"{folder}/alembic.ini"), f"{folder}/scripts")
        for index, (upgrade, downgrade) in enumerate(revisions):
            Path(folder, f"scripts/versions/r{index + 1}.py").write_text(REVISION.format(
                module=upgrade.__module__, upgrade=upgrade.__name__, downgrade=downgrade.__name__,
                revision=f"r{index + 1}", previous=f"r{index}" if index else None))
        # With the file, `env.py` would replace the handlers of the log.
        configuration = Config(output_buffer=io.StringIO())
        configuration.set_main_option("script_location", f"{folder}/scripts")
        configuration.set_main_option("sqlalchemy.url", url.replace("%", "%%"))
        yield configuration
