// The form for a new service, also with the state of a backup, and for the change of one.

import { useEffect, useState } from "preact/hooks";

import { ask, Failure, save, type Schema, upload } from "../api";
import { Dialog } from "../change";
import { Description } from "../description";
import { useIdentity, useRoute, useSettled } from "../hooks";
import { Busy, Card, Choice, Command, Field, Form, Loading, Title } from "../parts";
import { bytes, capitalised, counted, exactBytes, HAZARDS, readBytes, readNumber } from "../words";
import { Clients, useClients } from "./clients";
import { Plan } from "./plan";
import { archive, Program } from "./program";
import type { Props } from "./tab";

/** Each has its key, its question, and an example. */
const WISHES = [
  ["availability", "Available", "99.9 %"],
  ["answers_within", "Answers within", "50 ms"],
  ["load", "Commands at the busiest time", "200/s"],
  ["command_takes", "One command computes for", "2 ms"],
  ["data", "Data", "50 MB"],
  ["back_within", "Back after a failure within", "10 s"],
] as const;

const FIRST = `name = "my-service"\n\n[application]\nbuiltin = "kv"\n\n[wish]\nsurvives = ["intruder"]\n`;

export function NewService() {
  const { may, owner_key, trial_key } = useIdentity();
  // Without the section, only owners could call the service from here.
  const access = may("own") ? "" : `\n[access]\nclients = ["${owner_key}", "${trial_key}"]\n`;
  return (
    <>
      <Title text="New service" note="Say what it must survive. The plan follows as you type." />
      <Editor last={{ description: FIRST + access }} version={null} />
    </>
  );
}

export function RestoreFile() {
  const [backup, setBackup] = useState<File>();
  return (
    <>
      <Title
        text="Restore a file"
        note="A new service begins with the state in a backup, also in one from elsewhere."
      />
      <div class="card">
        <div class="row">
          <label class="button">
            Choose the backup
            <input type="file" onChange={(event) => setBackup(event.currentTarget.files?.[0] ?? backup)} />
          </label>
          <p class="quiet" role="status">
            {backup ? `${backup.name}, ${bytes(backup.size)}` : "No file yet."}
          </p>
        </div>
        <p>
          Then choose its program, as for any new service. The command line can also take the program from the
          file:
        </p>
        <Command words={["restore", backup?.name ?? "FILE", "--name", "NAME"]} />
      </div>
      {backup && <Editor last={{ description: FIRST }} version={null} backup={backup} />}
    </>
  );
}

/** The submission is read only between operations, so that it belongs to its version. */
export function ChangeService({ name, details: { service } }: Props) {
  const [version, setVersion] = useState<number>();
  useEffect(() => {
    if (version === undefined && !service.operation) setVersion(service.version);
  }, [service]);
  const last = useRoute<Schema["Submission"]>(version === undefined ? null : `services/${name}/submission`);
  if (version === undefined) return <Busy>Waiting for the change that is under way</Busy>;
  return (
    <Loading of={last}>{(last) => <Editor last={last} version={version} onBegun={setVersion} />}</Loading>
  );
}

interface EditorProps {
  last: Schema["Submission"];
  /** `null` for a new service. */
  version: number | null;
  backup?: File;
  onBegun?: (operation: number) => void;
}

