// The timers of a service, and the orders that retry, park and cancel them.

import { useEffect, useState } from "preact/hooks";

import { ask, type Schema } from "../api";
import { Change } from "../change";
import { useAction } from "../hooks";
import { Badge, Card, Command, Field, Form, Loading, Table, type Tone } from "../parts";
import { capitalised, counted, distance, moment, number } from "../words";
import type { Props } from "./tab";

const LISTED = 100;

const TONES: Record<string, Tone> = { parked: "bad", waiting: "warn" };

/** Each has its step, and the word for its result. */
const ACTIONS = {
  retry: ["Schedule each again. If its time has passed, it runs at once.", "scheduled again"],
  park: ["Keep each from starting until it is retried.", "parked"],
  cancel: ["Remove each for good. Its command never runs.", "cancelled"],
} as const;

type Selection = Pick<Schema["TimerRequest"], "name" | "prefix" | "verbs" | "parked" | "waiting">;

const request = (service: string, body: Schema["TimerRequest"]) =>
  ask<Schema["TimerReport"]>(`services/${service}/timers`, { method: "POST", body, timeoutMs: null });

const flagsOf = ({ name, prefix, verbs = [], parked, waiting }: Selection) => [
  ...(name ? [`--name=${name}`] : []),
  ...(prefix ? [`--prefix=${prefix}`] : []),
  ...verbs.map((verb) => `--verb=${verb}`),
  ...(parked ? ["--parked"] : waiting ? ["--waiting"] : []),
];

export function Timers({ name: service }: Props) {
  const [typed, setTyped] = useState("");
  const [prefix, setPrefix] = useState("");
  const listing = useAction<Schema["TimerReport"]>();
  const reload = () => listing.run(() => request(service, { prefix, limit: LISTED }));
  useEffect(reload, [prefix]);
  const orders = (state: string, what: string, selection: Selection) =>
    ([state === "scheduled" ? "park" : "retry", "cancel"] as const).map((action) => (
      <Order service={service} action={action} what={what} selection={selection} onClose={reload} />
    ));
  const group = ({ state, verb, reason, count }: Schema["TimerGroup"]) => {
    // No condition selects only the scheduled ones, or only those with one reason.
    const what = `all ${state === "scheduled" ? "" : `${state} `}timers of ${verb}${prefix && ` named ${prefix}…`}`;
    const selection = { prefix, verbs: [verb], parked: state === "parked", waiting: state === "waiting" };
    return [
      <code>{verb}</code>,
      <State state={state} reason={reason} />,
      number(count),
      orders(state, what, selection),
    ];
  };
  const timer = ({ name, state, reason, due_ms, command }: Schema["ListedTimer"]) => [
    name ? <code>{name}</code> : "–",
    <code>{command}</code>,
    <State state={state} reason={reason} />,
    <>
      {distance(due_ms)}
      <small>{moment(due_ms)}</small>
    </>,
    name && orders(state, `the timer ${name}`, { name }),
  ];
  return (
    <Card
      title="Timers"
      note="Commands that run later. A parked one has failed, or was held back, and runs only after a retry."
    >
      <Form kind="row" onSubmit={() => (typed === prefix ? reload() : setPrefix(typed))}>
        <Field label="Names that begin with" value={typed} onValue={setTyped} />
        <button disabled={listing.isBusy}>Look again</button>
      </Form>
      <Loading of={{ value: listing.result, failure: listing.failure, reload }}>
        {({ groups, timers, total }) => (
          <>
            <Table
              head={["Verb", "State", ">Timers", ""]}
              rows={groups.map(group)}
              empty={prefix ? "No timer has such a name." : "The application has set no timers."}
            />
            {total > 0 && (
              <>
                <h3>
                  {timers.length < total ? `The first ${timers.length} of ${number(total)}` : "Each timer"}
                </h3>
                <Table head={["Timer", "Command", "State", "Due", ""]} rows={timers.map(timer)} empty="" />
              </>
            )}
          </>
        )}
      </Loading>
      <Command words={["timers", service, ...flagsOf({ prefix })]} />
    </Card>
  );
}

const State = ({ state, reason }: Pick<Schema["TimerGroup"], "state" | "reason">) => (
  <>
    <Badge tone={TONES[state] ?? "quiet"}>{state}</Badge>
    {reason && <small>{capitalised(reason)}</small>}
  </>
);

interface OrderProps {
  service: string;
  action: keyof typeof ACTIONS;
  what: string;
  selection: Selection;
  onClose: () => void;
}

function Order({ service, action, what, selection, onClose }: OrderProps) {
  // “Cancel” closes a dialog.
  const [label, [step, result]] = [action === "cancel" ? "Remove" : capitalised(action), ACTIONS[action]];
  const isOfAnyState = !selection.name && !selection.parked && !selection.waiting;
  const act = async () => {
    const { total, unlisted } = await request(service, { ...selection, action });
    const text = unlisted ? "The service has the order" : `${counted(total, "timer")} ${result}`;
    return { shows: <p class="notice good">{text}.</p> };
  };
  return (
    <Change
      look="small"
      role="own"
      label={label}
      title={`${label} ${what}`}
      steps={[step, ...(isOfAnyState ? ["This includes those that wait or are parked."] : [])]}
      words={["timers", service, action, ...flagsOf(selection)]}
      act={act}
      onClose={onClose}
    />
  );
}
