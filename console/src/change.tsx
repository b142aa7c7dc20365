// A change: its steps and its command before it runs, and its progress while it does.

import type { ComponentChildren } from "preact";
import { useEffect, useId, useRef, useState } from "preact/hooks";

import { save, type Schema } from "./api";
import { useAction, useIdentity, useRoute } from "./hooks";
import { Busy, Code, Command, Field, Form, Trouble } from "./parts";
import { capitalised, sentence, span } from "./words";

/** What a change leaves to show: an operation to follow, something to read, or nothing. */
type Result = Schema["Operation"] | { shows: ComponentChildren } | undefined;

interface ChangeProps {
  /** Of the button that opens it. */
  label: string;
  title: string;
  role: Schema["Role"];
  steps: string[];
  /** Of the command that does the same, if there is one. */
  words?: string[];
  act: () => Promise<Result>;
  /** The user has to type this name first. */
  erases?: string;
  look?: "primary" | "danger" | "small";
  /** Gets whether it has succeeded, when the dialog closes. */
  onClose?: (hasSucceeded: boolean) => void;
  /** Further fields. */
  children?: ComponentChildren;
}

export function Change(props: ChangeProps) {
  const [isOpen, setOpen] = useState(false);
  if (!useIdentity().may(props.role)) return null;
  return (
    <>
      <button
        type="button"
        class={props.look}
        aria-label={props.look === "small" ? `${props.label}: ${props.title}` : undefined}
        onClick={() => setOpen(true)}
      >
        {props.label}
      </button>
      {isOpen && (
        <Dialog
          {...props}
          onClose={(hasSucceeded) => {
            setOpen(false);
            props.onClose?.(hasSucceeded);
          }}
        />
      )}
    </>
  );
}

export function Dialog({
  label,
  title,
  steps,
  words,
  act,
  erases,
  onClose,
  children,
}: Omit<ChangeProps, "role">) {
  const [dialog, id, action, { isLocal }] = [
    useRef<HTMLDialogElement>(null),
    useId(),
    useAction<Result>(),
    useIdentity(),
  ];
  const [name, setName] = useState("");
  const [hasSucceeded, setSucceeded] = useState(false);
  useEffect(() => dialog.current?.showModal(), [dialog]);
  const { result } = action;
  const start = async () => {
    const result = await act();
    if (!result) dialog.current?.close("done");
    return result;
  };
  return (
    <dialog
      ref={dialog}
      aria-labelledby={id}
      onCancel={(event) => action.isBusy && event.preventDefault()}
      onClose={() => onClose?.(hasSucceeded || dialog.current?.returnValue === "done")}
    >
      <Form onSubmit={() => action.run(start)}>
        <h2 id={id}>{title}</h2>
        {result &&
          ("id" in result ? <Progress id={result.id} onSuccess={() => setSucceeded(true)} /> : result.shows)}
        {!result && (
          <>
            {children}
            <ol class="steps">
              {steps.map((step) => (
                <li>{step}</li>
              ))}
            </ol>
            {words && (
              <>
                {" "}
                <p class="quiet">
                  {isLocal
                    ? "This console changes nothing. Type this in a terminal:"
                    : "The same in a terminal:"}
                </p>
                <Command words={words} />
              </>
            )}
            {erases && !isLocal && (
              <Field label={`Type ${erases} to confirm`} value={name} onValue={setName} />
            )}
            <Trouble failure={action.failure} />
          </>
        )}
        <div class="buttons">
          <button type="button" disabled={action.isBusy} onClick={() => dialog.current?.close()}>
            {result || isLocal ? "Close" : "Cancel"}
          </button>
          {!result && !isLocal && (
            <button
              class={erases ? "danger" : "primary"}
              disabled={action.isBusy || (!!erases && name.trim() !== erases)}
            >
              {label}
            </button>
          )}
        </div>
      </Form>
    </dialog>
  );
}

export function Progress({ id, onSuccess }: { id: number; onSuccess?: () => void }) {
  const [hasEnded, setEnded] = useState(false);
  const { value: operation, failure } = useRoute<Schema["Operation"]>(
    `operations/${id}`,
    hasEnded ? undefined : 500,
  );
  const phase = operation?.phase ?? "running";
  useEffect(() => {
    setEnded(phase !== "running");
    if (phase === "succeeded") onSuccess?.();
  }, [phase]);
  const lines = operation?.progress ?? [];
  return (
    <div class="stack">
      {lines.length > 0 && (
        <ul class="progress">
          {lines.slice(-8).map((line) => (
            <li>{capitalised(line)}</li>
          ))}
        </ul>
      )}
      <Trouble failure={failure} />
      {phase === "running" && <Busy>Under way. It continues if you leave this page.</Busy>}
      {operation?.report && <Code what="the report" text={operation.report} />}
      {operation?.warnings.map((warning) => (
        <p class="notice warn">{sentence(warning)}</p>
      ))}
      {operation?.error && <Findings error={operation.error} />}
      {operation?.ended_ms && phase === "succeeded" && (
        <p class="notice good" role="status">
          Done in {span(operation.ended_ms - operation.began_ms)}.
        </p>
      )}
    </div>
  );
}

/** An error, in which the script of each finding of the fuzzer is a block of indented lines. */
function Findings({ error }: { error: string }) {
  const parts = error.split(/\n\n((?: {4}.*\n)+)\n/);
  return (
    <div class="notice bad stack" role="alert">
      {parts.map((part, index) => {
        if (index % 2 === 0) return <p class="lines">{capitalised(part.trim())}</p>;
        const script = part.replace(/^ {4}/gm, "");
        return (
          <>
            <Code what="the script" text={script.trimEnd()} />
            <p>
              <button type="button" class="small" onClick={() => save("finding.txt", script)}>
                Save the script
              </button>
            </p>
          </>
        );
      })}
    </div>
  );
}
