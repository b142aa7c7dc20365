// The plan for the form beside it, or the wishes that clash.

import type { Failure, Schema } from "../api";
import { Busy, Table, Trouble } from "../parts";
import { bytes, capitalised, cores, counted, money, number, sentence, span } from "../words";
import { Hazards } from "./overview";

interface Estimate {
  low: number;
  expected: number;
  high: number;
}

/** docs/concepts/planning.md describes it. */
interface Prediction {
  survives: string[];
  is_trial: boolean;
  availability: Estimate;
  latency_ms: Estimate;
  throughput_per_s: Estimate;
  failover_ms: Estimate | null;
  runners_up: { protocol: string; replicas: number; latency_ms: number; because: string }[];
}

const percent = (share: number) => `${Math.floor(share * 1e5) / 1e3} %`;

export function Plan({ plan, failure }: { plan: Schema["Plan"] | undefined; failure: Failure | undefined }) {
  if (failure?.problems.length === 0) return <Trouble failure={failure} />;
  if (failure) {
    return (
      <div class="stack" role="status">
        {failure.problems.map(({ message, advice }) => (
          <div class="notice warn stack">
            <strong>{sentence(message)}</strong>
            <p>{sentence(advice)}</p>
          </div>
        ))}
      </div>
    );
  }
  if (!plan) return <Busy>Planning</Busy>;
  const prediction = plan.prediction as Prediction | null;
  return (
    <div class="stack">
      <div role="status">
        <p class="lead">
          {counted(plan.places.length, "replica")} with {plan.protocol}
        </p>
        <p class="quiet">
          At {[...new Set(plan.places)].join(", ")}. Each gets {cores(plan.each.millicores)} and{" "}
          {bytes(plan.each.memory_bytes)}, for a state of up to {bytes(plan.state_bytes_max)}.
        </p>
      </div>
      {plan.price && (
        <p>
          <span class="lead">{money(plan.price.monthly, plan.price.currency)}</span> a month, also while it is
          stopped
        </p>
      )}
      {prediction && <Predictions {...prediction} />}
      {plan.weaker && <p class="notice warn">It survives less afterwards: {plan.weaker}.</p>}
      <details>
        <summary>All reasons, assumptions and warnings</summary>
        <pre>{plan.details}</pre>
      </details>
    </div>
  );
}

function Predictions({
  survives,
  is_trial,
  availability,
  latency_ms,
  throughput_per_s,
  failover_ms,
  runners_up,
}: Prediction) {
  const figures: [string, Estimate | null, (value: number) => string][] = [
    ["Availability", availability, percent],
    ["Answers within", latency_ms, span],
    ["Commands a second", throughput_per_s, (rate) => number(Number(rate.toPrecision(2)))],
    ["Back after a failure", failover_ms, span],
  ];
  return (
    <>
      <Hazards survived={survives} />
      {is_trial && <p class="quiet">A trial: this offer has one machine, and all replicas fail with it.</p>}
      <dl class="figures">
        {figures.map(([name, estimate, show]) => (
          <div>
            <dt>{name}</dt>
            <dd>
              {estimate ? show(estimate.expected) : "–"}
              <small>
                {estimate ? `${show(estimate.low)} to ${show(estimate.high)}` : "It survives none"}
              </small>
            </dd>
          </div>
        ))}
      </dl>
      {runners_up.length > 0 && (
        <Table
          head={["Runner-up", ">Answers", "Why not"]}
          rows={runners_up.map((it) => [
            `${it.replicas} with ${it.protocol}`,
            span(it.latency_ms),
            capitalised(it.because),
          ])}
          empty=""
        />
      )}
    </>
  );
}
