// The files of a chosen folder that belong into its upload.

/** Hidden files and client keys are secrets as a rule. */
const LEFT_OUT = /(^|\/)(\.(?!bin\/)[^/]+|__pycache__|venv|[^/]*\.key)(\/|$)/;

/** `withIndex` has the interpreters for which the offer installs packages. */
export function uploadedPaths(paths: string[], withIndex: string[]): Set<string> {
  // Installed packages may have paths and native code of this machine.
  const installed = paths.flatMap((path) => /^(.+\/)pyvenv\.cfg$/.exec(path)?.[1] ?? []);
  if (withIndex.includes("node") && paths.includes("package.json")) installed.push("node_modules/");
  return new Set(
    paths.filter((path) => !LEFT_OUT.test(path) && !installed.some((it) => path.startsWith(it))),
  );
}
