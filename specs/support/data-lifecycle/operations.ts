// Every operation on a store, with the commands of the manual. A new one gets an entry in OPERATIONS.
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { StreamState } from '@nats-io/jetstream';
import { CLEANER_LIMITS } from '../../../actors/runtime/index.ts';
import { streamFolder } from '../../../daemon/store/maintenance.ts';
import { ORIGIN_HEADER } from '../../../messaging/copies.ts';
import type { Random } from '../../../messaging/ports.ts';
import { writeFillers } from '../copies.ts';
import type { Machine } from '../members/machine.ts';
import { newStoreKey } from '../members/rotation.ts';
import type { Run } from './run.ts';
import { eventually, NEW_FLAGS, STORE, TODAY } from './site.ts';
import { newerVolumes } from './volume-snapshots.ts';

/** A tombstone waits for 150 s, and so does each MiB of originals if the cleaner cannot see every disk. */
const CLEANED_MS = 720_000;

/** What decides which operations are possible. */
export interface Shape {
  readonly hasOwnServer: boolean;
  readonly machines: number;
  readonly isEncrypted: boolean;
}

interface Operation {
  /** The change of the shape, or false if the operation does not apply to it. */
  changes(shape: Shape): Partial<Shape> | false;
  apply(run: Run): Promise<void>;
}

async function restart(run: Run, signal: NodeJS.Signals, end: (machines: Machine[]) => Promise<unknown>) {
  const { site } = run;
  const machines =
    site.machines.length === 3 ? run.pick([site.machines, [run.pick(site.machines)]]) : site.machines;
  if (run.pick([true, false])) await site.endService(signal);
  await end(machines);
  await site.ownServer?.end(signal);
  if (site.ownUrl) await site.startOwnServer();
  await site.start(machines);
}

/** Changes a byte of the newest record. A block ends with that record's checksum. */
async function damage({ directory }: Machine): Promise<void> {
  const folder = join((await streamFolder({ directory: join(directory, 'nats'), cluster: 'dev' }))!, 'msgs');
  const blocks = readdirSync(folder).filter((name) => name.endsWith('.blk'));
  const file = join(folder, `${Math.max(...blocks.map((name) => Number.parseInt(name, 10)))}.blk`);
  const bytes = readFileSync(file);
  bytes[bytes.length - 20]! ^= 1;
  writeFileSync(file, bytes);
}

const loseDisk = async ({ directory }: Machine) =>
  rmSync(join(directory, 'nats/jetstream'), { recursive: true });

/** Looks for the first message of the declared stream in the server's files. */
const hasPlaintext = ({ directory }: Machine) =>
  spawnSync('grep', ['-rq', 'order-1-0', join(directory, 'nats')]).status === 0;

