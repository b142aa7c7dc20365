// The releases and operations of a service, and the changes that need no description.

import { useState } from "preact/hooks";

import { ask, operate, type Schema } from "../api";
import { Change, Progress } from "../change";
import { useIdentity, useRoute } from "../hooks";
import { Badge, Card, Choice, Loading, Table } from "../parts";
import { capitalised, distance, moment } from "../words";
import type { Props } from "./tab";

const PHASES = { running: "warn", succeeded: "good", failed: "bad" } as const;

export function Releases({ name, details }: Props) {
  const { isLocal, may } = useIdentity();
  const row = ({ number, time_ms, digest, runs, rollback_to, note }: Schema["Release"]) => [
    <>
      {number} {runs && <Badge tone="good">runs</Badge>}{" "}
      {rollback_to && <span class="quiet">back to {rollback_to}</span>}
    </>,
    note ?? details.releases.find((it) => it.number === rollback_to)?.note ?? "–",
    <>
      {moment(time_ms)}
      <small>{distance(time_ms)}</small>
    </>,
    <code>{digest.slice(0, 12)}</code>,
    // It stays while its dialog is open, though the release may run by then.
    <span class={digest === details.releases.find((it) => it.runs)?.digest ? "spent" : ""}>
      <Change
        look="small"
        role="deploy"
        label="Go back"
        title={`Return to release ${number}`}
        steps={[
          "Reverse the migrations that this release lacks.",
          "Try it on a copy of the state.",
          "Switch the replicas to it. The state stays, and calls may wait for a moment.",
        ]}
        words={["rollback", name, "--to", `${number}`]}
        act={() => operate(name, "rollback", { to: number })}
      />
    </span>,
  ];
  const release = may("deploy") && !isLocal && (
    <a class="button" href={`#/services/${name}/change`}>
      New release
    </a>
  );
  return (
    <>
      <Card title="Releases" action={release}>
        <Table
          head={["Release", "Note", "Time", "Contents", ""]}
          keys={details.releases.map((it) => it.number)}
          rows={details.releases.map(row)}
          empty="The first release shows when the service is ready."
        />
      </Card>
      {!isLocal && <Operations name={name} />}
    </>
  );
}

function Operations({ name }: { name: string }) {
  const operations = useRoute<Schema["Operation"][]>("operations", 2000);
  const [shown, setShown] = useState<number>();
  const row = ({ id, kind, phase, began_ms }: Schema["Operation"]) => [
    <button class="link" aria-pressed={id === shown} onClick={() => setShown(id)}>
      {capitalised(kind)}, {id}
    </button>,
    moment(began_ms),
    <Badge tone={PHASES[phase]}>{phase}</Badge>,
  ];
  return (
    <Card title="Operations">
      {shown && <Progress key={shown} id={shown} />}
      <Loading of={operations}>
        {(all) => (
          <Table
            head={["Operation", "Began", "Outcome"]}
            rows={all.filter((it) => it.service === name).map(row)}
            empty="None among the last 100."
          />
        )}
      </Loading>
    </Card>
  );
}

export function Manage({ name, details: { service, status } }: Props) {
  const isStopped = service.state === "stopped";
  const replacing = [
    "Start a new replica with new keys, and erase the old one.",
    "It fetches the state, and all get new shares of the same service key. The service answers meanwhile.",
  ];
  const row = ({ id, place, state, primary, slot, restarts }: Schema["Replica"]) => [
    id,
    place || "this machine",
    `${state}${primary ? ", primary" : ""}`,
    slot ?? "–",
    restarts,
    <Change
      look="small"
      role="deploy"
      label="Replace"
      title={`Replace replica ${id}`}
      steps={replacing}
      words={["replace", name, `${id}`]}
      act={() => operate(name, "replace", { replicas: [id] })}
    />,
  ];
  const rejuvenate = (
    <Change
      role="deploy"
      label="Rejuvenate"
      title="Replace all replicas in turn"
      steps={replacing}
      words={["rejuvenate", name]}
      act={() => operate(name, "rejuvenate")}
    />
  );
  return (
    <>
      <Card title="Replicas" action={rejuvenate}>
        <Table
          head={["Replica", "Place", "State", ">Slot", ">Restarts", ""]}
          rows={(status?.replicas ?? []).map(row)}
          empty="There are none yet."
        />
      </Card>
      <Card
        title="Stop or erase"
        note="A stopped service keeps its state and its key. If it has lost too many disks, stop it, and type “smrcloud rescue”."
      >
        <div class="row">
          <span class={isStopped ? "" : "spent"}>
            <Change
              role="deploy"
              label="Start"
              title={`Start ${name}`}
              steps={["Start the replicas from their disks."]}
              words={["up", name, "--detach"]}
              act={() => operate(name, "start")}
            />
          </span>
          <span class={isStopped ? "spent" : ""}>
            <Change
              role="own"
              label="Stop"
              title={`Stop ${name}`}
              steps={[
                "Finish the accepted commands.",
                "Stop all replicas. Clients get no answers until you start it.",
              ]}
              words={["down", name]}
              act={() => operate(name, "stop")}
            />
          </span>
          <Erase {...service} />{" "}
        </div>
      </Card>
    </>
  );
}

function Erase({ name, state }: Schema["Summary"]) {
  const [wantsBackup, setWantsBackup] = useState(true);
  const canKeep = !useIdentity().isLocal && state !== "creating";
  const keeps = wantsBackup && canKeep;
  const backup = `${state === "stopped" ? "Start the service, and take" : "Take"} a backup. If that fails, nothing is erased.`;
  return (
    <Change
      look="danger"
      role="own"
      label="Erase"
      title={`Erase ${name}`}
      erases={name}
      steps={[
        ...(keeps ? [backup] : []),
        "Stop all replicas.",
        "Delete their state and the service key for good. Only backups stay.",
      ]}
      words={["down", name, "--erase", ...(keeps ? ["--keep-backup"] : [])]}
      act={() =>
        keeps
          ? ask<Schema["Operation"]>(`services/${name}/backup-and-remove`, { method: "POST" })
          : ask<Schema["Operation"]>(`services/${name}`, { method: "DELETE" })
      }
    >
      {canKeep && <Choice label="Keep a last backup for seven days" isOn={keeps} onToggle={setWantsBackup} />}
    </Change>
  );
}
