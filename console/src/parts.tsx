// The small parts of which all pages are made.

import type { ComponentChildren, InputHTMLAttributes } from "preact";
import { useEffect, useId, useState } from "preact/hooks";

import type { Failure } from "./api";
import { type Loaded, useIdentity } from "./hooks";
import { command, sentence, withUnits } from "./words";

export type Tone = "good" | "warn" | "bad" | "quiet";

interface Parent {
  children?: ComponentChildren;
}

/** A larger quota stands for no limit. */
const UNLIMITED = 2 ** 50;

const ADVICE: Partial<Record<Failure["reason"], string>> = {
  unavailable: "If this lasts, check your network, and that the server runs.",
  forbidden: "Log in with a token that has this role.",
  changed: "Load the page again, and repeat your change.",
  over_quota: "Remove or shrink a service, or ask the provider for a larger quota.",
};

export function Title({ text, note, children }: Parent & { text: string; note?: ComponentChildren }) {
  useEffect(() => void (document.title = `${text} · SMRCloud`), [text]);
  return (
    <div class="title">
      <div>
        <h1>{text}</h1>
        {note && <p class="quiet">{note}</p>}
      </div>
      {children}
    </div>
  );
}

export function Card({
  title,
  note,
  action,
  children,
}: Parent & { title: string; note?: string; action?: ComponentChildren }) {
  return (
    <section class="card">
      <div class="title">
        <div>
          <h2>{title}</h2>
          {note && <p class="quiet">{note}</p>}
        </div>
        {action}
      </div>
      {children}
    </section>
  );
}

export const Badge = ({ tone, children }: Parent & { tone: Tone }) => (
  <span class={`badge ${tone}`}>{children}</span>
);

export const Empty = ({ children }: Parent) => <p class="empty">{children}</p>;

export const Busy = ({ children }: Parent) => (
  <p class="busy" role="status">
    {children}
  </p>
);

/** The server marks commands and names by backticks. */
export const withCode = (text: string) =>
  text.split(/`([^`]*)`/).map((part, index) => (index % 2 ? <code>{part}</code> : part));

export function Trouble({ failure }: { failure?: Failure | undefined }) {
  if (!failure) return null;
  return (
    <p class="notice bad" role="alert">
      {sentence(withUnits(failure.message))} {ADVICE[failure.reason]}
    </p>
  );
}

/** Shows a document once it has arrived. While the server is silent or busy, the last one stays. */
export function Loading<T>({ of, children }: { of: Loaded<T>; children: (value: T) => ComponentChildren }) {
  if (of.failure && (of.value === undefined || !["unavailable", "too_many"].includes(of.failure.reason))) {
    return (
      <div class="stack">
        <Trouble failure={of.failure} />
        <p>
          <button onClick={of.reload}>Try again</button>
        </p>
      </div>
    );
  }
  return <>{of.value === undefined ? <Busy>Loading</Busy> : children(of.value)}</>;
}

interface TableProps {
  /** A heading that begins with `>` is that of numbers. */
  head: string[];
  rows: ComponentChildren[][];
  /** With them, an open dialog stays with its row when other rows come or go. */
  keys?: (string | number)[];
  empty: ComponentChildren;
}

export function Table({ head, rows, keys, empty }: TableProps) {
  if (rows.length === 0) return <Empty>{empty}</Empty>;
  const names = head.map((name) => name.replace(">", ""));
  const kind = (column: number) =>
    head[column]?.startsWith(">") ? "figure" : names[column] ? "" : "actions";
  return (
    <table>
      <thead>
        <tr>{names.map((name, column) => (name ? <th class={kind(column)}>{name}</th> : <td />))}</tr>
      </thead>
      <tbody>
        {rows.map((row, index) => (
          <tr key={keys?.[index]}>
            {row.map((cell, column) => (
              <td class={kind(column)} data-name={names[column]}>
                <div>{cell}</div>
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

export function Code({ text, what }: { text: string; what: string }) {
  const [copied, setCopied] = useState<string>();
  return (
    <div class="code">
      <pre>{text}</pre>
      {/* A page on plain HTTP beyond loopback has no clipboard. */}
      {isSecureContext && (
        <button
          type="button"
          aria-label={`Copy ${what}`}
          onClick={() => void navigator.clipboard.writeText(text).then(() => setCopied(text))}
        >
          {copied === text ? "Copied" : "Copy"}
        </button>
      )}
    </div>
  );
}

/** The command that does the same as a button or a page. */
export function Command({ words }: { words: string[] }) {
  return <Code what="the command" text={command(words, useIdentity().isLocal)} />;
}

type FieldProps = Pick<
  InputHTMLAttributes,
  "placeholder" | "maxLength" | "required" | "autoFocus" | "step"
> & {
  label: string;
  hint?: ComponentChildren;
  type?: "text" | "password" | "date" | "datetime-local";
  value: string;
  onValue: (value: string) => void;
};

export function Field({ label, hint, onValue, ...input }: FieldProps) {
  const id = useId();
  return (
    <div class="field">
      <label for={id}>{label}</label>
      <input
        {...(input as { type: "text" })}
        id={id}
        aria-describedby={hint ? `${id}-hint` : undefined}
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        onInput={(event) => onValue(event.currentTarget.value)}
      />
      {hint && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  );
}

interface SelectProps<T> {
  label: string;
  hint?: string;
  value: T;
  options: [T, string][];
  onValue: (value: T) => void;
}

export function Select<T extends string>({ label, hint, value, options, onValue }: SelectProps<T>) {
  const id = useId();
  return (
    <div class="field">
      <label for={id}>{label}</label>
      <select
        id={id}
        aria-describedby={hint ? `${id}-hint` : undefined}
        value={value}
        onChange={(event) => onValue(event.currentTarget.value as T)}
      >
        {options.map(([value, text]) => (
          <option value={value}>{text}</option>
        ))}
      </select>
      {hint && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  );
}

interface ChoiceProps {
  label: string;
  hint?: string;
  /** The name of its group makes it a radio button. */
  group?: string;
  isOn: boolean;
  onToggle: (isOn: boolean) => void;
}

export function Choice({ label, hint, group, isOn, onToggle }: ChoiceProps) {
  const kind = (group ? { type: "radio", name: group } : { type: "checkbox" }) as { type: "checkbox" };
  return (
    <label class="choice">
      <input {...kind} checked={isOn} onChange={(event) => onToggle(event.currentTarget.checked)} />
      <span>
        {label}
        {hint && <small>{hint}</small>}
      </span>
    </label>
  );
}

export const Form = ({
  onSubmit,
  kind = "stack",
  children,
}: Parent & { onSubmit: () => void; kind?: string }) => (
  <form
    class={kind}
    onSubmit={(event) => {
      event.preventDefault();
      onSubmit();
    }}
  >
    {children}
  </form>
);

export function Share({
  used,
  most,
  show,
}: {
  used: number;
  most: number | null | undefined;
  show: (value: number) => string;
}) {
  if (!most || most > UNLIMITED) return <>{show(used)}</>;
  return (
    <span class="share">
      {show(used)} <span class="quiet">of {show(most)}</span>
      <meter aria-hidden="true" value={used} max={most} high={0.85 * most} optimum={0} />
    </span>
  );
}

export const Links = ({
  label,
  links,
  current,
}: {
  label: string;
  links: [string, string][];
  current: string;
}) => (
  <nav class="links" aria-label={label}>
    {links.map(([path, text]) => (
      <a href={`#/${path}`} aria-current={path === current ? "page" : undefined}>
        {text}
      </a>
    ))}
  </nav>
);
