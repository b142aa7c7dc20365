// A program that opens to the web only the part that $EXPOSED names.

import { Application } from "smrcloud";

const options = (part: string) => (process.env.EXPOSED === part ? { allow: "users" as const } : {});
const app = new Application("exposing", { atomic: true });
app.command("sell", options("command"), () => "ok");
app.stream("sales", options("stream"));
if (process.env.AGE_MS) app.stream("log", { ageMaxMs: Number(process.env.AGE_MS) });
await app.run();
