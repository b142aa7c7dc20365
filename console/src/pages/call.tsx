// How to call a service: by a trial call, and from a program in each language.

import { useState } from "preact/hooks";

import { save } from "../api";
import { useIdentity, useRoute } from "../hooks";
import { Card, Code, Command, Loading, Select } from "../parts";
import { SNIPPETS } from "../snippets";
import { shell } from "../words";
import type { Props } from "./tab";
import { type Descriptor, Trial } from "./trial";

export function Call({ name }: Props) {
  const { may, isLocal } = useIdentity();
  const descriptor = useRoute<Descriptor>(`services/${name}/descriptor`);
  const [words, setWords] = useState(["help"]);
  const [language, setLanguage] = useState<keyof typeof SNIPPETS>("Python");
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
          {may("deploy") && <Trial name={name} descriptor={descriptor} onSample={setWords} />}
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
            <p class="quiet">Clients find it at {descriptor.endpoints.join(", ")}</p>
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
            <Code what="the snippet" text={SNIPPETS[language]({ name, line: words.join(" "), words })} />
          </Card>
        </>
      )}
    </Loading>
  );
}
