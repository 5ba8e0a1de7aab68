// Stands in for `nats req` and `nats kv get`, since Debian does not package that command. It reads the same context, and
// uses the official client.
import { readFileSync } from 'node:fs';
import { Kvm } from '@nats-io/kv';
import { connect, credsAuthenticator } from '@nats-io/transport-node';

const { HOME, NATS_CONTEXT } = process.env;
const { url, creds } = JSON.parse(readFileSync(`${HOME}/.config/nats/context/${NATS_CONTEXT}.json`, 'utf8'));
const nats = await connect({ servers: url, authenticator: credsAuthenticator(readFileSync(creds)) });
const [command, ...args] = process.argv.slice(2);
if (command === 'req') console.log((await nats.request(args[0], args[1], { timeout: 5_000 })).string());
else if (command === 'kv' && args[0] === 'get') {
  const bucket = await new Kvm(nats).open(args[1]);
  console.log((await bucket.get(args[2])).string());
} else throw new Error(`unknown command: ${command}`);
await nats.close();
