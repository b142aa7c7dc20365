// The provider's customers.

import { useState } from "preact/hooks";

import { ask, type Schema } from "../api";
import { Change } from "../change";
import { useRoute } from "../hooks";
import { Badge, Choice, Field, Loading, Table, Title } from "../parts";
import { exactBytes, readBytes, readNumber } from "../words";
import { QUOTA, quotaCells } from "./account";

const FIRST_QUOTA: Schema["Quota"] = {
  services: 10,
  millicores: 8000,
  memory_bytes: 8 * 2 ** 30,
  state_bytes: 2 ** 30,
};

export function Customers() {
  const customers = useRoute<Schema["Account"][]>("customers", 2000);
  // A new key clears a form.
  const [round, setRound] = useState(0);
  const reset = () => {
    setRound(round + 1);
    customers.reload();
  };
  const row = (account: Schema["Account"]) => [
    <>
      <span class="name">{account.name}</span> {account.trusted && <Badge tone="warn">trusted</Badge>}
    </>,
    ...quotaCells(account),
    account.name !== "provider" && (
      <>
        <Terms
          key={JSON.stringify([account.quota, account.trusted, round])}
          account={account}
          onClose={reset}
        />
        <Change
          look="small"
          role="provider"
          label="Remove"
          title={`Remove ${account.name}`}
          erases={account.name}
          steps={["Delete its tokens, its usage and its audit log. It must have no services and no backups."]}
          words={["customers", "remove", account.name]}
          act={() => ask(`customers/${account.name}`, { method: "DELETE" })}
          onClose={customers.reload}
        />
      </>
    ),
  ];
  return (
    <>
      <Title text="Customers" note="A new customer needs a token with the role “own”. Add it under “Tokens”.">
        <Terms key={round} taken={customers.value?.map((it) => it.name)} onClose={reset} />
      </Title>
      <div class="card">
        <Loading of={customers}>
          {(all) => (
            <Table
              head={["Customer", ...QUOTA, ""]}
              keys={all.map((it) => it.name)}
              rows={all.map(row)}
              empty=""
            />
          )}
        </Loading>
      </div>
    </>
  );
}

function Terms({
  account,
  taken,
  onClose,
}: {
  account?: Schema["Account"];
  taken?: string[];
  onClose: () => void;
}) {
  const quota = account?.quota ?? FIRST_QUOTA;
  const [name, setName] = useState(account?.name ?? "");
  const [trusted, setTrusted] = useState(account?.trusted ?? false);
  const [form, setForm] = useState({
    services: `${quota.services}`,
    cores: `${quota.millicores / 1000}`,
    memory: exactBytes(quota.memory_bytes),
    state: exactBytes(quota.state_bytes),
  });
  const act = async () => {
    if (!/^[a-z][a-z0-9-]{0,39}$/.test(name))
      throw new Error("a name has up to 40 small letters, digits and dashes, and begins with a letter");
    if (taken?.includes(name)) throw new Error(`there is a customer ${name} already`);
    const quota = {
      services: readNumber(form.services, "The number of services"),
      millicores: Math.round(1000 * readNumber(form.cores, "The number of cores")),
      memory_bytes: readBytes(form.memory, "The memory"),
      state_bytes: readBytes(form.state, "The state"),
    };
    await ask(`customers/${name}`, { method: "PUT", body: { quota, trusted } });
    return undefined;
  };
  return (
    <Change
      look={account ? "small" : "primary"}
      role="provider"
      label={account ? "Set quota" : "Add a customer"}
      title={account ? `The quota of ${name}` : "A new customer"}
      steps={[
        "Set the quota, for the sum of all its replicas. Services beyond a lower one run on, and cannot grow.",
      ]}
      words={[
        "customers",
        "set",
        name || "NAME",
        ...Object.entries(form).flatMap(([flag, value]) => [`--${flag}`, value]),
        "--trusted",
        trusted ? "yes" : "no",
      ]}
      act={act}
      onClose={onClose}
    >
      {!account && <Field label="Name" required value={name} onValue={setName} />}
      <div class="grid">
        {Object.entries(form).map(([key, value], index) => (
          <Field
            label={QUOTA[index] ?? key}
            required
            value={value}
            onValue={(value) => setForm({ ...form, [key]: value })}
          />
        ))}
      </div>
      <Choice
        label="Trusted"
        hint="It may run Rust programs, which nothing confines."
        isOn={trusted}
        onToggle={setTrusted}
      />
    </Change>
  );
}
