import js from "@eslint/js";
import { defineConfig, globalIgnores } from "eslint/config";
import ts from "typescript-eslint";

// Tests have functions that run in Node.js, and others that run in the browser.
const GLOBALS = [
  "URL",
  "URLSearchParams",
  "AbortController",
  "console",
  "fetch",
  "axe",
  "document",
  "indexedDB",
  "innerWidth",
];

export default defineConfig(
  globalIgnores(["page/boxoffice.ts"]),
  js.configs.recommended,
  { languageOptions: { globals: Object.fromEntries(GLOBALS.map((name) => [name, false])) } },
  { files: ["**/*.ts"], extends: [ts.configs.strict, ts.configs.stylistic] },
);
