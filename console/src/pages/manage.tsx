// The releases, backups and operations of a service, and the changes that need no description.

import { useState } from "preact/hooks";

import { ask, save, type Schema, send } from "../api";
import { Change, Progress } from "../change";
import { useAction, useIdentity, useRoute } from "../hooks";
import { Badge, Busy, Card, Field, Loading, Table, Trouble } from "../parts";
import { bytes, capitalised, moment } from "../words";
import type { Props } from "./tab";

const PHASES = { running: "warn", succeeded: "good", failed: "bad" } as const;

const operate = (name: string, verb: string, body?: unknown) =>
  ask<Schema["Operation"]>(`services/${name}/${verb}`, { method: "POST", body });

export function Releases({ name, details }: Props) {
  const { isLocal, may } = useIdentity();
  const row = ({ number, time_ms, digest, runs, rollback_to }: Schema["Release"]) => [
    <>
      {number} {runs && <Badge tone="good">runs</Badge>}{" "}
      {rollback_to && <span class="quiet">back to {rollback_to}</span>}
    </>,
    moment(time_ms),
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
          "Restart the replicas with it. The state stays, and calls wait for a few seconds.",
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
          head={["Release", "Time", "Contents", ""]}
          keys={details.releases.map((it) => it.number)}
          rows={details.releases.map(row)}
          empty="The first release shows when the service is ready."
        />
      </Card>
      {may("own") && <Backups name={name} />}
      {!isLocal && <Operations name={name} />}
    </>
  );
}

/** Without a name, it lists those of all services, also of erased ones. */
export function Backups({ name }: { name?: string }) {
  const { isLocal } = useIdentity();
  const backups = useRoute<Schema["Backup"][]>(isLocal ? null : "backups", 2000);
  const [copy, setCopy] = useState("");
  const download = useAction<undefined>();
  const fetchFile = async ({ id, service }: Schema["Backup"]) =>
    void save(`${service}-${id}.backup`, await (await send(`backups/${id}`, { timeoutMs: null })).blob());
  const row = (backup: Schema["Backup"]) => {
    const [id, target] = [`${backup.id}`, copy.trim() || `${backup.service}-copy`];
    return [
      `${backup.service}, ${id}`,
      moment(backup.time_ms),
      bytes(backup.bytes),
      <>
        <button
          class="small"
          aria-label={`Save the backup ${id}`}
          onClick={() => download.run(() => fetchFile(backup))}
        >
          Save
        </button>
        <Change
          look="small"
          role="own"
          label="Restore"
          title={`Restore the backup ${id}`}
          steps={[
            "Plan a new service like the old one, which stays as it is.",
            "Start it with the state and the program of the backup, under a new service key.",
          ]}
          words={["restore", id, "--name", target]}
          act={() => operate(encodeURIComponent(target), "restore", { backup: backup.id })}
        >
          <Field label="Name of the new service" placeholder={target} value={copy} onValue={setCopy} />
        </Change>
        <Change
          look="small"
          role="own"
          label="Delete"
          title={`Delete the backup ${id}`}
          erases={backup.service}
          steps={["Delete the file on all servers."]}
          words={["backups", "--remove", id]}
          act={() => ask(`backups/${id}`, { method: "DELETE" })}
        />
      </>,
    ];
  };
  const own = backups.value?.filter((backup) => !name || backup.service === name).reverse() ?? [];
  if (!name && own.length === 0) return null;
  const take = name && (
    <Change
      role="own"
      label="Back up"
      title={`Back up ${name}`}
      steps={[
        "The service takes a checkpoint, and answers meanwhile.",
        "Verify the state, and store it with the program and without keys.",
      ]}
      words={["backup", name, `${name}.backup`]}
      act={() => operate(name, "backup")}
    />
  );
  return (
    <Card title="Backups" action={take}>
      <Trouble failure={backups.failure ?? download.failure} />
      {download.isBusy && <Busy>Fetching the backup</Busy>}
      <Table
        head={["Backup", "Time", ">Size", ""]}
        keys={own.map((it) => it.id)}
        rows={own.map(row)}
        empty={
          isLocal
            ? "Backups are files of yours. “Back up” shows the command."
            : "None yet. The offer keeps the last five that you take."
        }
      />
    </Card>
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
          <Change
            look="danger"
            role="own"
            label="Erase"
            title={`Erase ${name}`}
            erases={name}
            steps={[
              "Stop all replicas.",
              "Delete their state and the service key for good. Only backups stay.",
            ]}
            words={["down", name, "--erase"]}
            act={() => ask<Schema["Operation"]>(`services/${name}`, { method: "DELETE" })}
          />
        </div>
      </Card>
    </>
  );
}
