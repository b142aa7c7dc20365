// Text from the service enters the page only as text.

export function byId(id: string): HTMLElement {
  const element = document.getElementById(id);
  if (!element) throw new Error(`the page has no element #${id}`);
  return element;
}

export function valueOf(id: string): string {
  return (byId(id) as HTMLInputElement).value.trim();
}

export function create<Tag extends keyof HTMLElementTagNameMap>(
  tag: Tag,
  properties: Partial<HTMLElementTagNameMap[Tag]>,
): HTMLElementTagNameMap[Tag] {
  return Object.assign(document.createElement(tag), properties);
}

export function list(id: string, rows: string[], otherwise: string) {
  byId(id).replaceChildren(
    ...(rows.length > 0 ? rows : [otherwise]).map((textContent) => create("li", { textContent })),
  );
}

export function report(error: unknown) {
  byId("notice").textContent = "";
  byId("problem").textContent = error instanceof Error ? error.message : "";
}

/** Runs one action at a time, and shows its result or its failure. */
export function on(id: string, type: "click" | "submit", action: () => Promise<unknown>) {
  let isBusy = false;
  byId(id).addEventListener(type, (event) => {
    event.preventDefault();
    if (isBusy) return;
    isBusy = true;
    report(undefined);
    byId("notice").textContent = "One moment…";
    void action()
      .then((result) => (byId("notice").textContent = typeof result === "string" ? result : ""), report)
      .finally(() => (isBusy = false));
  });
}
