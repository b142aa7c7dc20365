// One figure over a range of time that ends now, with a scale from zero.

import { useState } from "preact/hooks";

import type { Schema } from "./api";
import { clock } from "./words";

const [WIDTH, HEIGHT] = [300, 80];

interface Props {
  title: string;
  hour: Schema["Interval"][];
  fromMs: number;
  nowMs: number;
  read: (interval: Schema["Interval"]) => number | undefined;
  show: (value: number) => string;
}

/** The least round value that is not below `most`. Its half is round too. */
export function scaleTop(most: number): number {
  const unit = 10 ** Math.floor(Math.log10(most || 1));
  return unit * ([1, 2, 4, 6, 8].find((step) => step * unit >= most) ?? 10);
}

export function Chart({ title, hour, fromMs, nowMs, read, show }: Props) {
  const [pointedMs, setPointedMs] = useState<number>();
  const points = hour.flatMap((interval) => {
    const value =
      interval.to_ms - interval.from_ms < 1000 || interval.to_ms <= fromMs ? undefined : read(interval);
    return value === undefined ? [] : [{ ...interval, value }];
  });
  const most = Math.max(0, ...points.map((point) => point.value));
  const top = scaleTop(most);
  const x = (ms: number) => (WIDTH * Math.max(ms - fromMs, 0)) / (nowMs - fromMs);
  const y = (value: number) => HEIGHT * (1 - value / top);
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
              : "not measured in this range"}
        </span>
      </p>
      <div class="plot">
        <p class="scale quiet">
          {[top, top / 2, 0].map((value) => (
            <span>{show(value)}</span>
          ))}
        </p>{" "}
        <svg
          viewBox={`0 0 ${WIDTH} ${HEIGHT}`}
          preserveAspectRatio="none"
          aria-hidden="true"
          onPointerDown={point}
          onPointerMove={point}
          onPointerLeave={() => setPointedMs(undefined)}
        >
          <path class="rules" d={[0, HEIGHT / 2, HEIGHT].map((y) => `M0 ${y}H${WIDTH}`).join("")} />{" "}
          <path class="area" d={areas.join("")} />
          <path class="line" d={steps.join("")} />
        </svg>
        <p class="axis quiet">
          <span>{clock(fromMs)}</span>
          <span>{clock((fromMs + nowMs) / 2)}</span>
          <span>now</span>
        </p>
      </div>
    </section>
  );
}
