// Rotates and revokes every key while the clients write, and restores a backup that was taken afterwards.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  type ApiLogin,
  adminLogin,
  createDurableConsumer,
  durableConsumer,
  https,
  natsLogin,
  statusOf,
} from '../key-rotation.ts';
import { type Machine, WAIT } from './machine.ts';
import type { Observer } from './observer.ts';

const PLANNED = { planned: true };
const MARKER = '/api/v1/namespaces/default/configmaps';

const keyFileOf = ({ directory }: Machine, name: string) => `${directory}-${name}.key`;

/** Creates a key file for this machine, and returns the flag that selects it. */
export function newStoreKey(machine: Machine, name: string): string[] {
  writeFileSync(keyFileOf(machine, name), randomBytes(32).toString('base64'), { mode: 0o600 });
  return ['--encryption-key-file', keyFileOf(machine, name)];
}

/** Copies of the administrator's credentials, as a user would hold them. */
function copiesOf({ directory }: Machine): { api: ApiLogin; nats: string } {
  return { api: adminLogin(directory), nats: readFileSync(join(directory, 'nats/admin.creds'), 'utf8') };
}

/** Asserts that every machine's API and the NATS servers accept the copies, or that all refuse them. */
async function check(
  machines: readonly Machine[],
  { api, nats }: ReturnType<typeof copiesOf>,
  verdict: 'accepted' | 'refused',
): Promise<void> {
  for (const { directory, name } of machines) {
    const found = [
      await statusOf({ ...api, server: adminLogin(directory).server }),
      await natsLogin(directory, nats, join(directory, '..')),
    ];
    const expected = verdict === 'accepted' ? [200, 'ok'] : [401, 'UNAUTHORIZED'];
    assert.deepEqual(found, expected, `${name}: the credentials must be ${verdict}, but got ${found}`);
  }
}

/** The commands run on the machines in turn. */
export async function rotateClusterKeys(machines: readonly Machine[], observer: Observer): Promise<void> {
  const on = (index: number) => machines[index % machines.length]!;
  observer.follow(on(0));
  const before = copiesOf(on(0));
  await observer.stage('keys rotate all', () => on(1).must(['keys', 'rotate', 'all']), PLANNED);
  await check(machines, before, 'accepted');
  // Without --force, pods get two minutes to read their new tokens.
  await observer.stage('keys retire all', () => on(2).must(['keys', 'retire', 'all', '--force']), PLANNED);
  await check(machines, before, 'refused');
  const rotated = copiesOf(on(0));
  await check(machines, rotated, 'accepted');
  await observer.stage('revocation of admin', () => on(1).must(['credential', 'revoke', 'admin']), PLANNED);
  await check(machines, rotated, 'refused');
  await check(machines, copiesOf(on(2)), 'accepted');
}

export async function rotateStoreKeys(machines: readonly Machine[], observer: Observer): Promise<void> {
  const { directory } = machines[0]!;
  await createDurableConsumer(directory, machines.length);
  const rotateEach = async () => {
    for (const machine of machines) {
      await machine.must(['keys', 'rotate', 'encryption', ...newStoreKey(machine, 'second')]);
      rmSync(keyFileOf(machine, 'first'));
      await machine.untilHealthy(machines.length);
    }
  };
  await observer.stage('keys rotate encryption', rotateEach, PLANNED);
  assert.equal((await durableConsumer(directory)).num_pending, 1);
}

/** Erases all members, and restores a backup with keys on one. Its kubeconfig and NATS credentials must still work. */
export async function restoreWithKeys(machines: readonly Machine[], folder: string): Promise<void> {
  const machine = machines.at(-1)!;
  const copies = copiesOf(machine);
  const key = ['--encryption-key-file', keyFileOf(machine, 'second')];
  const file = join(folder, 'rotated.backup');
  assert.equal((await https(copies.api, MARKER, { metadata: { name: 'marker' } })).status, 201);
  await machine.must(['backup', file, '--keys']);
  await Promise.all(machines.map((one) => one.must(['down', '--yes'])));
  await machine.must(['restore', file, '--yes', ...key]);
  const own = ['--node', machine.name, '--runtime', 'simulated', '--listen', machine.address];
  await machine.must(['up', '--detach', ...own, ...machine.apiListen, ...WAIT]);
  await check([machine], copies, 'accepted');
  assert.equal((await https(copies.api, `${MARKER}/marker`)).status, 200);
  console.log('ok   restore of a backup with the rotated keys');
}
