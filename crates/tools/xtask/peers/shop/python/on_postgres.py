"""The shop on PostgreSQL, with FastAPI and asyncpg."""

import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Annotated

import asyncpg
from fastapi import Body, FastAPI

CREDIT = "update balances set cents = cents + $2 where id = $1 returning cents"
TAKE = "update stock set stock = stock - 1 where id = $1 returning price"
INSERT = "insert into orders values (default, $1, $2, $3) returning id"
LIST = "select price, stock from stock where id >= $1 order by id limit 10"

Number = Annotated[int, Body(embed=True)]
pool: asyncpg.Pool


async def keep(_connection: object) -> None:
    """Replaces the pool's reset of a connection, which would cost each call a round trip."""


@asynccontextmanager
async def connected(_app: FastAPI) -> AsyncIterator[None]:
    global pool
    async with asyncpg.create_pool(os.environ["DATABASE_URL"], min_size=16, max_size=16, reset=keep) as pool:
        yield


app = FastAPI(lifespan=connected)


@app.post("/v1/commands/deposit")
async def deposit(customer: Number, cents: Number) -> int:
    return int(await pool.fetchval(CREDIT, customer, cents))


@app.post("/v1/commands/order")
async def order(customer: Number, items: list[int]) -> int:
    async with pool.acquire() as db, db.transaction():
        total = 0
        for item in sorted(items):
            total += await db.fetchval(TAKE, item)
        await db.fetchval(CREDIT, customer, -total)
        return int(await db.fetchval(INSERT, customer, items, total))


@app.post("/v1/commands/browse")
async def browse(page: Number) -> list[dict[str, int]]:
    return [dict(row) for row in await pool.fetch(LIST, page * 10)]
