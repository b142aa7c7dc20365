// The backups of one service, or of all, also of erased ones.

import { useState } from "preact/hooks";

import { ask, operate, save, type Schema, send } from "../api";
import { Change } from "../change";
import { useAction, useIdentity, useRoute } from "../hooks";
import { Busy, Card, Command, Field, Loading, Table, Title, Trouble } from "../parts";
import { bytes, distance, moment } from "../words";
import { Archives } from "./archives";
import type { Props } from "./tab";

const KEPT = "The offer keeps the last five of each service, also after it is erased.";

const RESTORING = [
  "Plan a new service like the old one. An existing service stays as it is.",
  "Start it with the state and the program of the backup, under a new service key.",
];

const FromFile = () => (
  <a class="button" href="#/restore">
    Restore a file
  </a>
);

export const AllBackups = () => (
  <>
    <Title text="Backups" note={KEPT}>
      <FromFile />
    </Title>
    <div class="card">
      <List />
    </div>
    <Archives />
  </>
);

export function Backups({ name }: Props) {
  const words = ["backup", name, `${name}.backup`];
  if (useIdentity().isLocal) {
    return (
      <Card
        title="Backups"
        note="A backup is a file of yours, with the state and the program. [backups] in the description takes them on a schedule."
      >
        <p>Take one while the service answers:</p>
        <Command words={words} />
        <p>Restore it as a new service, beside this one:</p>
        <Command words={["restore", `${name}.backup`, "--name", `${name}-copy`]} />
      </Card>
    );
  }
  const actions = (
    <span class="row">
      <FromFile />
      <Change
        look="primary"
        role="own"
        label="Back up"
        title={`Back up ${name}`}
        steps={[
          "The service takes a checkpoint, and answers meanwhile.",
          "Verify the state, and store it with the program and without keys.",
        ]}
        words={words}
        act={() => operate(name, "backup")}
      />
    </span>
  );
  return (
    <>
      <Card title="Backups" note={KEPT} action={actions}>
        <List name={name} />
      </Card>
      <Archives name={name} />
    </>
  );
}

function List({ name }: { name?: string }) {
  const backups = useRoute<Schema["Backup"][]>("backups", 2000);
  const download = useAction<undefined>();
  const fetchFile = async ({ id, service }: Schema["Backup"]) =>
    void save(`${service}-${id}.backup`, await (await send(`backups/${id}`, { timeoutMs: null })).blob());
  const row = (backup: Schema["Backup"]) => [
    <>
      <span class="name">{backup.service}</span> <span class="quiet">no. {backup.id}</span>
    </>,
    <>
      {moment(backup.time_ms)}
      {backup.expires_ms && <small>Expires {distance(backup.expires_ms)}</small>}
    </>,
    bytes(backup.bytes),
    <>
      <button
        class="small"
        aria-label={`Download the backup ${backup.id}`}
        onClick={() => download.run(() => fetchFile(backup))}
      >
        Download
      </button>
      <Restore {...backup} />
      <Change
        look="small"
        role="own"
        label="Delete"
        title={`Delete the backup ${backup.id}`}
        erases={backup.service}
        steps={["Delete the file on all servers."]}
        words={["backups", "--remove", `${backup.id}`]}
        act={() => ask(`backups/${backup.id}`, { method: "DELETE" })}
        onClose={backups.reload}
      />
    </>,
  ];
  const shown = backups.value?.filter((backup) => !name || backup.service === name).reverse() ?? [];
  return (
    <>
      <Trouble failure={download.failure} />
      {download.isBusy && <Busy>Fetching the backup</Busy>}
      <Loading of={backups}>
        {() => (
          <Table
            head={["Backup", "Taken", ">Size", ""]}
            keys={shown.map((it) => it.id)}
            rows={shown.map(row)}
            empty={name ? "None yet." : "None yet. Take one on the page of a service."}
          />
        )}
      </Loading>
    </>
  );
}

function Restore({ id, service }: Schema["Backup"]) {
  const [name, setName] = useState(`${service}-copy`);
  return (
    <Change
      look="small"
      role="own"
      label="Restore"
      title={`Restore the backup ${id}`}
      steps={RESTORING}
      words={["restore", `${id}`, "--name", name]}
      act={() => operate(name, "restore", { backup: id })}
      onClose={(hasSucceeded) => hasSucceeded && location.assign(`#/services/${name}`)}
    >
      <Field label="Name of the new service" required value={name} onValue={(name) => setName(name.trim())} />
    </Change>
  );
}