function Editor({ last, version, backup, onBegun }: EditorProps) {
  const [description, describe] = useState(() => new Description(last.description));
  const [files, setFiles] = useState<File[]>([]);
  const [size, setSize] = useState({
    cores: last.millicores ? String(last.millicores / 1000) : "",
    memory: last.memory_bytes ? exactBytes(last.memory_bytes) : "",
  });
  const submission = () => ({
    description: description.text,
    millicores: size.cores ? Math.round(1000 * readNumber(size.cores, "The number of cores")) : null,
    memory_bytes: size.memory ? readBytes(size.memory, "The memory") : null,
  });
  const { plan, failure, isCurrent } = usePlan(JSON.stringify([description.text, size]), submission);
  const [isOpen, setOpen] = useState(false);
  const [note, setNote] = useState("");
  const [share, setShare] = useState<number>();
  const [name, isNew, survives] = [
    description.word("name"),
    version === null,
    description.list("wish.survives"),
  ];
  const isBuiltIn = !!description.word("application.builtin");
  const obstacle =
    useObstacle(name, isNew) ??
    (!isBuiltIn && files.length === 0 && !last.upload ? "Choose your program first." : undefined);
  const clients = useClients(new Description(last.description), description, isNew);
  const submit = async () => {
    const uploaded =
      files.length > 0 ? (await upload(await archive(files, description), setShare)).sha256 : last.upload;
    const body = {
      ...submission(),
      upload: uploaded,
      backup: backup && (await upload(backup, setShare)).sha256,
      note: note.trim() || undefined,
      allow_less: !!plan?.weaker,
    };
    const operation = await ask<Schema["Operation"]>(`services/${name}`, { method: "PUT", body, version });
    onBegun?.(operation.id);
    return operation;
  };
  const flags = Object.entries({ ...size, note }).flatMap(([flag, value]) =>
    value ? [`--${flag}`, value] : [],
  );
  const words = [
    ...(backup ? ["restore", backup.name, "--to"] : ["up"]),
    `${name}.toml`,
    ...flags,
    ...(plan?.weaker ? ["--yes"] : []),
  ];
  return (
    <>
      <Form kind="editor" onSubmit={() => setOpen(true)}>
        <div class="card">
          <fieldset disabled={!description.isReadable} class="sections">
            {isNew && (
              <Field
                label="Name"
                required
                hint="Small letters, digits and dashes."
                value={name}
                onValue={(name) => describe(description.with({ name }))}
              />
            )}
            <Program
              description={description}
              files={files}
              hasProgram={!!last.upload}
              onChange={(description, files) => {
                describe(description);
                setFiles(files);
              }}
            />
            {!backup && (
              <Field
                label="Note of the release"
                hint="Optional. “Releases” shows it beside the time."
                maxLength={200}
                value={note}
                onValue={setNote}
              />
            )}
            <fieldset>
              <legend>What must it survive?</legend>
              <div class="choices">
                {Object.entries(HAZARDS).map(([hazard, words]) => (
                  <Choice
                    label={capitalised(words)}
                    isOn={survives.includes(hazard)}
                    onToggle={(isOn) =>
                      describe(
                        description.with({
                          "wish.survives": isOn
                            ? [...survives, hazard]
                            : survives.filter((it) => it !== hazard),
                        }),
                      )
                    }
                  />
                ))}
              </div>
            </fieldset>
            <fieldset>
              <legend>What must it deliver?</legend>
              <div class="grid">
                {WISHES.map(([key, label, example]) => (
                  <Field
                    label={label}
                    placeholder={`such as ${example}`}
                    value={description.word(`wish.${key}`)}
                    onValue={(value) => describe(description.with({ [`wish.${key}`]: value }))}
                  />
                ))}
                <Field
                  label="Cores of each replica"
                  placeholder="as planned"
                  value={size.cores}
                  onValue={(cores) => setSize({ ...size, cores })}
                />
                <Field
                  label="Memory of each replica"
                  placeholder="as planned"
                  value={size.memory}
                  onValue={(memory) => setSize({ ...size, memory })}
                />
              </div>
            </fieldset>
            <Clients keys={clients.keys} description={description} onChange={describe} />
          </fieldset>
          <details>
            <summary>The description as text</summary>
            <textarea
              aria-label="The description as text"
              rows={14}
              spellcheck={false}
              value={description.text}
              onInput={(event) => describe(new Description(event.currentTarget.value))}
            />
            <button type="button" class="small" onClick={() => save(`${name}.toml`, description.text)}>
              Save {name}.toml
            </button>
          </details>
        </div>
        <Card title="The plan">
          <Plan plan={plan} failure={failure} />
          {clients.warning && <p class="notice warn">{clients.warning}</p>}
          {obstacle && <p class="notice warn">{obstacle}</p>}
          <button class="primary" disabled={!plan || !isCurrent || !!obstacle}>
            {isNew ? "Review and deploy" : "Review and apply"}
          </button>
          <Command words={words} />
        </Card>
      </Form>
      {isOpen && plan && (
        <Dialog
          label={isNew ? "Deploy" : "Apply"}
          title={`${isNew ? "Deploy" : "Change"} ${name}`}
          steps={[
            ...(backup ? [`Upload ${backup.name}, with whose state the service begins.`] : []),
            ...steps(plan, isNew, files.length > 0),
            ...(clients.warning ? [clients.warning] : []),
          ]}
          words={words}
          act={submit}
          onClose={(hasSucceeded) => {
            setOpen(false);
            setShare(undefined);
            if (hasSucceeded) location.hash = `#/services/${name}`;
          }}
        >
          {share !== undefined && <progress aria-label="Upload" value={share} />}
        </Dialog>
      )}
    </>
  );
}

/** The plan of the last `key` that has settled. The previous one stays until it has arrived. */
function usePlan(key: string, submission: () => Schema["Submission"]) {
  const [state, setState] = useState<{ key?: string; plan?: Schema["Plan"]; failure?: Failure }>({});
  const settled = useSettled(key);
  useEffect(() => {
    let isWanted = true;
    const planned = async () => ({
      plan: await ask<Schema["Plan"]>("plans", { method: "POST", body: submission() }),
    });
    void planned()
      .catch((error: unknown) => ({ failure: Failure.of(error) }))
      .then((result) => isWanted && setState({ key: settled, ...result }));
    return () => void (isWanted = false);
  }, [settled]);
  return { ...state, isCurrent: state.key === key };
}

function useObstacle(name: string, isNew: boolean): string | undefined {
  const services = useRoute<Schema["Summary"][]>(isNew ? "services" : null).value;
  return services?.some((service) => service.name === name)
    ? `There is a service ${name} already. Choose another name.`
    : undefined;
}

function steps(plan: Schema["Plan"], isNew: boolean, hasFiles: boolean): string[] {
  const release =
    "Try the program on a copy of the state, and switch the replicas to it. Calls may wait for a moment.";
  return [
    ...(hasFiles
      ? [
          "Upload the program.",
          "Fuzz it. A finding ends the change here, and comes with a script that repeats it.",
        ]
      : []),
    ...(isNew
      ? [
          `Start ${counted(plan.places.length, "replica")}, each within its limits.`,
          "The replicas generate the service key together.",
        ]
      : [
          ...(hasFiles ? [release] : []),
          ...plan.stages.map((stage) => `The change ${stage}.`),
          "Apply the wishes, the limits and the list of clients.",
        ]),
    ...(plan.weaker ? [`It survives less afterwards: ${plan.weaker}.`] : []),
  ];
}
