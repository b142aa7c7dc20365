// The part of the form that lists the clients of a service.

import { useState } from "preact/hooks";

import type { Schema } from "../api";
import type { Description } from "../description";
import { useIdentity, useRoute } from "../hooks";
import { Choice, Field } from "../parts";
import { counted } from "../words";

/** The keys that the service lets in after the change from `last` to `next`, as far as this token can know. */
export function useClients(
  last: Description,
  next: Description,
  isNew: boolean,
): { keys?: string[]; warning?: string } {
  const { may, owner_key } = useIdentity();
  const current = useRoute<Schema["ClientList"]>(
    may("own") && !isNew ? `services/${last.word("name")}/clients` : null,
  ).value?.keys;
  if (!next.get("access")) return { keys: isNew && owner_key ? [owner_key] : (current ?? undefined) };
  const [keys, stated] = [next.list("access.clients"), JSON.stringify(next.get("access")).toLowerCase()];
  const lost = current?.filter((key) => !stated.includes(key)).length;
  if (lost)
    return { keys, warning: `The list lacks ${counted(lost, "client")} that the service lets in now.` };
  if (isNew || current || last.get("access")) return { keys };
  return {
    keys,
    warning: "Only the listed clients keep access. Also list the key that deployed the service.",
  };
}

interface Props {
  keys: string[] | undefined;
  description: Description;
  onChange: (description: Description) => void;
}

export function Clients({ keys: known, description, onChange }: Props) {
  const { owner_key, trial_key } = useIdentity();
  const [typed, setTyped] = useState("");
  const [keys, stated] = [known ?? [], description.get("access.clients")];
  if (stated && !Array.isArray(stated)) {
    return (
      <p class="quiet">
        The text below lists the clients by name. This console calls with the key {owner_key} for owners, and
        else with {trial_key}.
      </p>
    );
  }
  const own = keys.filter((key) => key !== owner_key && key !== trial_key);
  const split = (text: string) => text.split(/[\s,;]+/).filter(Boolean);
  const replace = (old: string[], added: string[]) =>
    onChange(description.with({ "access.clients": [...keys.filter((key) => !old.includes(key)), ...added] }));
  const toggle = (key: string) => ({
    isOn: keys.includes(key),
    onToggle: (isOn: boolean) => replace([key], isOn ? [key] : []),
  });
  return (
    <fieldset>
      <legend>Which clients may call it?</legend>
      {!known && (
        <p class="quiet">The service keeps its clients unless you change this part. Then list all of them.</p>
      )}
      {owner_key && (
        <Choice
          label="Its owners"
          hint="Tokens with the role “own”, here and from the command line."
          {...toggle(owner_key)}
        />
      )}
      <Choice label="Tokens that may deploy" hint="Only by trial calls." {...toggle(trial_key)} />
      <Field
        label="Public keys of your clients"
        hint="“smrcloud key client.key” makes a key, and prints its public half."
        value={split(typed).join() === own.join() ? typed : own.join(" ")}
        onValue={(text) => {
          setTyped(text);
          replace(own, split(text));
        }}
      />
    </fieldset>
  );
}
