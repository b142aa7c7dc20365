// The inputs for the arguments of a command.

import { type Draft, plain, type Shape } from "./arguments";
import { Choice, Field, Select } from "./parts";
import { sentence } from "./words";

const KINDS: Record<Shape["kind"], string> = {
  string: "text",
  integer: "a whole number",
  number: "a number",
  choice: "a choice",
  union: "one of several kinds",
  object: "fields",
  tuple: "several values",
  list: "a list",
  map: "keys with values",
  json: "JSON",
};

const FORMATS: Record<string, string> = {
  date: "2027-02-03",
  "date-time": "2027-02-03T09:30:00Z",
  time: "09:30:00",
  duration: "PT90M",
};

const BOUNDS = [
  ["minimum", "at least"],
  ["exclusiveMinimum", "above"],
  ["maximum", "at most"],
  ["exclusiveMaximum", "below"],
] as const;

interface Props {
  shape: Shape;
  draft: Draft;
  onDraft: (draft: Draft) => void;
}

type Named = Props & { label: string };

export const Fields = (props: Props) => (
  <div class="inputs">
    {props.shape.fields.map(([name, shape], index) => (
      <Input label={name} shape={shape} {...partOf(props, index)} />
    ))}
  </div>
);

function Input(props: Named) {
  const { label, shape, draft, onDraft } = props;
  const input = {
    label,
    hint: hintOf(shape),
    value: draft.text ?? "",
    onValue: (text: string) => onDraft({ ...draft, text }),
  };
  const select = (names: string[]) => {
    const options = names.map((name, index): [string, string] => [`${index}`, name]);
    if (names.length === 1 && !shape.mayBeEmpty) return <Select {...input} value="0" options={options} />;
    return <Select {...input} options={[["", shape.mayBeEmpty ? "–" : "Choose"], ...options]} />;
  };
  switch (shape.kind) {
    case "choice":
      return select(shape.choices.map((choice) => plain(choice)));
    case "union": {
      const variant = draft.text ? shape.variants[Number(draft.text)] : undefined;
      return (
        <div class="stack">
          {select(shape.variants.map(nameOf))}
          {variant && variant.choices.length !== 1 && (
            <Input
              label={`${label} as ${nameOf(variant)}`}
              shape={variant}
              {...partOf(props, Number(draft.text))}
            />
          )}
        </div>
      );
    }
    case "object":
    case "tuple":
    case "list":
    case "map":
      return <Group {...props} />;
    default:
      return <Field {...input} />;
  }
}

function Group(props: Named) {
  const { label, shape, draft, onDraft } = props;
  const Parts = shape.kind === "list" || shape.kind === "map" ? Items : Fields;
  return (
    <fieldset class="group">
      <legend>
        {shape.mayBeEmpty ? (
          <Choice
            label={`${label} (optional)`}
            isOn={!!draft.isGiven}
            onToggle={(isGiven) => onDraft({ ...draft, isGiven })}
          />
        ) : (
          label
        )}
      </legend>
      {shape.keywords.description && <small>{shape.keywords.description}</small>}
      {(!shape.mayBeEmpty || draft.isGiven) && <Parts {...props} />}
    </fieldset>
  );
}

function Items({ label, shape, draft, onDraft }: Named) {
  const [items, onItems] = [shape.items(draft), (parts: Draft[]) => onDraft({ ...draft, parts })];
  const row = (item: Draft, index: number) => {
    const [name, onItem] = [`${label} ${index + 1}`, (item: Draft) => onItems(items.with(index, item))];
    return (
      <div class="item">
        <div class="inputs">
          {shape.kind === "map" && (
            <Field
              label={`Key of ${name}`}
              value={item.key ?? ""}
              onValue={(key) => onItem({ ...item, key })}
            />
          )}
          <Input label={name} shape={shape.item} draft={item} onDraft={onItem} />
        </div>
        <button
          type="button"
          class="small link"
          aria-label={`Remove ${name}`}
          onClick={() => onItems(items.toSpliced(index, 1))}
        >
          Remove
        </button>
      </div>
    );
  };
  return (
    <>
      {items.map(row)}
      <p>
        <button type="button" class="small" onClick={() => onItems([...items, {}])}>
          Add to {label}
        </button>
      </p>
    </>
  );
}

const partOf = ({ draft, onDraft }: Props, index: number) => ({
  draft: draft.parts?.[index] ?? {},
  onDraft: (part: Draft) => onDraft({ ...draft, parts: Object.assign([], draft.parts, { [index]: part }) }),
});

/** A variant without a title goes by its values, its tag, its fields or its kind. */
function nameOf({ keywords, choices, fields, kind }: Shape): string {
  const tag = fields.find(([, field]) => field.choices.length === 1)?.[1].choices;
  const names = kind === "object" ? (tag ?? fields.map(([name]) => name)) : choices;
  return keywords.title ?? (names.map((name) => plain(name)).join(", ") || KINDS[kind]);
}

function hintOf({ kind, keywords, mayBeEmpty }: Shape): string {
  const [example, usual] = [FORMATS[keywords.format ?? ""], plain(keywords.default ?? "")];
  const facts = [
    kind !== "choice" && KINDS[kind],
    example && `such as ${example}`,
    ...BOUNDS.map(([bound, words]) => keywords[bound] && `${words} ${keywords[bound].text}`),
    mayBeEmpty && (usual ? `by default ${usual}` : "optional"),
  ];
  return [keywords.description ?? "", facts.filter(Boolean).join(", ")]
    .filter(Boolean)
    .map(sentence)
    .join(" ");
}
