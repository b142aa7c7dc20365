// The page at an offer, over HTTPS. It needs root and bubblewrap.

import assert from "node:assert/strict";
import { createHash, X509Certificate } from "node:crypto";
import { connect, createServer } from "node:net";
import { pipeline } from "node:stream";
import { test } from "node:test";

import { PYTHON_BIN, Scene, until } from "./scene.js";
import { Theatre } from "./theatre.js";

const DOMAIN = "apps.example.test";
const SEATS = 400;

test("no call of a browser fails while a place is drained and a gateway dies", async (t) => {
  const scene = new Scene(t);
  const theatre = await Theatre.start(scene, [
    `--ignore-certificate-errors-spki-list=${await certify(scene)}`,
  ]);
  const gateways = [];
  const offer = await startOffer(
    scene,
    `--domain ${DOMAIN}:${await scene.listen(balancer(gateways))} --private-hosts ${new URL(theatre.issuer).host}`,
  );
  const at = (words) => scene.json(`${words} --at ${offer}`);

  scene.write("boxoffice.toml", scene.read("boxoffice.toml").replace("[access]\nclients = []", ""));
  const { url } = await at("up boxoffice.toml");
  assert.match(url, /^https:\/\/boxoffice-web-/);
  await scene.shell("umask 077; smrcloud tokens add gateways --role gateway >../token");
  for (const zone of ["a", "b"]) {
    gateways.push(
      await scene.start(
        `serve-web ${offer} --token-file ../token --zone ${zone} --dir ../${zone} --tls-cert ../cert.pem --tls-key ../key.pem`,
      ),
    );
  }
  assert.equal((await at("client boxoffice-web --typescript --out page/boxoffice.ts")).url, url);
  await scene.shell("npm run build");

  const cleo = await theatre.visitor();
  await cleo.signIn("Cleo");
  await cleo.openShow("Tosca", SEATS);
  const [ann, onlooker] = [await theatre.visitor(), await theatre.visitor()];
  await cleo.page.close();
  await ann.signIn("Ann");
  let booked = 0;
  const book = async () => {
    await ann.book(++booked);
    await onlooker.sees(`${SEATS - booked} of ${SEATS} seats are free`);
  };
  await book();

  const places = async () => (await at("status boxoffice-web")).status.replicas.map(({ place }) => place);
  const [drained] = await places();
  let isDraining = true;
  const load = async () => {
    while (isDraining) await book();
  };
  const drain = async () => {
    await scene.shell(`smrcloud places --drain ${drained}`);
    // The status of an offer is some seconds old.
    await until("the replica has moved", async () => !(await places()).includes(drained));
    const [move] = await at("operations");
    await at(`operations ${move.id}`);
  };
  await Promise.all([drain().finally(() => (isDraining = false)), load()]);
  t.diagnostic(`${booked - 1} bookings during the drain`);

  await gateways.shift().stop("SIGKILL");
  await book();
  assert.equal(await ann.page.locator("#tickets li").count(), booked);

  await t.test(
    "after a restore under a new key, the page needs a new client, and users keep their tickets",
    async () => {
      await at("backup boxoffice-web ../backup");
      await at("down boxoffice-web --erase");
      await at("restore ../backup");
      await onlooker.page.getByText("must be generated again").waitFor();
      await at("client boxoffice-web --typescript --out page/boxoffice.ts");
      await scene.shell("npm run build");
      await ann.page.reload();
      await ann.signIn("Ann");
      await ann.seat(booked, "yours").waitFor();
    },
  );
  assert.deepEqual(theatre.faults, []);
});

/** Resolves to its URL. The provider is logged in. */
async function startOffer(scene, flags) {
  scene.write("../places.toml", [..."abcde"].map((name) => `[[place]]\nname = "${name}"\n`).join(""));
  scene.defer(() =>
    scene.shell(
      "SMRCLOUD_HOME=$PWD/../offer; for name in $(ls ../offer/services); do smrcloud down $name --erase; done",
    ),
  );
  const { url, token } = await scene.start(
    `serve --dir ../offer --places ../places.toml --interpreters ${PYTHON_BIN}/python3 ${flags}`,
  );
  await scene.shell(`echo ${token} | smrcloud login ${url}`);
  return url;
}

/** Makes a wildcard certificate. Resolves to the digest by which Chromium trusts it. */
async function certify(scene) {
  await scene.shell(
    `openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=offer -addext 'subjectAltName=DNS:*.${DOMAIN}' -keyout ../key.pem -out ../cert.pem`,
  );
  const { publicKey } = new X509Certificate(scene.read("../cert.pem"));
  return createHash("sha256")
    .update(publicKey.export({ type: "spki", format: "der" }))
    .digest("base64");
}

/** Stands for DNS with an address in each zone: connections go to the first gateway of the list. */
function balancer(gateways) {
  return createServer((socket) => {
    const gateway = connect(Number(gateways[0].address.split(":").pop()), "127.0.0.1");
    pipeline(socket, gateway, socket, () => socket.destroy());
  });
}
