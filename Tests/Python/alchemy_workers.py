"""Four processes move money with `write` while the leader is killed or restarted. Their ledgers judge the database."""

import contextlib
import multiprocessing
import random
import subprocess

from local_nodes import local_nodes, wait_until
from sqlalchemy import ForeignKey, create_engine, event, select
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column, relationship

from dqlite.sqlalchemy import read, write

WORKERS, ACCOUNTS = 4, 3


class Base(DeclarativeBase):
    pass


class Account(Base):
    __tablename__ = "account"
    id: Mapped[int] = mapped_column(primary_key=True)
    balance: Mapped[int]


# No constraint stops a doubled payment.
class Payment(Base):
    __tablename__ = "payment"
    id: Mapped[int] = mapped_column(primary_key=True)
    worker: Mapped[int]
    number: Mapped[int]
    cents: Mapped[int]
    balance: Mapped[int]
    account_id: Mapped[int] = mapped_column(ForeignKey("account.id"))
    account: Mapped[Account] = relationship()


def entry(payment):
    return payment.id, payment.worker, payment.number, payment.account_id, payment.cents, payment.balance


def work(url, worker, counts, stops, results):
    engine, generator, ledger, attempts = create_engine(url), random.Random(worker), [], []
    if worker % 2:
        event.listen(engine, "connect", lambda raw, _: raw.execute("PRAGMA recursive_triggers = ON"))
    # These workers' sessions cannot renew themselves.
    if worker >= 2:
        event.listen(engine, "connect", lambda raw, _: raw.execute("CREATE TEMP TABLE own (x)"))

    def pay(session):
        attempts.append(None)
        if worker % 2:
            assert session.connection().exec_driver_sql("PRAGMA recursive_triggers").scalar() == 1
        account = session.get_one(Account, account_id)
        account.balance += cents
        payment = Payment(worker=worker, number=len(ledger), cents=cents, balance=account.balance, account=account)
        session.add(payment)
        return payment

    while not stops.value:
        account_id, cents = generator.randrange(ACCOUNTS), generator.randrange(1, 100)
        ledger.append(entry(write(engine, pay, repeatable=True)))
        counts[worker] += 1
    results.send((ledger, len(attempts)))


def find_leader(nodes):
    members = ",".join(node.address for node in nodes)
    lines = subprocess.run([nodes[0].program, "member", "list", "--members", members], capture_output=True, text=True,
                           timeout=120).stdout.splitlines()
    roles = {address: role for _, address, role, *_ in map(str.split, lines[1:])}
    if sorted(roles.values()) == ["leader", "voter", "voter"]:
        return next(node for node in nodes if roles[node.address] == "leader")


def run(program, rounds):
    context = multiprocessing.get_context("fork")
    with local_nodes(program, 3) as nodes, contextlib.ExitStack() as stack:
        for node in nodes:
            node.start(*(["--join", nodes[0].address] if node is not nodes[0] else []))
        url = f"sqlite+dqlite:///bank?timeout=60&addresses={','.join(node.address for node in nodes)}"
        engine = create_engine(url)
        write(engine, lambda session: Base.metadata.create_all(session.connection()))
        write(engine, lambda session: session.add_all(Account(id=id, balance=0) for id in range(ACCOUNTS)))
        wait_until(lambda: find_leader(nodes))

        counts, stops, workers = context.RawArray("i", WORKERS), context.RawValue("b"), []
        for worker in range(WORKERS):
            receiver, sender = context.Pipe(duplex=False)
            process = context.Process(target=work, args=(url, worker, counts, stops, sender))
            process.start()
            sender.close()
            stack.callback(process.kill)
            workers.append((process, receiver))

        def wait_for_payments():
            before = list(counts)

            def have_paid():
                assert all(process.is_alive() for process, _ in workers), "a worker has failed"
                return all(now > then + 1 for now, then in zip(counts, before, strict=True))

            wait_until(have_paid, pause=0.01)

        leaders = []
        for fault in ["kill", "stop"] * rounds:
            wait_until(lambda: leaders.append(find_leader(nodes)) or leaders[-1])
            wait_for_payments()
            getattr(leaders[-1], fault)()
            leaders[-1].start()
        wait_for_payments()
        stops.value = True
        ledgers, attempts = zip(*(receiver.recv() for _, receiver in workers), strict=True)

        # This connection has been in the pool during all faults.
        payments = read(engine, lambda session: list(map(entry, session.scalars(select(Payment).order_by(Payment.id)))))
        assert payments == sorted(line for ledger in ledgers for line in ledger), "a payment is lost or doubled"
        balances = [0] * ACCOUNTS
        for *_, account, cents, balance in payments:
            balances[account] += cents
            assert balances[account] == balance, "a payment has seen a wrong balance"
        assert read(engine, lambda session: session.scalars(select(Account.balance).order_by("id")).all()) == balances
        repeated = sum(attempts) - len(payments)
        # A single fault can come between two attempts.
        assert repeated or rounds == 1, "no fault has hit an attempt"
        print(f"  {len(payments)} payments through {rounds} kills and {rounds} restarts; {repeated} attempts were lost")