export const OPERATIONS: Record<string, Operation> = {
  // Every sequence starts with it.
  upgrade: {
    changes: () => false,
    async apply({ site }) {
      site.checkout = TODAY;
      for (const machine of site.machines) {
        await site.stop([machine]);
        machine.main = join(TODAY, 'dist/bin/main.js');
        await site.start([machine], ...(machine === site.machines[0] ? NEW_FLAGS : []));
      }
      await site.endService();
    },
  },

  // It follows the upgrade of an aged store, so that the other operations meet copies.
  clean: {
    changes: () => false,
    async apply(run) {
      const { site } = run;
      await site.startService();
      await using clients = await site.connect();
      const { streams } = clients.cluster;
      const state = async () => (await streams.info(STORE)).state;
      const { first_seq: first, last_seq: last } = await state();
      const kill = async () => {
        await site.endService('SIGKILL');
        await OPERATIONS.kill!.apply(run);
        await site.startService();
      };
      await writeFillers(clients.cluster.jetstream(), CLEANER_LIMITS.removed + 1_000);
      await eventually(async () => {
        const stored = await streams.getMessage(STORE, { last_by_subj: '$KV.troupe_dev.clusters._.dev' });
        expect(stored!.header.has(ORIGIN_HEADER)).toBe(true);
      }, CLEANED_MS);
      const untilMoved = () =>
        eventually(async () => expect((await state()).first_seq).toBeGreaterThan(first), CLEANED_MS);
      if (site.machines.length === 3) {
        // The leader misses the removal of the originals, and catches up with a stream whose start has moved.
        const leader = await eventually(async () => {
          const { cluster } = await streams.info(STORE);
          const leaders = site.machines.filter(({ name }) => cluster?.leader?.includes(name));
          expect(leaders).toHaveLength(1);
          return leaders[0]!;
        });
        await leader.crash();
        await untilMoved();
        await site.start([leader]);
      } else await kill().then(untilMoved);
      await kill();
      const isClean = ({ first_seq, num_deleted = 0 }: StreamState) =>
        first_seq > last || num_deleted <= CLEANER_LIMITS.removed;
      await eventually(async () => expect(isClean(await state())).toBe(true), CLEANED_MS);
    },
  },

  stop: {
    changes: () => ({}),
    apply: (run) => restart(run, 'SIGTERM', (machines) => run.site.stop(machines)),
  },

  kill: {
    changes: () => ({}),
    apply: (run) => restart(run, 'SIGKILL', (machines) => Promise.all(machines.map((one) => one.crash()))),
  },

  adopt: {
    changes: ({ machines }) => machines === 0 && { machines: 1 },
    apply: ({ site }) => site.startFirstMachine(),
  },

  grow: {
    changes: ({ hasOwnServer, machines }) => !hasOwnServer && machines < 3 && { machines: 3 },
    async apply({ site }) {
      // The first invitation changes the server's address.
      if (site.machines.length === 1) await site.endService();
      const invitation = await site.troupe('member', 'invite', '--listen', site.machines[0]!.address);
      while (site.machines.length < 3) {
        const machine = site.newMachine();
        site.machines.push(machine);
        const { code, stderr } = await machine.join(
          invitation,
          site.isEncrypted ? newStoreKey(machine, 'first') : [],
        );
        if (code !== 0) throw new Error(`${machine.name} did not join: ${stderr}`);
      }
      await site.untilHealthy();
    },
  },

  remove: {
    changes: ({ machines }) => machines === 3 && { machines: 2 },
    async apply(run) {
      const { site } = run;
      const leaving = run.pick(site.machines);
      // The service may use the credential of this machine.
      await site.endService();
      site.machines = site.machines.filter((machine) => machine !== leaving);
      await site.troupe('member', 'remove', leaving.name);
      await leaving.must(['down', '--yes']);
      await site.untilHealthy();
    },
  },

  reset: {
    changes: ({ machines }) => machines > 1 && { machines: 1 },
    async apply(run) {
      const { site } = run;
      await site.endService();
      // A reset keeps only the writes that have reached the survivor.
      await site.untilHealthy();
      const survivor = run.pick(site.machines);
      await Promise.all(site.machines.filter((machine) => machine !== survivor).map((lost) => lost.crash()));
      site.machines = [survivor];
      await site.troupe('member', 'reset', '--yes');
      await survivor.untilHealthy(1);
    },
  },

  rebuild: {
    changes: ({ machines }) => machines === 3 && {},
    async apply(run) {
      const machine = run.pick(run.site.machines);
      await run.site.stop([machine]);
      await run.pick([damage, loseDisk])(machine);
      await run.site.start([machine]);
    },
  },

  restore: {
    changes: () => ({}),
    async apply(run) {
      const { site, model } = run;
      const file = join(site.root, 'dev.backup');
      await site.troupe('backup', file);
      const { records, streams, usage } = structuredClone(model);
      await run.round();
      if (site.ownUrl || run.pick([true, false])) await site.endService();
      // Several members keep running.
      const stopped = site.machines.length === 1 ? site.machines : [];
      await site.stop(stopped);
      await site.troupe('restore', file, '--yes', ...(site.ownUrl ? [] : ['--replace-streams']));
      await site.start(stopped);
      if (records.storage)
        Object.assign(records.storage, newerVolumes(records.storage, model.records.storage));
      // On the user's own server, a restore leaves the streams that exist.
      Object.assign(model, { records }, !site.ownUrl && { streams, usage });
    },
  },

  encrypt: {
    changes: ({ hasOwnServer, machines, isEncrypted }) =>
      !hasOwnServer && machines === 1 && !isEncrypted && { isEncrypted: true },
    async apply({ site }) {
      await site.stop(site.machines);
      expect(hasPlaintext(site.machines[0]!)).toBe(true);
      await site.start(site.machines, ...newStoreKey(site.machines[0]!, 'first'));
      expect(hasPlaintext(site.machines[0]!)).toBe(false);
      site.isEncrypted = true;
    },
  },

  rotate: {
    changes: ({ hasOwnServer }) => !hasOwnServer && {},
    async apply(run) {
      const { site } = run;
      await site.troupe('keys', 'rotate', 'all');
      await site.endService();
      await site.troupe('keys', 'retire', 'all', '--force');
      await site.untilHealthy();
      if (!site.isEncrypted) return;
      const machine = run.pick(site.machines);
      await machine.must(['keys', 'rotate', 'encryption', ...newStoreKey(machine, run.random.token(6))]);
      await site.untilHealthy();
    },
  },
};

/** Draws a sequence. Each step is one of the possible operations that have run least often. */
export function drawOperations(random: Random, start: Shape, length: number): string[] {
  const names = ['upgrade'];
  const runs = (name: string) => names.filter((one) => one === name).length;
  for (let shape = start; names.length < length; ) {
    const possible = Object.keys(OPERATIONS).filter((name) => OPERATIONS[name]!.changes(shape));
    const rarest = possible.filter((name) => runs(name) === Math.min(...possible.map(runs)));
    const name = rarest[random.below(rarest.length)]!;
    shape = { ...shape, ...OPERATIONS[name]!.changes(shape) };
    names.push(name);
  }
  return names;
}
