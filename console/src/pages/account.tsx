// The usage, the tokens and the audit log of a customer. The provider may choose the customer.

import { useState } from "preact/hooks";

import { ask, save, type Schema, send } from "../api";
import { Change } from "../change";
import { useAction, useIdentity, useRoute } from "../hooks";
import { Badge, Card, Code, Command, Field, Loading, Select, Share, Table, Title, Trouble } from "../parts";
import { bytes, capitalised, cores, listed, moment, money, number, readNumber, withUnits } from "../words";

/** Entries in one reply. */
const AUDIT_PAGE = 500;

export const QUOTA = ["Services", "Cores", "Memory", "State"];

export const quotaCells = ({ used, quota }: Schema["Account"]) => [
  <Share used={used.services} most={quota.services} show={number} />,
  <Share used={used.millicores} most={quota.millicores} show={cores} />,
  <Share used={used.memory_bytes} most={quota.memory_bytes} show={bytes} />,
  <Share used={used.state_bytes} most={quota.state_bytes} show={bytes} />,
];

export function Usage() {
  const { customer } = useIdentity();
  const [period, setPeriod] = useState({ from: "", to: "" });
  const stated = Object.entries(period).filter(([, day]) => day);
  const query = new URLSearchParams(stated).toString();
  const usage = useRoute<Schema["UsageReport"]>(`usage?${query}`, 10_000);
  const download = useAction<undefined>();
  const saveCsv = async () => void save("usage.csv", await (await send(`usage.csv?${query}`, {})).blob());
  const currency = usage.value?.currency;
  const row = (row: Schema["UsageRow"]) => [
    row.service ? `${row.customer} / ${row.service}` : <strong>{row.customer}, in all</strong>,
    ...[
      row.reserved_core_seconds / 3600,
      row.used_core_seconds / 3600,
      row.reserved_memory_mib_seconds / 1024 / 3600,
    ].map((it) => it.toFixed(2)),
    bytes(row.state_bytes),
    number(row.commands),
    ...(currency ? [money(row.price ?? 0, currency)] : []),
  ];
  return (
    <>
      <Title text="Usage" />
      {customer && (
        <Card title="Quota">
          <Table head={QUOTA} rows={[quotaCells(customer)]} empty="" />
        </Card>
      )}
      <Card
        title="By service"
        note="Days are those of UTC."
        action={<button onClick={() => download.run(saveCsv)}>Save as CSV</button>}
      >
        <div class="row">
          <Field
            label="From"
            type="date"
            value={period.from || (usage.value?.from ?? "")}
            onValue={(from) => setPeriod({ ...period, from })}
          />
          <Field
            label="To"
            type="date"
            value={period.to || (usage.value?.to ?? "")}
            onValue={(to) => setPeriod({ ...period, to })}
          />
        </div>
        <Trouble failure={download.failure} />
        <Loading of={usage}>
          {({ services, customers }) => (
            <Table
              head={[
                "Service",
                ">Reserved core hours",
                ">Used core hours",
                ">Memory, GiB hours",
                ">Largest state",
                ">Commands",
                ...(currency ? [">Price"] : []),
              ]}
              rows={customers
                .flatMap((sum) => [...services.filter((it) => it.customer === sum.customer), sum])
                .map(row)}
              empty="No service ran in these days. Choose others."
            />
          )}
        </Loading>
        <Command words={["usage", "--csv", ...stated.flatMap(([flag, day]) => [`--${flag}`, day])]} />
      </Card>
    </>
  );
}

function useCustomer() {
  const { token, may } = useIdentity();
  const [name, setName] = useState(token.customer);
  const all = useRoute<Schema["Account"][]>(may("provider") ? "customers" : null).value;
  const chooser = all && (
    <div class="row">
      <Select label="Customer" value={name} options={all.map((it) => [it.name, it.name])} onValue={setName} />
    </div>
  );
  return { name, chooser, flags: name === token.customer ? [] : ["--customer", name] };
}

