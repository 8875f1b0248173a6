"""Casbin with its adapter for asyncio: each step grants and revokes permissions, and loads those of all workers."""

import asyncio
import contextlib

import casbin
from casbin_async_sqlalchemy_adapter import Adapter
from sqlalchemy.ext.asyncio import create_async_engine

MODEL = """
[request_definition]
r = user, document, action
[policy_definition]
p = user, document, action
[policy_effect]
e = some(where (p.eft == allow))
[matchers]
m = r.user == p.user && r.document == p.document && r.action == p.action
"""


@contextlib.contextmanager
def open_adapter(storage):
    with asyncio.Runner() as runner:
        engine = create_async_engine(storage.async_url("policies"))
        yield runner.run, Adapter(engine)
        runner.run(engine.dispose())


def prepare(storage):
    with open_adapter(storage) as (run, adapter):
        run(adapter.create_table())


@contextlib.contextmanager
def steps(storage, worker):
    with open_adapter(storage) as (run, adapter):
        enforcer = casbin.AsyncEnforcer(casbin.AsyncEnforcer.new_model(text=MODEL), adapter)

        async def step(user, document):
            await enforcer.add_policies([[user, document, "read"], [user, document, "write"]])
            await enforcer.remove_policy(user, document, "write")
            await enforcer.load_policy()
            assert enforcer.enforce(user, document, "read") and not enforcer.enforce(user, document, "write")

        yield lambda number: run(step(f"user{worker}", f"document{number}"))


def data(storage):
    return storage.rows("policies", rules="SELECT ptype, v0, v1, v2 FROM casbin_rule")
