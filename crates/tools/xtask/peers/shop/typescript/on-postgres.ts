// The shop on PostgreSQL, with Fastify and pg.
import Fastify from "fastify";
import pg from "pg";

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL, max: 16, idleTimeoutMillis: 0 });

/** A prepared statement that returns one number. */
function statement(name: string, text: string) {
  return async (db: pg.Pool | pg.PoolClient, ...values: unknown[]) => {
    const [row] = (await db.query<[unknown]>({ name, text, values, rowMode: "array" })).rows;
    if (!row) throw new RangeError(`${name} found no row`);
    return Number(row[0]);
  };
}

const credit = statement("credit", "update balances set cents = cents + $2 where id = $1 returning cents");
const take = statement("take", "update stock set stock = stock - 1 where id = $1 returning price");
const insert = statement("insert", "insert into orders values (default, $1, $2, $3) returning id");

const app = Fastify();

app.post<{ Body: { customer: number; cents: number } }>("/v1/commands/deposit", ({ body }) =>
  credit(pool, body.customer, body.cents),
);

app.post<{ Body: { customer: number; items: number[] } }>("/v1/commands/order", async ({ body }) => {
  const db = await pool.connect();
  try {
    await db.query("begin");
    let total = 0;
    for (const item of body.items.toSorted((a, b) => a - b)) total += await take(db, item);
    await credit(db, body.customer, -total);
    const number = await insert(db, body.customer, body.items, total);
    await db.query("commit");
    return number;
  } catch (error) {
    await db.query("rollback");
    throw error;
  } finally {
    db.release();
  }
});

app.post<{ Body: { page: number } }>("/v1/commands/browse", async ({ body }) => {
  const text = "select price, stock from stock where id >= $1 order by id limit 10";
  return (await pool.query<Record<string, number>>({ name: "list", text, values: [body.page * 10] })).rows;
});

console.log(await app.listen({ host: "127.0.0.1", port: 0 }));
