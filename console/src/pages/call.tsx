// A trial call whose proof this browser verifies, the descriptor, and the same call in each language.

import { useState } from "preact/hooks";
import { verify } from "smrcloud/proof";

import { ask, Failure, save, type Schema } from "../api";
import { useAction, useIdentity, useRoute } from "../hooks";
import { Busy, Card, Code, Command, Field, Form, Loading, Select, Trouble } from "../parts";
import { SNIPPETS } from "../snippets";
import { readWords, shell, span } from "../words";
import type { Props } from "./tab";

interface Descriptor {
  service: string;
  service_key: string;
  endpoints: string[];
}

/** Whether a shell, an SDK and the service all read the same words in it. */
const isPlain = (line: string) => !/["']|(^|\s)-|\s\s/.test(line);

export function Call({ name }: Props) {
  const { may, isLocal } = useIdentity();
  const descriptor = useRoute<Descriptor>(`services/${name}/descriptor`);
  const [line, setLine] = useState("help");
  const [language, setLanguage] = useState<keyof typeof SNIPPETS>("Python");
  const sample = isPlain(line) ? line : "help";
  const languages = Object.keys(SNIPPETS) as (typeof language)[];
  const gateway = shell([
    "smrcloud",
    "gateway",
    `${name}.json`,
    ...(isLocal ? [] : ["--key", "client.key"]),
    "--listen",
    "127.0.0.1:8080",
  ]);
  return (
    <Loading of={descriptor}>
      {(descriptor) => (
        <>
          {may("deploy") && <Trial name={name} descriptor={descriptor} line={line} onLine={setLine} />}
          <Card
            title="Descriptor"
            note="All that a client needs. The service key never changes, and verifies every answer."
            action={
              <button onClick={() => save(`${name}.json`, JSON.stringify(descriptor, null, 2))}>
                Save {name}.json
              </button>
            }
          >
            <Code what="the service key" text={descriptor.service_key} />
            <p class="quiet">Replicas at {descriptor.endpoints.join(", ")}</p>
            <Command words={["descriptor", name]} />
          </Card>
          <Card
            title="From your program"
            note="It needs the descriptor, and a client key that the service lets in."
          >
            <div class="row">
              <Select
                label="Language"
                value={language}
                options={languages.map((it) => [it, it])}
                onValue={setLanguage}
              />
            </div>
            {language !== "Rust" && (
              <>
                <p>Start a gateway beside your program. It verifies each answer.</p>
                <Code what="the command of the gateway" text={gateway} />
              </>
            )}
            <Code
              what="the snippet"
              text={SNIPPETS[language]({ name, line: sample, words: readWords(sample) })}
            />
          </Card>
        </>
      )}
    </Loading>
  );
}

function Trial({
  name,
  descriptor,
  line,
  onLine,
}: {
  name: string;
  descriptor: Descriptor;
  line: string;
  onLine: (line: string) => void;
}) {
  const { isLocal } = useIdentity();
  const call = useAction<Schema["TrialAnswer"]>();
  const send = () =>
    call.run(() => ask(`services/${name}/call`, { method: "POST", body: { command: line } }));
  return (
    <Card title="Trial call" note="A real command, with its effects. “help” lists the commands.">
      <Form kind="row" onSubmit={send}>
        <Field label="Command" required value={line} onValue={onLine} />
        <button class="primary" disabled={call.isBusy}>
          Send
        </button>
      </Form>
      {call.isBusy && <Busy>Waiting for the answer</Busy>}
      <Trouble failure={call.failure} />
      {call.failure?.message.includes("client of trial calls") && (
        <p>
          {isLocal
            ? "Start smrcloud console with --key and the file of a listed key."
            : "Allow trial calls under “Change”."}
        </p>
      )}
      {call.result && <Answer answer={call.result} descriptor={descriptor} />}
      <Command words={["call", name, ...(isPlain(line) ? readWords(line) : [line])]} />
      {!isLocal && (
        <p class="quiet">That command calls with the key of your login, which the service has to list.</p>
      )}
    </Card>
  );
}

/** With a proof, the shown reply is the one in the proof, whatever else the server has sent. */
function Answer({
  answer: { reply, proof, slot, took_us },
  descriptor,
}: {
  answer: Schema["TrialAnswer"];
  descriptor: Descriptor;
}) {
  const [checked] = useState(() => {
    try {
      return proof
        ? new TextDecoder().decode(verify(proof, descriptor.service, descriptor.service_key))
        : undefined;
    } catch (error) {
      return Failure.of(error);
    }
  });
  if (checked instanceof Failure) {
    return (
      <p class="notice bad" role="alert">
        The proof is wrong: {checked.message}. Trust no answer from this server.
      </p>
    );
  }
  const facts = `Slot ${slot}, after ${span(took_us / 1000)}.`;
  return (
    <div class="stack" role="status">
      <pre class="answer">{(checked ?? reply) || "(an empty answer)"}</pre>
      {proof ? (
        <>
          <p class="notice good">
            <strong>Verified in this browser.</strong> The service key below has signed this answer, which no
            single faulty replica can do. {facts}
          </p>
          <details>
            <summary>The proof</summary>
            <Code what="the proof" text={proof} />
          </details>
        </>
      ) : (
        <p class="notice warn">
          No proof: this service survives only crashes, so clients trust the replica that answers. One that
          survives an intruder signs each answer. {facts}
        </p>
      )}
    </div>
  );
}
