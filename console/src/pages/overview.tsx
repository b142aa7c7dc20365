// What a service tolerates now, its promises, and its last hour.

import { useState } from "preact/hooks";

import type { Schema } from "../api";
import { Chart } from "../chart";
import { Badge, Card, Choice, Empty, Table, type Tone, withCode } from "../parts";
import { Picture } from "../picture";
import { bytes, capitalised, condition, counted, HAZARDS, listed, number, sentence, span } from "../words";
import type { Props } from "./tab";
import { standing } from "./services";

/** For so long after its start, a replica is named as one that has returned. */
const RETURNED_MS = 120_000;

const RANGES_MINUTES = [2, 10, 30, 60];

const PROMISES: Record<string, Tone> = { kept: "good", broken: "bad" };

export function Overview({ details: { service, status, hour, verbs, consumers } }: Props) {
  if (!status) return <Empty>The service has no replicas yet. They show here as soon as they start.</Empty>;
  const promise = ({ promise, promised, measured, verdict, note }: Schema["Promise"]) => [
    <>
      {capitalised(promise.replaceAll("_", " "))}
      {note && <small>{capitalised(note)}</small>}
    </>,
    promised,
    measured ?? "–",
    <Badge tone={PROMISES[verdict] ?? "quiet"}>{verdict === "unmeasured" ? "not measured" : verdict}</Badge>,
  ];
  return (
    <>
      <section class={`card hero ${standing(service)[0]}`}>
        <Tolerance state={service.state} status={status} />
        <Picture replicas={status.replicas} brokenLinks={status.broken_links} />
      </section>
      <Card title="Promises">
        <Table
          head={["Promise", ">Promised", ">Measured", "Verdict"]}
          rows={status.promises.map(promise)}
          empty="The description has no wishes. Add one, and it shows here beside its measurement."
        />
      </Card>
      <Charts hour={hour} nowMs={status.observed_ms} />
      {consumers.length > 0 && <Consumers consumers={consumers} />}
      <Verbs verbs={verbs} />
    </>
  );
}

function Charts({ hour, nowMs }: { hour: Schema["Interval"][]; nowMs: number }) {
  const [minutes, setMinutes] = useState(10);
  const ms = (interval: Schema["Interval"]) => interval.to_ms - interval.from_ms;
  const chart = { hour, fromMs: nowMs - 60_000 * minutes, nowMs };
  return (
    <>
      <div class="title">
        <h2>The last {minutes} minutes</h2>
        <span class="choices range" role="radiogroup" aria-label="Range of the charts">
          {RANGES_MINUTES.map((range) => (
            <Choice
              group="range"
              label={`${range} min`}
              isOn={range === minutes}
              onToggle={() => setMinutes(range)}
            />
          ))}
        </span>
      </div>{" "}
      <div class="charts">
        <Chart
          {...chart}
          title="Commands"
          show={(rate) => `${number(rate)}/s`}
          read={(it) => (1000 * it.commands) / ms(it)}
        />
        <Chart
          {...chart}
          title="Median latency"
          show={span}
          read={(it) => (it.latency_us ? it.latency_us / 1000 : undefined)}
        />
        <Chart
          {...chart}
          title="Cores of all replicas"
          show={number}
          read={(it) => it.core_us / 1000 / ms(it)}
        />
      </div>
    </>
  );
}

function headline(state: Schema["State"], { verdict, tolerates, risks }: Schema["Status"]): string {
  if (state === "stopped") return "Stopped";
  if (state === "creating" || verdict === "forming") return "Starting";
  if (verdict === "unknown") return "Out of reach";
  if (verdict === "split") return "The replicas disagree";
  if (verdict !== "healthy" && verdict !== "degraded") return "Does not answer";
  if (tolerates > 0 && risks?.length) return "Answers, but needs attention";
  return tolerates > 0
    ? `Tolerates ${counted(tolerates, "more failure")}`
    : "Answers, but tolerates no failure";
}

