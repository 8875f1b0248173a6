"""fastapi-users: each step registers a user, logs in, and changes the address. Every third user is deleted again."""

import asyncio
import contextlib
import types

from fastapi_users import BaseUserManager, UUIDIDMixin, schemas
from fastapi_users.authentication.strategy import DatabaseStrategy
from fastapi_users.db import SQLAlchemyBaseUserTableUUID, SQLAlchemyUserDatabase
from fastapi_users.password import PasswordHelper
from fastapi_users_db_sqlalchemy.access_token import SQLAlchemyAccessTokenDatabase, SQLAlchemyBaseAccessTokenTableUUID
from pwdlib import PasswordHash
from pwdlib.hashers.bcrypt import BcryptHasher
from sqlalchemy import create_engine
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
from sqlalchemy.orm import DeclarativeBase


class Base(DeclarativeBase):
    pass


class User(SQLAlchemyBaseUserTableUUID, Base):
    pass


class Token(SQLAlchemyBaseAccessTokenTableUUID, Base):
    pass


class Users(UUIDIDMixin, BaseUserManager):
    pass


def prepare(storage):
    Base.metadata.create_all(create_engine(storage.url("accounts")))


@contextlib.contextmanager
def steps(storage, worker):
    engine = create_async_engine(storage.async_url("accounts"))
    sessions = async_sessionmaker(engine, expire_on_commit=False)
    passwords = PasswordHelper(PasswordHash([BcryptHasher(rounds=4)]))

    @contextlib.asynccontextmanager
    async def request():
        async with sessions() as session:
            tokens = DatabaseStrategy(SQLAlchemyAccessTokenDatabase(session, Token))
            yield Users(SQLAlchemyUserDatabase(session, User), passwords), tokens

    async def step(number):
        address = f"{worker}-{number}@example.com"
        async with request() as (users, _):
            await users.create(schemas.BaseUserCreate(email=address, password="secret"))
        async with request() as (users, tokens):
            user = await users.authenticate(types.SimpleNamespace(username=address, password="secret"))
            token = await tokens.write_token(user)
        async with request() as (users, tokens):
            await users.update(schemas.BaseUserUpdate(email=f"new-{address}"), await tokens.read_token(token, users))
        if number % 3 == 2:
            async with request() as (users, tokens):
                await tokens.destroy_token(token, user := await tokens.read_token(token, users))
                await users.delete(user)

    with asyncio.Runner() as runner:
        yield lambda number: runner.run(step(number))
        runner.run(engine.dispose())


def data(storage):
    return storage.rows(
        "accounts", users="SELECT email, is_active, is_verified FROM user",
        tokens="SELECT email FROM accesstoken LEFT JOIN user ON user.id = user_id")
