// Like lodash, it captures the functions and uses them while it loads.

import { randomUUID } from "node:crypto";

export const captured = { Date, now: Date.now, random: Math.random, randomUUID };
export const loaded = [Date.now(), Math.random(), randomUUID()];
