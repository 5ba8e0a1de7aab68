// The state directories and backups that releases wrote on a real node. specs/README.md describes the archives.
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { type IsolatedMachine, startIsolatedMachine } from '../isolated-machine.ts';

export const archiveOf = (version: string): string => join(import.meta.dirname, `${version}.tgz`);

export const RELEASED_STATES = readdirSync(import.meta.dirname)
  .filter((name) => name.endsWith('.tgz'))
  .map((name) => name.slice(0, -'.tgz'.length));

/** Volumes have absolute paths, so an archive is unpacked where it was written. The state directory is `dev` there. */
export const homeOf = (version: string): string => `/srv/${version}`;

/** A machine with its own /srv, and with the address that the archives have. */
export async function startStateMachine(): Promise<IsolatedMachine> {
  const machine = await startIsolatedMachine();
  await machine.run(`ip link add eth0 type veth peer name far; ip link set far up; ip link set eth0 up
    ip address add 192.0.2.10/24 dev eth0; ip route add default dev eth0
    mkdir srv; mount --bind srv /srv`);
  return machine;
}

/** Resolves to the state directory. */
export async function unpackState(machine: IsolatedMachine, version: string): Promise<string> {
  await machine.run(`mkdir -p ${homeOf(version)}; tar -xzf '${archiveOf(version)}' -C ${homeOf(version)}`);
  return `${homeOf(version)}/dev`;
}

/** Sends requests in the application account of a running cluster, and resolves to the last reply. */
export async function askStream(
  machine: IsolatedMachine,
  command: string,
  directory: string,
  subjects: readonly string[],
): Promise<any> {
  const folder = await machine.run('mktemp -d -p "$PWD"');
  await machine.run(
    `${command} credential create orders --publish orders --stream ORDERS --nats ${folder} --directory ${directory}`,
  );
  const program = `
    const { connect, credsAuthenticator } = require('@nats-io/transport-node');
    const { url, creds, inbox_prefix: inboxPrefix } = require('${folder}/context.json');
    const authenticator = credsAuthenticator(require('node:fs').readFileSync(require('node:path').resolve('${folder}', creds)));
    connect({ servers: url, authenticator, inboxPrefix }).then(async (nats) => {
      for (const subject of ${JSON.stringify(subjects)})
        console.log((await nats.request(subject, '', { timeout: 60_000 })).string());
      await nats.close();
    });`;
  const replies = await machine.run(`cd '${import.meta.dirname}'; '${process.execPath}'`, program);
  return JSON.parse(replies.split('\n').at(-1)!);
}
