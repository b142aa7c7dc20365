import js from "@eslint/js";
import { defineConfig, globalIgnores } from "eslint/config";
import ts from "typescript-eslint";

export default defineConfig(
  globalIgnores(["**/generated"]),
  js.configs.recommended,
  // Tests have functions that run in Node.js, and others that run in the browser.
  { files: ["test/*"], languageOptions: { globals: { axe: false, document: false, innerWidth: false } } },
  {
    files: ["**/*.{ts,tsx}"],
    extends: [ts.configs.recommendedTypeChecked, ts.configs.stylistic],
    languageOptions: { parserOptions: { projectService: true, tsconfigRootDir: import.meta.dirname } },
  },
);
