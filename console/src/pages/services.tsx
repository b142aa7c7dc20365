// The list of services.

import type { Schema } from "../api";
import { useIdentity, useRoute } from "../hooks";
import { Badge, Card, Command, Loading, Table, Title, type Tone, withCode } from "../parts";
import { bytes, capitalised, cores } from "../words";

const TONES: Record<string, Tone> = { healthy: "good", degraded: "warn", forming: "quiet", unknown: "warn" };

type Judged = Pick<Schema["Summary"], "state" | "verdict">;

export function standing({ state, verdict }: Judged): [Tone, string] {
  if (state !== "running" || !verdict) return ["quiet", state];
  return [TONES[verdict] ?? "bad", verdict === "stopped" ? "down" : verdict];
}

export function Standing({ service }: { service: Judged }) {
  const [tone, text] = standing(service);
  return <Badge tone={tone}>{text}</Badge>;
}

export function Services() {
  const { isLocal, may } = useIdentity();
  const services = useRoute<Schema["Summary"][]>("services", 1000);
  const create = may("deploy") && !isLocal && (
    <a class="button primary" href="#/new">
      New service
    </a>
  );
  const row = (service: Schema["Summary"]) => [
    <a class="name" href={`#/services/${service.name}`}>
      {service.name}
    </a>,
    <Standing service={service} />,
    service.operation ? "A change is under way" : withCode(capitalised(service.summary ?? "")),
    ...(isLocal ? [] : [cores(service.reserved.millicores), bytes(service.reserved.memory_bytes)]),
  ];
  return (
    <>
      <Title text="Services">{create}</Title>
      <Loading of={services}>
        {(services) =>
          services.length > 0 ? (
            <div class="card">
              <Table
                head={["Service", "State", "Now", ...(isLocal ? [] : [">Cores", ">Memory"])]}
                rows={services.map(row)}
                empty=""
              />
            </div>
          ) : (
            <Card
              title="No services yet"
              note="Say what a service must survive, and SMRCloud plans and runs it."
            >
              {create ? (
                <p>Begin with “New service”. An example runs within a minute.</p>
              ) : (
                <Command words={["up", "service.toml"]} />
              )}
            </Card>
          )
        }
      </Loading>
    </>
  );
}
