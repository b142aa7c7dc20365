// The shop on SMRCloud.
import { Application, type Context } from "smrcloud";
import { z } from "zod";

const Item = z.object({ price: z.int(), stock: z.int() });
const Basket = z.object({ customer: z.int(), items: z.array(z.int()) });
const Deposit = z.object({ customer: z.int(), cents: z.int() });
const Page = z.object({ page: z.int() });
type Item = z.infer<typeof Item>;
type Order = z.infer<typeof Basket> & { total: number };

const app = new Application("shop", { atomic: true });
const balances = app.table<number>("balances");
const stock = app.table<Item>("stock");
const orders = app.table<Order>("orders");
const numbers = app.counter("numbers");
const quickNumbers = app.sequence("quick_numbers");

const key = (item: number) => String(item).padStart(10, "0");

/** Lowers the stock of an item, and returns the cost. */
function take(ctx: Context, item: number, entry: Item | undefined, count: number): number {
  if (!entry) throw new RangeError(`item ${item} does not exist`);
  stock.put(ctx, key(item), { ...entry, stock: entry.stock - count });
  return entry.price * count;
}

async function credit(ctx: Context, customer: number, cents: number): Promise<number> {
  const balance = ((await balances.get(ctx, String(customer))) ?? 0) + cents;
  balances.put(ctx, String(customer), balance);
  return balance;
}

app.command("fill", { input: Page }, (ctx, { page }) => {
  for (let item = page * 100; item < page * 100 + 100; item++) {
    stock.put(ctx, key(item), { price: (item % 50) + 1, stock: 1e9 });
  }
});

app.command("deposit", { input: Deposit, output: z.int() }, (ctx, { customer, cents }) =>
  credit(ctx, customer, cents),
);

app.command("order", { input: Basket, output: z.int() }, async (ctx, { customer, items }) => {
  let total = 0;
  for (const item of items.toSorted((a, b) => a - b)) {
    total += take(ctx, item, await stock.get(ctx, key(item)), 1);
  }
  await credit(ctx, customer, -total);
  const number = await numbers.add(ctx, 1);
  orders.put(ctx, String(number), { customer, items, total });
  return number;
});

app.command("quick_order", { input: Basket, output: z.int() }, async (ctx, { customer, items }) => {
  const distinct = [...new Set(items)].sort((a, b) => a - b);
  const entries = await stock.getMany(ctx, distinct.map(key));
  let total = 0;
  for (const [index, item] of distinct.entries()) {
    total += take(ctx, item, entries[index], items.filter((other) => other === item).length);
  }
  await credit(ctx, customer, -total);
  const number = await quickNumbers.next(ctx);
  orders.put(ctx, `q${number}`, { customer, items, total });
  return number;
});

app.command("browse", { input: Page, output: z.array(Item), readsOnly: true }, async (ctx, { page }) => {
  const rows = await stock.scan(ctx, { prefix: String(page).padStart(9, "0") });
  return rows.map(([, item]) => item);
});

await app.run();
