import { byId, create } from "./dom.js";

/** The seat map of one show. Its elements stay, so an update does not move the focus. */
export class Hall {
  free = new Set<number>();
  yours = new Set<number>();
  readonly #seats;

  constructor(
    readonly show: string,
    size: number,
  ) {
    this.#seats = Array.from({ length: size }, (_, index) => {
      const label = create("label", { textContent: String(index + 1) });
      const box = label.appendChild(create("input", { type: "checkbox", onchange: () => this.draw() }));
      return { number: index + 1, label, box };
    });
    byId("seats").replaceChildren(...this.#seats.map(({ label }) => label));
  }

  get chosen(): number[] {
    return this.#seats.filter(({ box }) => box.checked).map(({ number }) => number);
  }

  draw() {
    for (const { number, label, box } of this.#seats) {
      const state = this.yours.has(number) ? "yours" : this.free.has(number) ? "free" : "taken";
      box.disabled = state !== "free";
      box.checked &&= state === "free";
      box.ariaLabel = `Seat ${number}, ${state}`;
      label.className = `seat ${box.checked ? "chosen" : state}`;
    }
    byId("count").textContent = `${this.free.size} of ${this.#seats.length} seats are free`;
  }
}
