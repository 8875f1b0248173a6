"""APScheduler 4: beside a schedule that fires twice a second, each step runs one job, and plans another one."""

import contextlib
from datetime import UTC, datetime, timedelta

from apscheduler import Scheduler
from apscheduler.datastores.sqlalchemy import SQLAlchemyDataStore
from apscheduler.triggers.date import DateTrigger
from apscheduler.triggers.interval import IntervalTrigger
from storages import WORKERS

FUTURE = datetime(2200, 1, 1, tzinfo=UTC)


def double(number):
    return 2 * number


def tick():
    pass


def prepare(storage):
    """Each scheduler creates its own database, because schedulers that share one also need a broker for events."""


@contextlib.contextmanager
def steps(storage, worker):
    with Scheduler(SQLAlchemyDataStore(storage.async_url(f"jobs{worker}"))) as scheduler:
        scheduler.start_in_background()
        scheduler.add_schedule(tick, IntervalTrigger(seconds=0.5), id="ticks")

        def step(number):
            assert scheduler.run_job(double, args=[number]) == 2 * number
            scheduler.add_schedule(double, DateTrigger(FUTURE + timedelta(days=number)), id=str(number), args=[number])

        yield step
        scheduler.remove_schedule("ticks")


def data(storage):
    schedules = "SELECT id, task_id, args, next_fire_time FROM schedules"
    databases = (storage.rows(f"jobs{worker}", schedules=schedules) for worker in range(WORKERS))
    return {name: rows for database in databases for name, rows in database.items()}
