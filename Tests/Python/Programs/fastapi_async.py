"""The service of fastapi_service.py with an AsyncSession, and handlers that run on the event loop."""

import contextlib
from typing import Annotated

from fastapi import Depends, FastAPI
from fastapi_service import NewOrder, Order, Product, data, prepare, serve
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

__all__ = ["data", "prepare", "steps"]


def steps(storage, worker):
    engine = create_async_engine(storage.async_url("shop"))

    async def lifespan(_):
        yield
        await engine.dispose()

    service = FastAPI(
        lifespan=contextlib.asynccontextmanager(lifespan),
        telemetry={"tracing": False, "metrics": False, "logs": False, "auto_configure": False})

    async def open_session():
        async with AsyncSession(engine) as session:
            yield session

    Database = Annotated[AsyncSession, Depends(open_session)]

    @service.post("/orders")
    async def create(new: NewOrder, session: Database) -> Order:
        (await session.get_one(Product, new.product_id)).sold = Product.sold + new.amount
        session.add(order := Order.model_validate(new))
        await session.commit()
        await session.refresh(order)
        return order

    @service.get("/orders/{id}")
    async def read(id: int, session: Database) -> Order:
        return await session.get_one(Order, id)

    @service.patch("/orders/{id}")
    async def double(id: int, session: Database) -> None:
        (await session.get_one(Order, id)).amount *= 2
        await session.commit()

    @service.delete("/orders/{id}")
    async def delete(id: int, session: Database) -> None:
        await session.delete(await session.get_one(Order, id))
        await session.commit()

    return serve(service, worker)
