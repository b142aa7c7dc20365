// The replicas of a service on a circle, with their links. A band lies behind those of each zone.

import type { Schema } from "./api";
import { condition } from "./words";

const RADIUS = 88;

/** The share of the gap between two replicas by which a band reaches beyond its outer ones. */
const BAND_MARGIN = 0.12;

const at = (angle: number, radius = RADIUS) => ({
  x: radius * Math.sin(angle),
  y: -radius * Math.cos(angle),
});

const tone = ({ state }: Schema["Replica"]) =>
  state === "ready"
    ? "good"
    : ["down", "out of reach", "halted", "disk stalled"].includes(state)
      ? "bad"
      : "warn";

export function Picture({
  replicas,
  brokenLinks,
}: {
  replicas: Schema["Replica"][];
  brokenLinks: number[][];
}) {
  const step = (2 * Math.PI) / replicas.length;
  const sorted = replicas.toSorted((one, other) => one.zone.localeCompare(other.zone));
  const nodes = sorted.map((replica, index) => ({
    ...replica,
    angle: (index + (replicas.length % 2 ? 0 : -0.5)) * step,
  }));
  const zones = [...new Set(nodes.map((node) => node.zone))];
  const size = Math.min(19, 150 / replicas.length);
  const words = nodes.map(
    (node) =>
      `replica ${node.id}${node.zone && ` in ${node.zone}`} ${condition(node.state)}${node.primary ? ", the primary" : ""}`,
  );
  const link = (one: (typeof nodes)[0], other: (typeof nodes)[0]) => {
    const isBroken = brokenLinks.some((pair) => pair.includes(one.id) && pair.includes(other.id));
    const [from, to, isIdle] = [at(one.angle), at(other.angle), tone(one) === "bad" || tone(other) === "bad"];
    return (
      <line
        class={isBroken ? "broken" : isIdle ? "idle" : "link"}
        x1={from.x}
        y1={from.y}
        x2={to.x}
        y2={to.y}
      />
    );
  };
  return (
    <figure class="picture">
      <svg viewBox="-185 -150 370 300" role="img" aria-label={words.join("; ")}>
        {zones.map((zone) => (
          <Band
            name={zone || "this machine"}
            angles={nodes.filter((node) => node.zone === zone).map((node) => node.angle)}
            step={step}
            isOnly={zones.length === 1}
          />
        ))}
        {nodes.flatMap((one, index) => nodes.slice(0, index).map((other) => link(one, other)))}
        {nodes.map((node) => (
          <g class={`replica ${tone(node)}`} transform={`translate(${at(node.angle).x} ${at(node.angle).y})`}>
            <title>{`Replica ${node.id}${node.place && ` at ${node.place}`}: ${node.state}`}</title>
            {node.primary && <circle class="ring" r={size + 5} />}
            <circle r={size} />
            <text>{tone(node) === "bad" ? `${node.id} ✕` : node.id}</text>
          </g>
        ))}
      </svg>
      <figcaption class="quiet">Replicas by zone. A ring marks the primary.</figcaption>
    </figure>
  );
}

function Band({
  name,
  angles,
  step,
  isOnly,
}: {
  name: string;
  angles: number[];
  step: number;
  isOnly: boolean;
}) {
  const [first, last] = [Math.min(...angles) - BAND_MARGIN * step, Math.max(...angles) + BAND_MARGIN * step];
  const [from, to, middle] = [at(first), at(last), at((first + last) / 2)];
  const arc = `M${from.x} ${from.y}A${RADIUS} ${RADIUS} 0 ${last - first > Math.PI ? 1 : 0} 1 ${to.x} ${to.y}`;
  const label = isOnly ? { x: 0, y: 136 } : { x: 1.3 * middle.x, y: middle.y + (middle.y < 1 ? -52 : 52) };
  return (
    <g class="zone">
      {isOnly ? <circle r={RADIUS + 32} /> : <path d={arc} />}
      <text x={label.x} y={label.y}>
        {name.length > 18 ? `${name.slice(0, 17)}…` : name}
      </text>
    </g>
  );
}
