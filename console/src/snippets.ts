// One call of a service in each language.

import { shell } from "./words";

interface Call {
  name: string;
  line: string;
  words: string[];
}

const GATEWAY = '"http://127.0.0.1:8080"';

/** A typed line has no control characters, so its string in JSON is one in all these languages. */
const literals = (words: string[]) => words.map((word) => JSON.stringify(word)).join(", ");

export const SNIPPETS = {
  Python: ({ words }: Call) => `from smrcloud.client import Client

print(Client(${GATEWAY}).call(${literals(words)}))`,

  TypeScript: ({ words }: Call) => `import { Client } from "smrcloud/client";

const client = new Client(${GATEWAY});
console.log((await client.call([${literals(words)}])).text);`,

  Go: ({ words }: Call) => `import "github.com/smrcloud/smrcloud/sdk/go/client"

service, err := client.New(${GATEWAY})
if err != nil {
	log.Fatal(err)
}
fmt.Println(service.Call(context.Background(), ${literals(words)}))`,

  Java: ({ words }: Call) => `import io.smrcloud.client.Client;

var client = new Client(URI.create(${GATEWAY}));
System.out.println(client.call(${literals(words)}));`,

  Rust: ({ name, line }: Call) => `use smr::client::{Client, Config, IdentityKey};

// \`seed\` has the 32 bytes whose digits are in client.key.
let descriptor = serde_json::from_slice(&std::fs::read("${name}.json")?)?;
let client = Client::connect(descriptor, IdentityKey::from_seed(&seed), Config::default())?;
let answer = client.call(${literals([line])}.into()).await?;
println!("{}", String::from_utf8_lossy(&answer.outcome));`,

  curl: ({ line }: Call) =>
    shell(["curl", "--json", JSON.stringify({ command: line }), "http://127.0.0.1:8080/v1/call"]),
};
