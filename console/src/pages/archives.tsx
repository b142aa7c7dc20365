// The times to which a service can return, if the provider archives it.

import { useState } from "preact/hooks";

import { operate, type Schema } from "../api";
import { Change } from "../change";
import { useRoute } from "../hooks";
import { Card, Field, Table } from "../parts";
import { distance, moment, span } from "../words";

const RESTORING = [
  "Plan a new service like the current one, with its clients and users. An existing service stays as it is.",
  "Replay the commands up to that time, and start the result under a new service key.",
  "Its timers run and its webhooks are delivered, so an effect may repeat.",
];

export function Archives({ name }: { name?: string }) {
  const archives = useRoute<Schema["Archive"][]>("archives", 2000);
  const shown = archives.value?.filter((archive) => !name || archive.service === name).reverse() ?? [];
  if (shown.length === 0) return null;
  return (
    <Card title="Earlier times" note="The provider archives each command. Return to just before a wrong one.">
      <Table
        head={["Archive", "Covers", "State", ""]}
        keys={shown.map((it) => it.id)}
        rows={shown.map(row)}
        empty="None yet."
      />
    </Card>
  );
}

function row(archive: Schema["Archive"]) {
  const last = archive.spans.at(-1);
  return [
    <>
      <span class="name">{archive.service}</span> <span class="quiet">no. {archive.id}</span>
    </>,
    archive.spans.map((it) => `${moment(it.from_ms)} to ${moment(it.to_ms)}`).join("; ") || "Nothing yet",
    state(archive),
    last && <Restore archive={archive} lastMs={last.to_ms} />,
  ];
}

function state({ expires_ms, lag_ms }: Schema["Archive"]) {
  if (expires_ms) return `Is deleted ${distance(expires_ms)}`;
  return typeof lag_ms === "number" ? `At most ${span(lag_ms)} behind` : "Its service is stopped";
}

function Restore({ archive: { id, service }, lastMs }: { archive: Schema["Archive"]; lastMs: number }) {
  const [[name, setName], [time, setTime]] = [useState(`${service}-copy`), useState("")];
  const chosen = Number.isNaN(Date.parse(time)) ? undefined : new Date(time);
  const { timeZone } = Intl.DateTimeFormat().resolvedOptions();
  return (
    <Change
      look="small"
      role="own"
      label="Return"
      title={`Restore an earlier time of ${service}`}
      steps={RESTORING}
      words={["restore", `${id}`, "--until", chosen?.toISOString() ?? "TIME", "--name", name]}
      act={() => operate(name, "restore-archive", { archive: id, until: { time_ms: chosen?.getTime() } })}
      onClose={(hasSucceeded) => hasSucceeded && location.assign(`#/services/${name}`)}
    >
      <Field
        label="Time"
        hint={`In ${timeZone}. The archive reaches ${moment(lastMs)}.`}
        type="datetime-local"
        step={1}
        required
        value={time}
        onValue={setTime}
      />
      <Field label="Name of the new service" required value={name} onValue={(name) => setName(name.trim())} />
    </Change>
  );
}
