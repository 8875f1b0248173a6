"""Celery's result backend: each step stores the states of a task, and reads them back."""

import contextlib

from celery import Celery


def application(storage):
    return Celery(broker="memory://", backend=f"db+{storage.url('results')}")


def prepare(storage):
    assert application(storage).AsyncResult("unknown").state == "PENDING"


@contextlib.contextmanager
def steps(storage, worker):
    celery = application(storage)

    def step(number):
        task = f"{worker}-{number}"
        result = celery.AsyncResult(task)
        celery.backend.mark_as_started(task)
        assert result.state == "STARTED"
        if number % 3 == 1:
            celery.backend.mark_as_failure(task, ValueError(task))
            assert result.state == "FAILURE"
        else:
            celery.backend.mark_as_done(task, {"square": number**2})
            assert result.get() == {"square": number**2}
        if number % 3 == 2:
            result.forget()

    yield step


def data(storage):
    return storage.rows("results", tasks="SELECT task_id, status, result, date_done IS NULL FROM celery_taskmeta")
