// One figure over the last hour, or over the time for which there are measurements.

import { useState } from "preact/hooks";

import type { Schema } from "./api";
import { clock } from "./words";

const [WIDTH, HEIGHT] = [300, 80];
const [SHORTEST_MS, LONGEST_MS] = [120_000, 3_600_000];

interface Props {
  title: string;
  hour: Schema["Interval"][];
  nowMs: number;
  read: (interval: Schema["Interval"]) => number | undefined;
  show: (value: number) => string;
}

export function Chart({ title, hour, nowMs, read, show }: Props) {
  const [pointedMs, setPointedMs] = useState<number>();
  const points = hour.flatMap((interval) => {
    const value = interval.to_ms - interval.from_ms < 1000 ? undefined : read(interval);
    return value === undefined ? [] : [{ ...interval, value }];
  });
  const fromMs = nowMs - Math.min(LONGEST_MS, Math.max(SHORTEST_MS, nowMs - (hour[0]?.from_ms ?? nowMs)));
  const most = Math.max(0, ...points.map((point) => point.value));
  const x = (ms: number) => (WIDTH * Math.max(ms - fromMs, 0)) / (nowMs - fromMs);
  const y = (value: number) => HEIGHT - 1 - (most && ((HEIGHT - 4) * value) / most);
  const steps = points.map(
    ({ from_ms, to_ms, value }, index) =>
      `${points[index - 1]?.to_ms === from_ms ? "L" : "M"}${x(from_ms)} ${y(value)}H${x(to_ms)}`,
  );
  const areas = points.map(
    ({ from_ms, to_ms, value }) => `M${x(from_ms)} ${HEIGHT}V${y(value)}H${x(to_ms)}V${HEIGHT}Z`,
  );
  const pointed = points.find(
    (point) => pointedMs !== undefined && point.from_ms <= pointedMs && pointedMs < point.to_ms,
  );
  const shown = pointed ?? points.find((point) => point.to_ms === hour.at(-1)?.to_ms);
  const point = ({ clientX, currentTarget }: { clientX: number; currentTarget: Element }) => {
    const { left, width } = currentTarget.getBoundingClientRect();
    setPointedMs(fromMs + ((nowMs - fromMs) * (clientX - left)) / width);
  };
  return (
    <section class="card chart">
      <h2>{title}</h2>
      <p>
        <strong>{shown ? show(shown.value) : "–"}</strong>{" "}
        <span class="quiet">
          {pointed
            ? `at ${clock(pointed.to_ms)}`
            : points.length > 0
              ? `highest ${show(most)}`
              : "not measured yet"}
        </span>
      </p>
      <svg
        viewBox={`0 0 ${WIDTH} ${HEIGHT}`}
        preserveAspectRatio="none"
        aria-hidden="true"
        onPointerMove={point}
        onPointerLeave={() => setPointedMs(undefined)}
      >
        <path class="area" d={areas.join("")} />
        <path class="line" d={steps.join("")} />
      </svg>
      <p class="axis quiet">
        <span>{clock(fromMs)}</span>
        <span>now</span>
      </p>
    </section>
  );
}
