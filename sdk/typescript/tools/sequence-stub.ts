// The stub of the conformance kit, with the argument `sequence`.

import { Application, type Context, Refusal } from "smrcloud";

export const sequenceApp = new Application("stub", { atomic: true });
const ids = sequenceApp.sequence("ids");
const draw = async (ctx: Context) => String(await ids.next(ctx));

sequenceApp.command("draw", draw);
sequenceApp.command("peek", { readsOnly: true }, draw);
sequenceApp.command("waste", async (ctx) => {
  throw new Refusal(await draw(ctx));
});
