// The log of an application, with each line once, and those of its replicas.

import { useEffect, useRef, useState } from "preact/hooks";

import type { Schema } from "../api";
import { useRoute } from "../hooks";
import { Card, Choice, Command, Empty, Field, Loading, Select } from "../parts";
import { moment } from "../words";
import type { Props } from "./tab";

const LINES = 300;

export function Logs({ name, details }: Props) {
  const [source, setSource] = useState("application");
  const [filter, setFilter] = useState("");
  const [follows, setFollows] = useState(true);
  const [only = "", replica] = source.split("/");
  const logs = useRoute<Schema["Logs"]>(
    `services/${name}/logs?lines=${LINES}&only=${only}${replica ? `&replica=${replica}` : ""}`,
    follows ? 2000 : undefined,
  );
  const view = useRef<HTMLDivElement>(null);
  useEffect(() => {
    if (follows) view.current?.scrollTo(0, view.current.scrollHeight);
  }, [logs.value?.lines.at(-1)?.timestamp, follows]);
  const replicas = (details.status?.replicas ?? []).map(({ id }): [string, string] => [
    `replicas/${id}`,
    `Replica ${id}`,
  ]);
  const lines = (logs.value?.lines ?? []).filter(({ line }) =>
    line.toLowerCase().includes(filter.toLowerCase()),
  );
  const isOwn = only === "application";
  return (
    <Card
      title="Logs"
      note={
        isOwn
          ? "What the application has printed, and its tracebacks."
          : "What the replicas report of their own work."
      }
    >
      <div class="row">
        <Select
          label="Source"
          value={source}
          options={[["application", "The application"], ["replicas", "All replicas"], ...replicas]}
          onValue={setSource}
        />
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
              <Empty>
                {filter ? `None of the last ${LINES} lines has this text.` : "There are no recent lines."}
              </Empty>
            )}
            <div
              class="log"
              ref={view}
              tabindex={0}
              role="region"
              aria-label="Log lines"
              hidden={lines.length === 0}
            >
              {lines.map(({ timestamp, replica, line }) => (
                <p>
                  <span class="quiet">
                    {timestamp && moment(Date.parse(timestamp))}
                    {!isOwn && `, replica ${replica}`}
                  </span>{" "}
                  <span>{isOwn ? line : line.replace(/^\S+Z +/, "")}</span>
                </p>
              ))}
            </div>
          </>
        )}
      </Loading>
      <Command words={["logs", name, ...(replica ? [replica] : []), "--only", only, "-f"]} />
    </Card>
  );
}
