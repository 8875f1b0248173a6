from sqlalchemy.testing.plugin.pytestplugin import *  # noqa: F403
from sqlalchemy.testing.plugin.plugin_base import pre


@pre
def provision_dqlite(options, _):
    """Keeps SQLite's hooks, except those that take the database for a file, and attach another."""
    if options.dburi[0].startswith("sqlite+dqlite"):
        import sqlalchemy.dialects.sqlite.provision  # noqa: F401
        from sqlalchemy.testing import provision

        provision.generate_driver_url.for_db("sqlite")(lambda url, driver, query: url)
        provision.post_configure_engine.for_db("sqlite")(lambda url, engine, follower: None)
