// The part of the form that chooses the program: an example, the customer's files, or an image.

import { packTar } from "modern-tar";
import { useState } from "preact/hooks";

import clinic from "../../../examples/clinic/python/clinic.py";
import type { Description } from "../description";
import { uploadedPaths } from "../folder";
import { useIdentity } from "../hooks";
import { Choice, Field, Select } from "../parts";
import { bytes, counted, listed, readWords, shell } from "../words";

/** As the server's limits. */
const [BYTES_MAX, FILES_MAX] = [2 ** 30, 200_000];

const INTERPRETERS: Record<string, string[]> = {
  py: ["python3"],
  js: ["node"],
  mjs: ["node"],
  jar: ["java", "-jar"],
};

const NOTHING = {
  "application.builtin": "",
  "application.command": "",
  "application.image": "",
  "application.program": "",
};

/** Without the name of the chosen folder. */
const pathOf = (file: File) => file.webkitRelativePath.replace(/^[^/]*\//, "") || file.name;

const isArchive = (files: File[]) =>
  files.length === 1 && files.some((file) => /\.(tar|tgz|tar\.gz)$/i.test(file.name));

export async function archive(files: File[], description: Description): Promise<Blob> {
  const command = description.list("application.command");
  if (files.length > FILES_MAX || files.reduce((sum, file) => sum + file.size, 0) > BYTES_MAX) {
    throw new Error(`an upload has at most ${bytes(BYTES_MAX)} and ${counted(FILES_MAX, "file")}`);
  }
  if (isArchive(files) || command.length === 0) return new Blob(files);
  // A browser does not know which files are executable.
  const header = (file: File) => ({
    name: pathOf(file),
    size: file.size,
    mode: command[0] === `./${pathOf(file)}` ? 0o755 : 0o644,
  });
  return new Blob([await packTar(files.map((file) => ({ header: header(file), body: file })))]);
}

function guessCommand(files: File[]): string[] | undefined {
  const scripts = files.map(pathOf).filter((path) => /^(?!test)[^/]*\.(py|m?js|jar)$/.test(path));
  const main = scripts.find((path) => /^(main|app|index)\./.test(path)) ?? scripts[0];
  return main ? [...(INTERPRETERS[main.split(".").at(-1) ?? ""] ?? []), main] : undefined;
}

interface Props {
  description: Description;
  files: File[];
  /** Whether the service has a program, which stays if no file is chosen. */
  hasProgram: boolean;
  onChange: (description: Description, files: File[]) => void;
}

export function Program({ description, files, hasProgram, onChange }: Props) {
  const { interpreters, with_packages, with_index = [] } = useIdentity();
  const [typed, setTyped] = useState("");
  const [builtin, command] = [
    description.word("application.builtin"),
    description.list("application.command"),
  ];
  const [isClinic, setClinic] = useState(false);
  const kind = builtin || isClinic ? "example" : description.get("application.image") ? "image" : "files";
  const become = (key: string, value: unknown, files: File[] = []) => {
    setClinic(files.length > 0);
    onChange(description.with({ ...NOTHING, [`application.${key}`]: value }), files);
  };
  const examples: [string, string][] = [
    ["kv", "A key-value store"],
    ["bank", "A bank with accounts and transfers"],
  ];
  if (with_packages.includes("python3")) examples.push(["clinic", "A clinic in Python"]);
  const chooseExample = (name: string) =>
    name === "clinic"
      ? become("command", ["python3", "clinic.py"], [new File([clinic], "clinic.py")])
      : become("builtin", name);
  const choose = ({ currentTarget }: { currentTarget: HTMLInputElement }) => {
    const all = [...(currentTarget.files ?? [])];
    const uploaded = uploadedPaths(all.map(pathOf), with_index);
    const files = all.filter((file) => uploaded.has(pathOf(file)));
    // The same file may be chosen again, after an edit.
    currentTarget.value = "";
    const guess =
      kind === "files" &&
      !hasProgram &&
      !files.some((file) => command.includes(pathOf(file))) &&
      guessCommand(files);
    onChange(guess ? description.with({ "application.command": guess }) : description, files);
  };
  const chosen =
    files.length > 0 &&
    `${files.length === 1 ? (files[0]?.name ?? "") : counted(files.length, "file")}, ${bytes(files.reduce((sum, file) => sum + file.size, 0))}`;
  const interpreter = command[0] ?? "";
  const packages = with_index.includes(interpreter)
    ? `The offer installs the packages in ${interpreter === "node" ? "package.json" : "requirements.txt or pyproject.toml"}.`
    : with_packages.length > 0
      ? `The provider's ${listed(with_packages)} has packages; bring all others.`
      : "Bring all packages, also the SDK.";
  return (
    <fieldset>
      <legend>What should run?</legend>
      <div class="choices">
        <Choice
          group="program"
          label="An example"
          isOn={kind === "example"}
          onToggle={() => chooseExample("kv")}
        />
        <Choice
          group="program"
          label="My files"
          isOn={kind === "files"}
          onToggle={() => become("command", ["python3", "app.py"])}
        />
        <Choice
          group="program"
          label="An image"
          isOn={kind === "image"}
          onToggle={() => become("image", "image.tar")}
        />
      </div>
      {kind === "example" ? (
        <Select label="Example" value={builtin || "clinic"} options={examples} onValue={chooseExample} />
      ) : (
        <div class="row">
          <label class="button">
            {kind === "image" ? "Choose the file of docker save" : "Choose files"}
            <input type="file" multiple={kind === "files"} onChange={choose} />
          </label>
          {kind === "files" && (
            <label class="button">
              Choose a folder
              <input
                type="file"
                ref={(input) => input?.setAttribute("webkitdirectory", "")}
                onChange={choose}
              />
            </label>
          )}
          <p class="quiet" role="status">
            {chosen || (hasProgram ? "Without a file, the program stays." : "No file yet.")}
          </p>
        </div>
      )}
      {kind === "files" && !description.get("application.program") && (
        <Field
          label="Start it with"
          hint={`It begins with ${interpreters.join(", ")} or ./FILE. ${packages} ${isArchive(files) ? "An archive is uploaded whole." : "Hidden files, virtual environments and *.key stay here."}`}
          value={shell(readWords(typed)) === shell(command) ? typed : shell(command)}
          onValue={(line) => {
            setTyped(line);
            onChange(description.with({ "application.command": readWords(line) }), files);
          }}
        />
      )}
    </fieldset>
  );
}