export function Tokens() {
  const [{ token: own, roles }, customer] = [useIdentity(), useCustomer()];
  const tokens = useRoute<Schema["Token"][]>(`tokens?customer=${customer.name}`);
  const [form, setForm] = useState({
    name: "pipeline",
    role: "deploy" as Schema["Role"],
    days: "90",
    services: "",
  });
  const services = form.services.split(/[\s,]+/).filter(Boolean);
  const add = async () => {
    const body = {
      name: form.name.trim(),
      role: form.role,
      services: services.length > 0 ? services : undefined,
      customer: customer.name,
      valid_seconds: Math.round(86_400 * readNumber(form.days, "The number of days")),
    };
    const { secret } = await ask<Schema["IssuedToken"]>("tokens", { method: "POST", body });
    const shows = [
      <p class="notice good">Copy the token now. It is never shown again.</p>,
      <Code what="the token" text={secret} />,
    ];
    return { shows };
  };
  const row = ({ id, name, role, services, expires_ms }: Schema["Token"]) => [
    <>
      {name} {id === own.id && <Badge tone="quiet">yours</Badge>}
    </>,
    role,
    services ? listed(services) : "all",
    moment(expires_ms),
    <Change
      look="small"
      role="own"
      label="Revoke"
      title={`Revoke the token ${name}`}
      steps={["All servers refuse it from now on."]}
      words={["tokens", "revoke", `${id}`]}
      act={() => ask(`tokens/${id}`, { method: "DELETE" })}
      onClose={tokens.reload}
    />,
  ];
  return (
    <>
      <Title
        text="Tokens"
        note="“view” reads. “deploy” also changes services. “own” also erases them, reads their data, and manages tokens."
      >
        <Change
          look="primary"
          role="own"
          label="Add a token"
          title={`A token for ${customer.name}`}
          steps={["Make a random token, and show it once. The offer stores only its digest."]}
          words={[
            "tokens",
            "add",
            form.name,
            "--role",
            form.role,
            "--valid",
            `${form.days}d`,
            ...services.flatMap((service) => ["--service", service]),
            ...customer.flags,
          ]}
          act={add}
          onClose={tokens.reload}
        >
          <Field label="Used by" required value={form.name} onValue={(name) => setForm({ ...form, name })} />
          <Select
            label="Role"
            value={form.role}
            options={roles.map((role) => [role, role])}
            onValue={(role) => setForm({ ...form, role })}
          />
          <Field
            label="Only for these services"
            placeholder="all"
            hint="Names, with spaces between them. Such a token reaches neither tokens nor the audit log."
            value={form.services}
            onValue={(services) => setForm({ ...form, services })}
          />{" "}
          <Field
            label="Days until it expires"
            required
            value={form.days}
            onValue={(days) => setForm({ ...form, days })}
          />
        </Change>
      </Title>
      <div class="card">
        {customer.chooser}
        <Loading of={tokens}>
          {(tokens) => (
            <Table
              head={["Token", "Role", "Services", "Expires", ""]}
              keys={tokens.map((it) => it.id)}
              rows={tokens.map(row)}
              empty="This customer cannot log in yet. Add a token with the role “own”."
            />
          )}
        </Loading>
      </div>
    </>
  );
}

export function Audit() {
  const customer = useCustomer();
  const [before, setBefore] = useState<number>();
  const audit = useRoute<Schema["AuditEntry"][]>(
    `audit?customer=${customer.name}${before ? `&before=${before}` : ""}`,
    5000,
  );
  const row = ({ time_ms, caller, action, refused }: Schema["AuditEntry"]) => [
    moment(time_ms),
    caller,
    <>
      {capitalised(withUnits(action)).replace(/\b([0-9a-f]{12})[0-9a-f]{52}\b/, "$1")}{" "}
      {refused && <Badge tone="bad">refused</Badge>}
      {refused && <small>{capitalised(withUnits(refused))}</small>}
    </>,
  ];
  return (
    <>
      <Title text="Audit log" note="Each change, and each look at logs, data and backups, with its token." />
      <div class="card">
        {customer.chooser}
        <Loading of={audit}>
          {(entries) => (
            <Table
              head={["Time", "Token", "Action"]}
              rows={entries.map(row)}
              empty="There is no entry here. Each change adds one."
            />
          )}
        </Loading>
        <div class="row">
          {before && <button onClick={() => setBefore(undefined)}>The latest</button>}
          {audit.value?.length === AUDIT_PAGE && (
            <button onClick={() => setBefore(audit.value?.at(-1)?.id)}>Earlier entries</button>
          )}
        </div>
        <Command words={["audit", ...customer.flags]} />
      </div>
    </>
  );
}
