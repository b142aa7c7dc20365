// The frame of all pages: the login, the menu, and the notice of a lost connection.

import { render } from "preact";
import { useErrorBoundary, useState } from "preact/hooks";

import { type Failure, type Schema, token } from "./api";
import { Identity, useEvent, useIdentity, useRoute } from "./hooks";
import { Audit, Tokens, Usage } from "./pages/account";
import { AllBackups } from "./pages/backups";
import { Customers } from "./pages/customers";
import { NewService, RestoreFile } from "./pages/editor";
import { Fleet } from "./pages/fleet";
import { Service } from "./pages/service";
import { Services } from "./pages/services";
import { Empty, Field, Form, Links, Loading, Title, Trouble } from "./parts";
import { clock } from "./words";

const TOKEN = /SMRCLOUD-TOKEN-[0-9a-f]{64}/i;

/** Each has its path, its name, the least role, and its page. */
const PAGES = [
  ["services", "Services", "view", Services],
  ["backups", "Backups", "own", AllBackups],
  ["usage", "Usage", "view", Usage],
  ["tokens", "Tokens", "own", Tokens],
  ["audit", "Audit log", "own", Audit],
  ["customers", "Customers", "provider", Customers],
  ["fleet", "Fleet", "view", Fleet],
] as const;

/** The parts of the address after `#/`. A token in that place logs in, and leaves the history. */
function readAddress(): string[] {
  const [secret] = TOKEN.exec(location.hash) ?? [];
  if (secret) {
    history.replaceState(null, "", "#/services");
    token.set(secret);
  }
  return (location.hash.slice(2) || "services").split("/");
}

function logOut() {
  location.hash = "#/services";
  token.set(null);
}

function Console() {
  const [address, setAddress] = useState(readAddress);
  const [secret, setSecret] = useState(token.get);
  const [refusal, setRefusal] = useState<Failure>();
  const [lost, setLost] = useState<{ since: number; why: string }>();
  useEvent("hashchange", () => {
    setAddress(readAddress());
    document.querySelector("main")?.focus({ preventScroll: true });
  });
  useEvent("token", () => setSecret(token.get()));
  useEvent("contact", (event) => {
    const failure = (event as CustomEvent<Failure | null>).detail;
    setLost((lost) =>
      failure?.reason === "unavailable" ? (lost ?? { since: Date.now(), why: failure.message }) : undefined,
    );
    setRefusal(failure?.reason === "unauthenticated" ? failure : undefined);
    if (failure?.reason === "unauthenticated") token.set(null);
  });
  if (!secret) return <Login refusal={refusal} />;
  return (
    <div class={lost ? "cut-off" : ""}>
      {lost && (
        <p class="banner" role="alert">
          Cut off since {clock(lost.since)}: {lost.why}. This page may be outdated, and keeps trying. Services
          run without the console.
        </p>
      )}
      <Session key={secret} address={address} />
    </div>
  );
}

function Login({ refusal }: { refusal: Failure | undefined }) {
  const [text, setText] = useState("");
  const [isMalformed, setMalformed] = useState(false);
  const logIn = () => {
    const [secret] = TOKEN.exec(text) ?? [];
    setMalformed(!secret);
    if (secret) token.set(secret);
  };
  return (
    <main class="login">
      <img src="icon.svg" alt="" width="56" height="56" />
      <Title
        text="Log in"
        note="Paste the token that your provider gave you, or that smrcloud printed at its start."
      />
      <Form onSubmit={logIn}>
        <Field
          label="Token"
          type="password"
          required
          autoFocus
          value={text}
          onValue={setText}
          hint="It stays in this tab."
        />
        {isMalformed ? (
          <p class="notice bad" role="alert">
            A token is SMRCLOUD-TOKEN- and 64 digits. Copy all of it.
          </p>
        ) : (
          <Trouble failure={refusal} />
        )}
        <button class="primary">Log in</button>
      </Form>
    </main>
  );
}

function Session({ address }: { address: string[] }) {
  const identity = useRoute<Schema["Identity"]>("account", 5000);
  return (
    <Identity.Provider value={identity.value}>
      <header>
        <a class="brand" href="#/services">
          <img src="icon.svg" alt="" width="26" height="26" />
          SMRCloud
        </a>
        {identity.value && <Menu current={address[0] ?? ""} />}
        <span class="account">
          <span class="quiet">
            {identity.value &&
              [...new Set([identity.value.token.customer, identity.value.token.role])].join(" · ")}
          </span>
          <button class="small" onClick={logOut}>
            Log out
          </button>
        </span>
      </header>
      <main tabindex={-1}>
        <Loading of={identity}>
          {() => <Page key={address.slice(0, 2).join("/")} address={address} />}
        </Loading>
      </main>
      <footer>
        <a href="v1/openapi.json">HTTP API</a> · <a href="licenses.txt">Licenses</a>
      </footer>
    </Identity.Provider>
  );
}

function usePages() {
  const { may, isLocal, token } = useIdentity();
  const reaches = (path: string) => {
    if (isLocal) return path === "services";
    if (token.services) return ["services", "backups", "usage"].includes(path);
    return path !== "fleet" || token.customer === "provider";
  };
  return PAGES.filter(([path, , role]) => may(role) && reaches(path));
}

function Menu({ current }: { current: string }) {
  return (
    <Links
      label="Main"
      current={{ new: "services", restore: "backups" }[current] ?? current}
      links={usePages().map(([path, name]) => [path, name])}
    />
  );
}

function Page({ address: [section, name, tab] }: { address: string[] }) {
  const Found = usePages().find(([path]) => path === section)?.[3];
  const { may, isLocal } = useIdentity();
  const [error] = useErrorBoundary() as [unknown, unknown];
  if (error)
    return (
      <Empty>This page has failed. Load it again; the server may have a later version of the console.</Empty>
    );
  if (section === "new" && may("deploy") && !isLocal) return <NewService />;
  if (section === "restore" && may("own") && !isLocal) return <RestoreFile />;
  if (section === "services" && name && /^[a-z0-9-]+$/.test(name))
    return <Service name={name} tab={tab ?? ""} />;
  if (Found) return <Found />;
  return <Title text="No such page" note={<a href="#/services">Go to your services</a>} />;
}

document.body.replaceChildren();
render(<Console />, document.body);
