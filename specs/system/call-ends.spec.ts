// Failed calls and refused sends between two limited services, whose messages a host relays.
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { defineHandlers } from 'troupe/actors';
import { hostKinds } from '../../index.ts';
import { type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';

jest.setTimeout(90_000);

const directory = mkdtempSync('/tmp/troupe-call-ends-');
let cluster: RealCluster;

afterAll(async () => {
  expect(await cluster?.remove()).toEqual([]);
  rmSync(directory, { recursive: true, force: true });
});

async function hosted(definition: any, own: string, other: string) {
  const grant = ['--kind', `${own}.actors.troupe.dev`, '--sends', `${other}.actors.troupe.dev`];
  const { stdout } = await cluster.troupe(
    'credential',
    'create',
    own,
    ...grant,
    '--nats',
    join(directory, own),
  );
  return hostKinds({ definitions: [definition], contextFile: stdout.trim() });
}

test('a refusal returns to its sender, and a failed call is listed until a caller gets its error', async () => {
  let open = () => {};
  const gate = new Promise<void>((resolve) => (open = resolve));
  const Bank = defineHandlers({
    kind: 'Bank',
    state: {},
    mutations: { credit: ({ refuse }) => refuse('closed') },
    handlers: { pay: () => gate.then(() => Promise.reject(new Error('down'))) },
  });
  const Shop = defineHandlers({
    kind: 'Shop',
    state: { reason: '' },
    mutations: {
      give: ({ send }) => send(Bank, 'b', { onRefused: 'back' }).credit(),
      back: ({ state }, { reason }: { reason: string }) => (state.reason = reason),
    },
    handlers: { buy: ({ call }) => call(Bank, 'b').pay() },
  });
  cluster = await startRealCluster({ runtime: 'simulated' });
  await using banks = await hosted(Bank, 'banks', 'shops');
  await using shops = await hosted(Shop, 'shops', 'banks');
  await Shop.of(shops, 's').give();
  await shops.actor(Shop, 's').until(({ status }) => status.state.reason === 'closed');

  const pay = (withinMs?: number) => Bank.of(banks, 'b').pay(undefined, { requestId: 'r', withinMs });
  await expect(pay(300)).rejects.toMatchObject({ code: 'TIMEOUT' });
  open();
  await until('the call is listed', async () => (await cluster.client.failures())[0]);
  await expect(Shop.of(shops, 's').buy()).rejects.toMatchObject({ code: 'STEP_FAILED', message: 'down' });
  await expect(pay()).rejects.toMatchObject({ code: 'STEP_FAILED', message: 'down' });
  expect(await cluster.client.failures()).toEqual([]);
});
