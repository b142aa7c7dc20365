// A trial call, from the form of a declared command or from a line. This browser verifies its proof.

import { useMemo, useState } from "preact/hooks";
import { Refusal, verify } from "smrcloud/proof";

import { ask, Failure, operate, type Schema } from "../api";
import { type Catalog, type Draft, plain, Shape, wordsOf } from "../arguments";
import { Change } from "../change";
import { useAction, useIdentity, useRoute } from "../hooks";
import { Fields } from "../inputs";
import { type Json, parse, stringify } from "../json";
import { Busy, Card, Code, Field, Form, Select, Trouble } from "../parts";
import { command, readWords, shell, span } from "../words";

export interface Descriptor {
  service: string;
  service_key: string;
  endpoints: string[];
}

/** Whether a shell, an SDK and the service all read the same word in it. */
const isPlain = (word: string) => /^[^\s"'-][^\s"']*$/.test(word);

interface Props {
  name: string;
  descriptor: Descriptor;
  /** Gets each sent call that consists of plain words. */
  onSample: (words: string[]) => void;
}

export function Trial(props: Props) {
  const { value, failure, reload } = useRoute<Schema["Declared"]>(`services/${props.name}/commands`);
  const catalog = useMemo(
    () => (value?.catalog ? (parse(value.catalog) as unknown as Catalog) : undefined),
    [value],
  );
  const [chosen, choose] = useState<string>();
  const usages = Object.entries(catalog?.commands ?? {}).map(([verb, { usage }]): [string, string] => [
    verb,
    usage,
  ]);
  const verb = chosen ?? usages[0]?.[0] ?? "";
  const isShutOut = failure?.message.includes("client of trial calls");
  return (
    <Card title="Trial call" note="A real command, with its effects.">
      {isShutOut ? <ShutOut name={props.name} onAdmitted={reload} /> : <Trouble failure={failure} />}
      {!value && !failure && <Busy>Loading</Busy>}
      {usages.length > 0 && (
        <Select
          label="Form"
          value={verb}
          options={[...usages, ["", "Any command, as a line"]]}
          onValue={choose}
        />
      )}
      {(value ?? failure) && !isShutOut && <Sender key={verb} {...props} verb={verb} catalog={catalog} />}
    </Card>
  );
}

function ShutOut({ name, onAdmitted }: { name: string; onAdmitted: () => void }) {
  const { owner_key } = useIdentity();
  return (
    <>
      <p class="notice warn">
        This console is not among the clients of the service.{" "}
        {owner_key
          ? "The list is under “Change”."
          : "Start smrcloud console with --key and the file of a listed key."}
      </p>
      {owner_key && (
        <div>
          <Change
            role="own"
            label="Let owners in"
            title={`Let the owners of ${name} call it`}
            steps={[
              "Add the key of the owners to its clients. Each token with the role “own” can then call it, here and from the command line.",
              "This lasts until a description states another list.",
            ]}
            act={() => operate(name, "admit", { key: owner_key })}
            onClose={onAdmitted}
          />
        </div>
      )}
    </>
  );
}

function Sender({ name, descriptor, onSample, verb, catalog }: Props & { verb: string; catalog?: Catalog }) {
  const { isLocal } = useIdentity();
  const [draft, setDraft] = useState<Draft>({});
  const call = useAction<Schema["TrialAnswer"]>();
  const [declared, line] = [catalog?.commands[verb], draft.text ?? "help"];
  const shape = declared && new Shape(declared.arguments, catalog?.schemas ?? {});
  const request = attempt((): Schema["TrialCall"] & { words?: string[] } => {
    if (!shape) return { command: line, words: line.split(" ").every(isPlain) ? readWords(line) : [line] };
    const values = shape.read(draft, "") as Record<string, Json>;
    return { command: verb, arguments: stringify(values), words: wordsOf(declared.usage, shape, values) };
  });
  const send = async () => {
    if (request instanceof Failure) throw request;
    const { words, ...body } = request;
    if (words?.every(isPlain)) onSample(words);
    return ask<Schema["TrialAnswer"]>(`services/${name}/call`, { method: "POST", body });
  };
  const typed = ({ words, arguments: object }: Exclude<typeof request, Failure>) =>
    words && !words.some((word) => word.startsWith("-"))
      ? command(["call", name, ...words], isLocal)
      : `${shell(["printf", "%s\\n", ...(object ? [verb, object] : [line])])} | ${command(["call", name, "--stdin"], isLocal)}`;
  return (
    <>
      <Form onSubmit={() => call.run(send)}>
        {declared?.description && <p class="lines">{declared.description}</p>}
        {shape ? (
          <Fields shape={shape} draft={draft} onDraft={setDraft} />
        ) : (
          <Field
            label="Command"
            hint="“help” lists the commands."
            required
            value={line}
            onValue={(text) => setDraft({ text })}
          />
        )}
        <p>
          <button class="primary" disabled={call.isBusy}>
            Send
          </button>
        </p>
      </Form>
      {call.isBusy && <Busy>Waiting for the answer</Busy>}
      <Trouble failure={call.failure} />
      {call.result && <Answer answer={call.result} descriptor={descriptor} show={shape ? laidOut : String} />}
      {!(request instanceof Failure) && <Code what="the command" text={typed(request)} />}
    </>
  );
}

function attempt<T>(work: () => T): T | Failure {
  try {
    return work();
  } catch (error) {
    return Failure.of(error);
  }
}

/** The reply to a form is JSON, unless it is a refusal. */
function laidOut(reply: string): string {
  const value = attempt(() => parse(reply));
  return value instanceof Failure ? reply : plain(value, "");
}

type Reply = Pick<Schema["TrialAnswer"], "reply" | "refused" | "refusal_code">;

function replyIn(proof: string, { service, service_key }: Descriptor): Reply {
  try {
    return { reply: new TextDecoder().decode(verify(proof, service, service_key)), refused: false };
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    return { reply: `error: ${error.message}`, refused: true, refusal_code: error.code };
  }
}

/** With a proof, the shown reply is the one in the proof, whatever else the server has sent. */
function Answer({
  answer: { proof, slot, took_us, ...sent },
  descriptor,
  show,
}: {
  answer: Schema["TrialAnswer"];
  descriptor: Descriptor;
  show: (reply: string) => string;
}) {
  const [checked] = useState(() => attempt(() => (proof ? replyIn(proof, descriptor) : sent)));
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
      <pre class={checked.refused ? "answer notice bad" : "answer"}>
        {show(checked.reply) || "(an empty answer)"}
        {checked.refusal_code && ` (${checked.refusal_code})`}
      </pre>
      {proof ? (
        <>
          <p class="notice good">
            <strong>Verified in this browser.</strong> The service key below has signed this answer. That
            takes more replicas than the faults that the service survives. {facts}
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
