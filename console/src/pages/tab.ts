// The properties that the page of a service gives to each of its tabs.

import type { Schema } from "../api";

export interface Props {
  name: string;
  details: Schema["Details"];
}
