import { CallError, type Unsettled } from "smrcloud/web";

import { connect } from "./boxoffice.js"; // written by `smrcloud client`
import { byId, create, list, on, report, valueOf } from "./dom.js";
import { Hall } from "./hall.js";

const office = await connect().catch((error: unknown) => {
  report(error);
  throw error;
});
let hall: Hall | undefined;

/** A purchase without an answer. Its repeat cannot book a second time. */
interface Open {
  order: { show: string; seats: number[] };
  repeat: Unsettled;
}

// It is stored by user, so it outlasts a reload and a new sign-in.
const openKey = () => `purchase/${office.user?.id}`;
const isClerk = () => office.user?.roles.includes("clerk") ?? false;
const titleOf = (show: string) => show.replaceAll("-", " ").replace(/\b\w/g, (first) => first.toUpperCase());
const seatsText = (seats: number[]) => `${seats.length > 1 ? "seats" : "seat"} ${seats.join(", ")}`;

on("sign-in", "click", signIn);
on("sign-out", "click", () => office.signOut());
on("hall", "submit", () => (office.user ? buy() : signIn()));
on("opening", "submit", async () => {
  const show = valueOf("title").toLowerCase().replace(/ +/g, "-");
  await office.commands.create({ show, size: Number(valueOf("size")) });
  location.search = `?show=${show}`;
});
office.onUser(() => {
  showUser();
  showBookings().catch(report);
});

report(office.signInError);
showUser();
await followSeats().catch(report);

/** The provider asks each time, so that one browser can try several users. */
function signIn() {
  return office.signIn({ prompt: "login" });
}

async function buy() {
  const key = openKey();
  const open = JSON.parse(sessionStorage.getItem(key) ?? "null") as Open | null;
  const order = open?.order ?? (hall && { show: hall.show, seats: hall.chosen });
  if (!order?.seats.length) return "Choose your seats first.";
  try {
    const { number, name, seats } = await office.commands.buy(order, { repeat: open?.repeat });
    sessionStorage.removeItem(key);
    return `Booking ${number}: ${seatsText(seats)} for ${name}. The signature of the service is verified.`;
  } catch (error) {
    const repeat = error instanceof CallError && !["lost", "fault"].includes(error.code) && error.unsettled;
    if (repeat) sessionStorage.setItem(key, JSON.stringify({ order, repeat } satisfies Open));
    else sessionStorage.removeItem(key);
    throw error;
  } finally {
    showUser();
    showBookings().catch(report);
  }
}

async function followSeats() {
  // The subscription comes first, so no change is missed.
  const [changes, sizes] = await Promise.all([
    office.streams.changes({ onOutage: report }),
    office.commands.shows(),
  ]);
  const shows = Object.entries(sizes);
  const wanted = new URLSearchParams(location.search).get("show");
  const [show, size] = shows.find(([name]) => name === wanted) ?? shows[0] ?? ["", 0];
  for (const [name] of shows) {
    byId("shows").append(
      create("a", { href: `?show=${name}`, text: titleOf(name), ariaCurrent: name === show ? "page" : null }),
    );
  }
  const freeSeats = async () => new Set(show ? await office.commands.free({ show }) : []);
  hall = new Hall(show, size);
  [hall.free] = await Promise.all([freeSeats(), showBookings()]);
  hall.draw();
  byId(show ? "hall" : "empty").hidden = false;

  for await (const event of changes) {
    if (event.gap) hall.free = await freeSeats();
    else if (event.value.show !== show) continue;
    else for (const seat of event.value.seats) hall.free[event.value.are_free ? "add" : "delete"](seat);
    hall.draw();
    if (isClerk()) await showBookings().catch(report);
  }
}

function showUser() {
  const { user } = office;
  byId("user").textContent = user
    ? `${String(user.claims.name ?? "Signed in")}${isClerk() ? ", clerk" : ""}`
    : "";
  byId("sign-in").hidden = Boolean(user);
  byId("sign-out").hidden = !user;
  byId("desk").hidden = !isClerk();
  byId("buy").textContent = sessionStorage.getItem(openKey())
    ? "Try again"
    : user
      ? "Book"
      : "Sign in to book";
}

async function showBookings() {
  if (!hall) return;
  const [{ user }, { show }] = [office, hall];
  const [tickets, guests] = await Promise.all([
    user ? office.commands.tickets() : [],
    show && isClerk() ? office.commands.guests({ show }) : [],
  ]);
  if (office.user?.id !== user?.id) return;
  list(
    "tickets",
    tickets.map(({ show, seats }) => `${titleOf(show)}, ${seatsText(seats)}`),
    user ? "None yet." : "Sign in to see them.",
  );
  list(
    "guests",
    guests.map(({ name, seats }) => `${name}, ${seatsText(seats)}`),
    "None yet.",
  );
  hall.yours = new Set(tickets.flatMap((ticket) => (ticket.show === show ? ticket.seats : [])));
  hall.draw();
}
