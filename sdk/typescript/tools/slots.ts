// For `drill/run releases`. Bookings as text, or as objects if the first argument is `converted`.

import { Application } from "smrcloud";

interface Booking {
  patient: string;
}

const isConverted = process.argv[2] === "converted";

const app = new Application("slots", { atomic: true });
const slots = app.table<string | Booking>("slots");

if (isConverted) {
  app.convert("objects", "slots", {
    forward: (_ctx, _slot, patient: string) => ({ patient }),
    reverse: (_ctx, _slot, row: Booking) => row.patient,
  });
}

app.command("book SLOT PATIENT", async (ctx, slot, patient) => {
  if ((await slots.get(ctx, slot)) !== undefined) return "taken";
  slots.put(ctx, slot, isConverted ? { patient } : patient);
  return "ok";
});

app.command("fill PART", (ctx, part) => {
  for (let row = 0; row < 10_000; row++) {
    slots.put(ctx, `${part}/${String(row).padStart(5, "0")}`, "x".repeat(90));
  }
});

app.command("count PREFIX", { readsOnly: true }, async (ctx, prefix) => {
  const rows = await slots.scan(ctx, { prefix });
  const patients = rows.map(([, row]) => (isConverted ? (row as Booking).patient : row));
  return String(patients.filter((patient) => typeof patient === "string").length);
});

await app.run();
