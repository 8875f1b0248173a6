"""APScheduler: beside a job that runs 20 times a second, each step runs one job, and plans another one."""

import contextlib
import queue
from datetime import UTC, datetime, timedelta

from apscheduler.events import EVENT_JOB_REMOVED
from apscheduler.jobstores.sqlalchemy import SQLAlchemyJobStore
from apscheduler.schedulers.background import BackgroundScheduler
from storages import PATIENCE, WORKERS

FUTURE = datetime(2200, 1, 1, tzinfo=UTC)
runs = queue.SimpleQueue()


def run(number):
    runs.put(number)


def tick():
    pass


def prepare(storage):
    """Each scheduler creates its own table, because schedulers cannot share one."""


@contextlib.contextmanager
def steps(storage, worker):
    store = SQLAlchemyJobStore(storage.url("jobs"), tablename=f"jobs{worker}")
    scheduler = BackgroundScheduler(
        jobstores={"default": store}, job_defaults={"misfire_grace_time": None}, timezone=UTC)
    removals = queue.SimpleQueue()
    scheduler.add_listener(lambda event: removals.put(event.job_id), EVENT_JOB_REMOVED)
    scheduler.start()
    ticks = scheduler.add_job(tick, "interval", seconds=0.05)

    def step(number):
        job = scheduler.add_job(run, args=[number])
        assert runs.get(timeout=PATIENCE) == number
        assert removals.get(timeout=PATIENCE) == job.id
        scheduler.add_job(run, "date", [number], id=str(number), run_date=FUTURE)
        scheduler.reschedule_job(str(number), trigger="date", run_date=FUTURE + timedelta(seconds=number / 8))

    yield step
    ticks.remove()
    scheduler.shutdown()
    assert runs.empty()


def data(storage):
    return storage.rows("jobs", **{f"jobs{worker}": f"SELECT * FROM jobs{worker}" for worker in range(WORKERS)})
