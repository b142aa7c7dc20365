// The whole offer, for its provider: alerts, places, and the services and operations of all customers.

import { useState } from "preact/hooks";

import { ask, type Schema } from "../api";
import { Change } from "../change";
import { useRoute } from "../hooks";
import { Badge, Card, Choice, Command, Loading, Share, Table, Title, withCode } from "../parts";
import { bytes, capitalised, cores, counted, distance, number, sentence, span } from "../words";
import { Standing } from "./services";

const TONES = { healthy: "good", sick: "warn", dead: "bad", warning: "warn", critical: "bad" } as const;

const fullName = ({ customer, name }: Schema["FleetService"]) => `${customer}/${name}`;

export function Fleet() {
  const fleet = useRoute<Schema["Fleet"]>("fleet", 2000);
  return (
    <>
      <Title text="Fleet" note={fleet.value && summary(fleet.value)} />
      <Loading of={fleet}>
        {(value) => (
          <>
            <Alerts {...value} />
            <Places {...value} onChange={fleet.reload} />
            <Services {...value} />
            <Operations {...value} />
          </>
        )}
      </Loading>
    </>
  );
}

function summary({ servers, places, services, backed_up_ms, now_ms }: Schema["Fleet"]): string {
  const counts = [
    counted(servers, "server"),
    counted(places.length, "place"),
    counted(services.length, "service"),
  ];
  return `${counts.join(", ")}. The ledger ${backed_up_ms ? `was backed up ${distance(backed_up_ms, now_ms)}` : "has no backup"}.`;
}

const Alerts = ({ alerts }: Schema["Fleet"]) => (
  <Card title="Alerts">
    {alerts.length === 0 && <p class="notice good">Nothing needs your attention.</p>}
    {alerts.map(({ severity, subject, text }) => (
      <div class={`notice ${TONES[severity]}`}>
        <strong>
          {capitalised(severity)}: {subject}
        </strong>
        <p>{withCode(sentence(text))}</p>
      </div>
    ))}
    <Command words={["fleet"]} />
  </Card>
);

function Places({ places, now_ms, onChange }: Schema["Fleet"] & { onChange: () => void }) {
  const row = ({ name, zone, capacity, reserved, drained, obstacles, ...condition }: Schema["PlaceRoom"]) => [
    <>
      <span class="name">{name}</span>{" "}
      {drained && <Badge tone="warn">{reserved.replicas > 0 ? "draining" : "drained"}</Badge>}
      {obstacles.map((obstacle) => (
        <small>{sentence(obstacle)}</small>
      ))}
    </>,
    zone,
    <Health {...condition} nowMs={now_ms} />,
    <Share used={reserved.replicas} most={capacity.replicas} show={number} />,
    <Share used={reserved.millicores} most={capacity.millicores} show={cores} />,
    <Share used={reserved.memory_bytes} most={capacity.memory_bytes} show={bytes} />,
    <Change
      look="small"
      role="provider"
      label={drained ? "Open" : "Drain"}
      title={`${drained ? "Open" : "Drain"} ${name}`}
      steps={
        drained
          ? ["Give it new replicas again."]
          : [
              "Give it no new replicas.",
              "Move its replicas to other places. The services answer meanwhile, and this page names those that cannot move.",
            ]
      }
      words={["places", drained ? "--open" : "--drain", name]}
      act={() => ask(`places/${encodeURIComponent(name)}`, { method: "PUT", body: { drained: !drained } })}
      onClose={onChange}
    />,
  ];

  return (
    <Card
      title="Places"
      note="What the services of all customers reserve. To add a place or set its room, start a server with --places."
    >
      <Table
        head={["Place", "Zone", "Health", "Replicas", "Cores", "Memory", ""]}
        keys={places.map((it) => it.name)}
        rows={places.map(row)}
        empty=""
      />
    </Card>
  );
}

function Health({
  health = "healthy",
  health_since_ms,
  trouble,
  held,
  nowMs,
}: Partial<Schema["PlaceRoom"]> & { nowMs: number }) {
  return (
    <>
      <Badge tone={TONES[health]}>{health}</Badge>
      {health !== "healthy" && health_since_ms && (
        <span class="quiet"> for {span(nowMs - health_since_ms)}</span>
      )}
      {trouble && <small>{sentence(trouble)}</small>}
      {held && <small>Its replicas stay, since too many places are silent.</small>}
    </>
  );
}

function Services({ services, alerts }: Schema["Fleet"]) {
  const [showsAll, setShowsAll] = useState(false);
  const isTroubled = (it: Schema["FleetService"]) =>
    (it.state === "running" && it.verdict !== "healthy") ||
    alerts.some(({ subject }) => subject === fullName(it));
  const row = (service: Schema["FleetService"]) => [
    <span class="name">{fullName(service)}</span>,
    <Standing service={service} />,
    <>
      {withCode(capitalised(service.summary ?? ""))}
      {service.obstacle && <small>{sentence(service.obstacle)}</small>}
    </>,
  ];
  return (
    <Card
      title={showsAll ? "All services" : "Services in trouble"}
      action={<Choice label="Show all" isOn={showsAll} onToggle={setShowsAll} />}
    >
      <Table
        head={["Service", "State", "Now"]}
        rows={services.filter((it) => showsAll || isTroubled(it)).map(row)}
        empty="Each service that runs is healthy."
      />
    </Card>
  );
}

function Operations({ services, alerts, now_ms }: Schema["Fleet"]) {
  const open = services.flatMap((it) => (it.operation ? [{ ...it.operation, service: fullName(it) }] : []));
  const row = ({ service, id, kind, began_ms }: (typeof open)[0]) => [
    <span class="name">{service}</span>,
    `${capitalised(kind)}, ${id}`,
    <>
      {distance(began_ms, now_ms)}{" "}
      {alerts.some((it) => it.kind === "operation_stuck" && it.subject === service) && (
        <Badge tone="bad">stuck</Badge>
      )}
    </>,
  ];
  return (
    <Card title="Operations under way">
      <Table
        head={["Service", "Operation", "Began"]}
        rows={open.toSorted((one, other) => one.id - other.id).map(row)}
        empty="None."
      />
    </Card>
  );
}
