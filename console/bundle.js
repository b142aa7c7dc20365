// Writes the files that the program embeds into the folder of the argument.

import { copyFileSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { argv } from "node:process";

import { build } from "esbuild";

const outdir = argv[2];
const { metafile } = await build({
  entryPoints: ["src/main.tsx", "src/style.css"],
  loader: { ".py": "text" },
  format: "esm",
  bundle: true,
  minify: true,
  legalComments: "none",
  metafile: true,
  outdir,
});
for (const name of ["index.html", "icon.svg"]) copyFileSync(join("src", name), join(outdir, name));

const packages = Object.keys(metafile.inputs).flatMap(
  (file) => /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(file)?.[0] ?? [],
);
const licenses = [...new Set(packages)].sort().map((folder) => {
  const file = readdirSync(folder).find((name) => /^licen[cs]e/i.test(name));
  return `${basename(folder)}\n\n${readFileSync(join(folder, file), "utf8").trim()}\n`;
});
writeFileSync(
  join(outdir, "licenses.txt"),
  ["The console contains these libraries.\n", ...licenses].join("\n---\n\n"),
);
