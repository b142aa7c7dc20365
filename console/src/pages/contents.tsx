// The data and the logs of a service.

import { useEffect, useRef, useState } from "preact/hooks";

import type { Schema } from "../api";
import { useIdentity, useRoute } from "../hooks";
import { Card, Choice, Command, Empty, Field, Form, Loading, Select, Table } from "../parts";
import { bytes, moment, number } from "../words";
import type { Props } from "./tab";

const LOG_LINES = 300;

export function Data({ name }: Props) {
  const { isLocal } = useIdentity();
  const [query, setQuery] = useState<{ container: string; prefix: string }>();
  const overview = useRoute<Schema["Data"]>(`services/${name}/data`);
  const container = ({ name, entries, bytes: size }: Schema["Container"]) => [
    <button class="link name" onClick={() => setQuery({ container: name, prefix: "" })}>
      {name}
    </button>,
    number(entries),
    bytes(size),
  ];
  const timer = ({ key, value, due_ms }: Schema["Entry"]) => [
    <code>{key}</code>,
    moment(due_ms ?? 0),
    <code>{value}</code>,
  ];
  const note = "From a checkpoint that a quorum of replicas has signed. Each look transfers the whole state.";
  return (
    <>
      <Card title="Containers" note={note} action={<button onClick={overview.reload}>Look again</button>}>
        <Loading of={overview}>
          {({ containers }) => (
            <Table
              head={["Container", ">Entries", ">Size"]}
              rows={containers.map(container)}
              empty="The application has stored nothing in containers. Send a command under “Call”."
            />
          )}
        </Loading>
        {isLocal && <Command words={["inspect", name]} />}
      </Card>
      {query && (
        <Entries
          key={query.container}
          name={name}
          query={query}
          onPrefix={(prefix) => setQuery({ ...query, prefix })}
        />
      )}
      {overview.value && overview.value.total > 0 && (
        <Card
          title="Timers"
          note={`The next ${overview.value.entries.length} of ${number(overview.value.total)}.`}
        >
          <Table head={["Timer", "Due", "Command"]} rows={overview.value.entries.map(timer)} empty="" />
        </Card>
      )}
    </>
  );
}

function Entries({
  name,
  query,
  onPrefix,
}: {
  name: string;
  query: { container: string; prefix: string };
  onPrefix: (prefix: string) => void;
}) {
  const [prefix, setPrefix] = useState("");
  const data = useRoute<Schema["Data"]>(`services/${name}/data?${new URLSearchParams(query).toString()}`);
  const row = ({ key, value }: Schema["Entry"]) => [<code>{key}</code>, <code>{value}</code>];
  return (
    <Card title={query.container}>
      <Form kind="row" onSubmit={() => (prefix === query.prefix ? data.reload() : onPrefix(prefix))}>
        <Field label="Keys that begin with" value={prefix} onValue={setPrefix} />
        <button>Find</button>
      </Form>
      <Loading of={data}>
        {({ entries, total, slot }) => (
          <>
            <Table
              head={["Key", "Value"]}
              rows={entries.map(row)}
              empty="There is no such entry. Try a shorter beginning."
            />
            <p class="quiet">
              {entries.length} of {number(total)} entries, after slot {slot}.
            </p>
          </>
        )}
      </Loading>
    </Card>
  );
}

export function Logs({ name, details }: Props) {
  const [replica, setReplica] = useState("");
  const [filter, setFilter] = useState("");
  const [follows, setFollows] = useState(true);
  const logs = useRoute<Schema["Logs"]>(
    `services/${name}/logs?lines=${LOG_LINES}${replica && `&replica=${replica}`}`,
    follows ? 2000 : undefined,
  );
  const view = useRef<HTMLDivElement>(null);
  useEffect(() => {
    if (follows) view.current?.scrollTo(0, view.current.scrollHeight);
  }, [logs.value?.lines.at(-1)?.line, follows]);
  const replicas = (details.status?.replicas ?? []).map(({ id }): [string, string] => [
    `${id}`,
    `Replica ${id}`,
  ]);
  const lines = (logs.value?.lines ?? []).filter(({ line }) =>
    line.toLowerCase().includes(filter.toLowerCase()),
  );
  return (
    <Card title="Logs" note={`The last ${LOG_LINES} lines of the replicas and the application.`}>
      <div class="row">
        <Select label="Replica" value={replica} options={[["", "All"], ...replicas]} onValue={setReplica} />
        <Field label="Lines with" value={filter} onValue={setFilter} />
        <Choice label="Follow" isOn={follows} onToggle={setFollows} />
      </div>
      <Loading of={logs}>
        {({ out_of_reach }) => (
          <>
            {out_of_reach.length > 0 && (
              <p class="notice warn">These replicas are out of reach: {out_of_reach.join(", ")}.</p>
            )}
            {lines.length === 0 && (
              <Empty>No line matches. Shorten the filter, or choose all replicas.</Empty>
            )}
            <div
              class="log"
              ref={view}
              tabindex={0}
              role="region"
              aria-label="Log lines"
              hidden={lines.length === 0}
            >
              {lines.map(({ replica, line }) => (
                <p>
                  <span class="quiet">{replica}</span> <span>{line}</span>
                </p>
              ))}
            </div>
          </>
        )}
      </Loading>
      <Command words={["logs", name, ...(replica ? [replica] : []), "-f"]} />
    </Card>
  );
}
