"""advanced-alchemy: each step uses repositories to find or add an author, and to add, change, and delete books."""

import asyncio
import contextlib

from advanced_alchemy.base import BigIntAuditBase
from advanced_alchemy.repository import SQLAlchemyAsyncRepository
from sqlalchemy import ForeignKey, create_engine
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
from sqlalchemy.orm import Mapped, mapped_column


class Author(BigIntAuditBase):
    name: Mapped[str] = mapped_column(unique=True)
    visits: Mapped[int] = mapped_column(default=0)


class Book(BigIntAuditBase):
    title: Mapped[str]
    author_id: Mapped[int] = mapped_column(ForeignKey("author.id"), index=True)


class Authors(SQLAlchemyAsyncRepository[Author]):
    model_type = Author


class Books(SQLAlchemyAsyncRepository[Book]):
    model_type = Book


def prepare(storage):
    BigIntAuditBase.metadata.create_all(create_engine(storage.url("library")))


@contextlib.contextmanager
def steps(storage, worker):
    engine = create_async_engine(storage.async_url("library"))
    sessions = async_sessionmaker(engine, expire_on_commit=False)

    async def step(number):
        async with sessions.begin() as session:
            author, _ = await Authors(session=session).get_or_upsert(name=f"{worker}-{number // 3}")
        # The first write after a query is a flush of many objects.
        async with sessions.begin() as session:
            books = Books(session=session)
            count = await books.count(author_id=author.id)
            added = await books.add_many([Book(title=f"{count + own}", author_id=author.id) for own in range(3)])
        async with sessions.begin() as session:
            authors = Authors(session=session)
            (author := await authors.get(author.id)).visits += 1
            await authors.update(author)
        async with sessions.begin() as session:
            await Books(session=session).delete(added[-1].id)

    with asyncio.Runner() as runner:
        yield lambda number: runner.run(step(number))
        runner.run(engine.dispose())


def data(storage):
    return storage.rows(
        "library", authors="SELECT name, visits FROM author",
        books="SELECT name, title FROM book LEFT JOIN author ON author.id = author_id")
