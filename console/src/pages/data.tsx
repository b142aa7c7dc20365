// The data of a service.

import { useState } from "preact/hooks";

import type { Schema } from "../api";
import { useRoute } from "../hooks";
import { Card, Command, Field, Form, Loading, Table } from "../parts";
import { bytes, number } from "../words";
import type { Props } from "./tab";

export function Data({ name }: Props) {
  const [query, setQuery] = useState<{ container: string; prefix: string }>();
  const overview = useRoute<Schema["Data"]>(`services/${name}/data`);
  const container = ({ name, entries, bytes: size }: Schema["Container"]) => [
    <button class="link name" onClick={() => setQuery({ container: name, prefix: "" })}>
      {name}
    </button>,
    number(entries),
    bytes(size),
  ];
  const note = "From a checkpoint that a quorum of replicas has signed. Each look transfers the whole state.";
  return (
    <>
      <Card title="Collections" note={note} action={<button onClick={overview.reload}>Look again</button>}>
        <Loading of={overview}>
          {({ containers }) => (
            <Table
              head={["Collection", ">Entries", ">Size"]}
              rows={containers.map(container)}
              empty="The application has stored nothing in collections. Send a command under “Call”."
            />
          )}
        </Loading>
        <Command words={["inspect", name]} />
      </Card>
      {query && (
        <Entries
          key={query.container}
          name={name}
          query={query}
          onPrefix={(prefix) => setQuery({ ...query, prefix })}
        />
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
