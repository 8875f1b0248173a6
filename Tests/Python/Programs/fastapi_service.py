"""FastAPI with SQLModel: each worker is a server, and each step creates, changes, and reads an order through HTTP."""

import contextlib
import http.client
import json
import socket
import threading
from typing import Annotated

import uvicorn
from fastapi import Depends, FastAPI
from sqlmodel import Field, Session, SQLModel, create_engine
from storages import PATIENCE


class Product(SQLModel, table=True):
    id: int = Field(primary_key=True)
    sold: int = 0


class NewOrder(SQLModel):
    name: str = Field(index=True)
    amount: int
    product_id: int = Field(foreign_key="product.id")


class Order(NewOrder, table=True):
    id: int | None = Field(default=None, primary_key=True)


def connect(storage):
    return create_engine(storage.url("shop"), connect_args={"check_same_thread": False})


def application(engine):
    service = FastAPI(telemetry={"tracing": False, "metrics": False, "logs": False, "auto_configure": False})

    def open_session():
        with Session(engine) as session:
            yield session

    Database = Annotated[Session, Depends(open_session)]

    @service.post("/orders")
    def create(new: NewOrder, session: Database) -> Order:
        session.get_one(Product, new.product_id).sold = Product.sold + new.amount
        session.add(order := Order.model_validate(new))
        session.commit()
        session.refresh(order)
        return order

    @service.get("/orders/{id}")
    def read(id: int, session: Database) -> Order:
        return session.get_one(Order, id)

    @service.patch("/orders/{id}")
    def double(id: int, session: Database) -> None:
        session.get_one(Order, id).amount *= 2
        session.commit()

    @service.delete("/orders/{id}")
    def delete(id: int, session: Database) -> None:
        session.delete(session.get_one(Order, id))
        session.commit()

    return service


def prepare(storage):
    SQLModel.metadata.create_all(engine := connect(storage))
    with Session(engine) as session:
        session.add_all(Product(id=id) for id in range(3))
        session.commit()


def steps(storage, worker):
    return serve(application(connect(storage)), worker)


@contextlib.contextmanager
def serve(service, worker):
    listener = socket.create_server(("127.0.0.1", 0))
    server = uvicorn.Server(uvicorn.Config(service, log_config=None))
    thread = threading.Thread(target=server.run, args=([listener],), daemon=True)
    thread.start()

    def request(method, path, body=None):
        with contextlib.closing(http.client.HTTPConnection(*listener.getsockname(), timeout=PATIENCE)) as client:
            client.request(method, path, body and json.dumps(body), {"Content-Type": "application/json"})
            response = client.getresponse()
            assert response.status == 200, f"{method} {path}: {response.status} {response.read()}"
            return json.load(response)

    def step(number):
        order = {"name": f"{worker}-{number}", "amount": number + 1, "product_id": number % 3}
        id = request("POST", "/orders", order)["id"]
        request("PATCH", f"/orders/{id}")
        assert request("GET", f"/orders/{id}") == order | {"id": id, "amount": 2 * order["amount"]}
        if number % 4 == 3:
            request("DELETE", f"/orders/{id}")

    yield step
    server.should_exit = True
    thread.join()


def data(storage):
    return storage.rows("shop", products="SELECT * FROM product", orders='SELECT name, amount, product_id FROM "order"')
