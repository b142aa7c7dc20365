// The page of a service, with its tabs.

import type { Schema } from "../api";
import { Progress } from "../change";
import { useIdentity, useRoute } from "../hooks";
import { Card, Empty, Links, Loading, Title } from "../parts";
import { Backups } from "./backups";
import { Call } from "./call";
import { Data } from "./data";
import { ChangeService } from "./editor";
import { Logs } from "./logs";
import { Manage, Releases } from "./manage";
import { Overview } from "./overview";
import { Standing } from "./services";
import { Timers } from "./timers";

/** Each has its path, its name, the least role, and its part of the page. */
const TABS = [
  ["", "Overview", "view", Overview],
  ["call", "Call", "view", Call],
  ["data", "Data", "own", Data],
  ["timers", "Timers", "own", Timers],
  ["logs", "Logs", "deploy", Logs],
  ["releases", "Releases", "view", Releases],
  ["backups", "Backups", "own", Backups],
  ["change", "Change", "deploy", ChangeService],
  ["manage", "Manage", "deploy", Manage],
] as const;

export function Service({ name, tab }: { name: string; tab: string }) {
  const { may, isLocal, token } = useIdentity();
  const details = useRoute<Schema["Details"]>(`services/${name}?now=true`, 1000);
  const isLedger = name === "ledger" && token.customer === "provider";
  const isUseful = (path: string) =>
    !(path === "change" && isLocal) &&
    !(isLedger && ["call", "data", "timers", "backups", "change"].includes(path));
  const tabs = TABS.filter(([path, , role]) => may(role) && isUseful(path));
  const Tab = tabs.find(([path]) => path === tab)?.[3] ?? Overview;
  const service = details.value?.service;
  if (details.failure?.reason === "not_found") {
    return (
      <Title
        text={name}
        note={
          <>
            There is no such service, or it was erased. <a href="#/services">Go to your services</a>.
          </>
        }
      />
    );
  }
  return (
    <>
      <Title
        text={name}
        note={
          isLedger
            ? "The state of the offer itself: customers, tokens, operations and usage."
            : details.value?.url && <code>{details.value.url}</code>
        }
      >
        {service && <Standing service={service} />}
      </Title>
      <Links
        label="Service"
        current={`services/${name}/${tab}`}
        links={tabs.map(([path, text]) => [`services/${name}/${path}`, text])}
      />
      {service?.operation && Tab === Overview && (
        <Card title="A change is under way">
          <Progress key={service.operation} id={service.operation} />
        </Card>
      )}
      <Loading of={details}>
        {(details) =>
          details.service.state === "creating" &&
          Tab !== Overview &&
          Tab !== Manage &&
          Tab !== ChangeService ? (
            <Empty>The service is not ready yet. The overview shows its progress.</Empty>
          ) : (
            <Tab name={name} details={details} />
          )
        }
      </Loading>
    </>
  );
}