export function Tolerance({ state, status }: { state: Schema["State"]; status: Schema["Status"] }) {
  const troubled = status.replicas.filter(({ state }) => state !== "ready");
  const news = troubled.map(
    ({ id, state, trouble }) => `Replica ${id} ${condition(state)}${trouble ? `: ${trouble}` : ""}`,
  );
  const back = status.replicas.filter(
    (it) => it.state === "ready" && it.restarts > 0 && (it.uptime_ms ?? 0) < RETURNED_MS,
  );
  if (back.length > 0) {
    const [ids, agoMs] = [
      listed(back.map(({ id }) => `${id}`)),
      Math.min(...back.map((it) => it.uptime_ms ?? 0)),
    ];
    news.push(
      `${back.length > 1 ? `Replicas ${ids} are` : `Replica ${ids} is`} back, after a restart ${Math.ceil(agoMs / 1000)} s ago`,
    );
  }
  const links = status.broken_links.map((link) => `Replicas ${link.join(" and ")} do not reach each other`);
  const notes =
    state === "stopped"
      ? ["Its state is kept. “Manage” starts it again"]
      : [...news, ...links, ...(status.obstacle ? [status.obstacle] : [])];
  return (
    <div class="stack">
      <div>
        <p class="quiet">Right now</p>
        <h2 aria-live="polite">{headline(state, status)}</h2>
        <p>{withCode(sentence(status.summary))}</p>
      </div>
      {status.risks?.map(({ cause, cure }) => (
        <div class="notice warn">
          <p>
            <strong>{withCode(cause)}</strong>
          </p>
          <p>{withCode(cure)}</p>
        </div>
      ))}
      <Hazards survived={status.survives} />
      {notes.map((note) => (
        <p class="news">{sentence(note)}</p>
      ))}
      <p class="quiet">
        {status.protocol}, {counted(status.replicas.length, "replica")}
        {typeof status.state_bytes === "number" && `, ${bytes(status.state_bytes)} of state`}.
        {status.is_trial && " A trial: all replicas fail with their one machine."}
      </p>
    </div>
  );
}

export function Hazards({ survived }: { survived: string[] }) {
  const words = (isSurvived: boolean) =>
    Object.entries(HAZARDS).flatMap(([hazard, words]) =>
      survived.includes(hazard) === isSurvived ? [words] : [],
    );
  return (
    <>
      {survived.length > 0 && (
        <ul class="hazards good">
          {words(true).map((hazard) => (
            <li>Survives {hazard}</li>
          ))}
        </ul>
      )}
      {words(false).length > 0 && (
        <p class="quiet">It would not survive {listed(words(false), "disjunction")}.</p>
      )}
    </>
  );
}

function Consumers({ consumers }: { consumers: Schema["Consumer"][] }) {
  const row = (consumer: Schema["Consumer"]) => [
    <code>{consumer.stream}</code>,
    <code>{consumer.name}</code>,
    ...[consumer.acknowledged, consumer.behind, consumer.aside].map(number),
    consumer.waiting_since_ms ? span(Math.max(0, Date.now() - consumer.waiting_since_ms)) : "",
  ];
  return (
    <Card title="Consumers" note="How far each one is behind the events of its stream.">
      <Table
        head={["Stream", "Consumer", ">Acknowledged", ">Behind", ">Set aside", ">Oldest waits"]}
        rows={consumers.map(row)}
        empty="No consumers."
      />
    </Card>
  );
}

function Verbs({ verbs }: { verbs: Schema["Verb"][] }) {
  const allUs = verbs.reduce((sum, verb) => sum + verb.total_us, 0);
  const bound = (us: number | null | undefined) => (us ? `≤ ${span(us / 1000)}` : "> 5 s");
  const row = (verb: Schema["Verb"]) => [
    <code>{verb.verb}</code>,
    <span class="share">
      {span(verb.total_us / 1000)}
      <meter aria-hidden="true" value={verb.total_us} max={allUs} />
    </span>,
    ...[verb.count, verb.refusals, verb.faults].map(number),
    ...[verb.median_within_us, verb.p99_within_us].map(bound),
  ];
  return (
    <Card title="Time by verb" note="In one replica, since its start. Consensus is not in it.">
      <Table
        head={["Verb", "Time", ">Commands", ">Refused", ">Faults", ">Median", ">99 %"]}
        rows={verbs.map(row)}
        empty="No commands yet. Send one under “Call”."
      />
    </Card>
  );
}
