// `serve` and `startCluster` continue in the directories that each release since 0.12 wrote for them.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startCluster } from 'troupe';
import { defineHandlers, defineKind, invocationOf, serve, upgradeState } from 'troupe/actors';
import { createMachine, fromPromise } from 'xstate';
import { until } from '../support/real-cluster.ts';

const ARCHIVES = join(import.meta.dirname, '../support/released-directories');
const logger = { debug() {}, info() {}, warn() {}, error() {} };
jest.setTimeout(120_000);

const scale = (name: string, factor: number) =>
  upgradeState({
    name,
    up: (state: any) => ({ ...state, price: state.price * factor }),
    down: (state: any) => ({ ...state, price: state.price / factor }),
  });

/** The stored actors have had the first two upgrades, which had no names. */
const Plan = defineHandlers({
  kind: 'Plan',
  state: { price: 0, credits: 0, since: '' },
  upgrades: [scale('double', 2), scale('triple', 3), scale('quintuple', 5)],
  requestIds: { retention: 3e12 },
  mutations: { credit: ({ state }, amount: number) => (state.credits += amount) },
  queries: { read: ({ state }) => state },
});

let keys: string[];
const Order = defineKind({
  kind: 'Order',
  machine: createMachine({
    initial: 'charging',
    states: {
      charging: {
        invoke: {
          id: 'charge',
          src: fromPromise(({ self }) => {
            keys.push(invocationOf(self).key);
            return new Promise(() => {});
          }),
        },
        on: { poke: { actions: () => {} } },
      },
    },
  }),
});

async function expectActors(app: Parameters<typeof Plan.of>[0], key: string): Promise<void> {
  const ada = Plan.of(app, 'ada');
  expect(await ada.credit(1, { requestId: 'credit-1' })).toBe(2);
  expect(await ada.credit(1, { requestId: 'new' })).toBe(4);
  expect(await ada.read()).toEqual({ price: 7 * 2 * 3 * 5, credits: 4, since: 'May' });
  expect(await until('the invocation runs again', () => keys[0])).toBe(key);
}

describe.each(readdirSync(ARCHIVES).filter((name) => name.endsWith('.tgz')))('%s', (archive) => {
  let home: string;
  let expected: any;
  beforeEach(() => {
    keys = [];
    home = mkdtempSync(join(tmpdir(), 'troupe-directories-'));
    execFileSync('tar', ['-xzf', join(ARCHIVES, archive), '--no-same-owner', '-C', home]);
    expected = JSON.parse(readFileSync(join(home, 'expected.json'), 'utf8'));
  });
  afterEach(() => rmSync(home, { recursive: true, force: true }));

  test('the directory of serve opens whole', async () => {
    await using app = await serve({
      directory: join(home, 'service'),
      kinds: [Plan, Order],
      logger,
      drain: 0,
    });
    await expectActors(app, expected.keys.serve);
  });

  test('the directory of startCluster opens whole', async () => {
    const directory = join(home, 'cluster');
    await using cluster = await startCluster({ directory, definitions: [Plan, Order], logger });
    await expectActors(cluster, expected.keys.startCluster);
    for (const [plural, items] of Object.entries<any[]>(expected.objects)) {
      expect(items).not.toEqual([]);
      expect((await cluster.resource(plural).list()).items).toMatchObject(
        items.map(({ metadata: { name, uid }, spec, data }) => ({
          metadata: { name, uid },
          ...(spec ? { spec } : { data }),
        })),
      );
    }
  });
});
