// The `call` and `send` of handlers in the simulation, while hosts crash, stop and join again.

import { always, eventually, runSeed } from '../../lab/index.ts';
import { PAYERS, transferKinds } from '../support/transfer-kinds.ts';
import { troupeScenario } from '../support/troupe-scenario.ts';

const scenario = troupeScenario({
  cluster: { nodes: 1, hosts: 3 },
  duration: '50s',
  steps: PAYERS.map((id) => ({
    type: 'send',
    object: `payer/${id}`,
    event: { type: 'transfer' },
    at: '1s',
  })),
  faults: [
    { type: 'invocation-delay', kind: 'Payer', delay: '15s', at: '0s', duration: '40s' },
    { type: 'host-crash', target: { kind: 'Bank', state: 'running' }, at: '4s', duration: '12s' },
    { type: 'host-restart', at: '20s', duration: '3s' },
    { type: 'host-crash', target: { kind: 'Payer', state: 'running' }, at: '12s', duration: '4s' },
    { type: 'host-crash', at: '28s', duration: '10s' },
    { type: 'message-duplication', percent: 5, at: '0s', duration: '40s' },
    { type: 'message-loss', percent: 2, at: '0s', duration: '40s' },
    { type: 'write-ack-loss', percent: 3, at: '0s', duration: '40s' },
  ],
});

test.each([1, 2, 3])('20 debits make 20 credits with seed %d', async (seed) => {
  let runs = 0;
  const { Payer, Bank } = transferKinds(() => runs++);
  const { explanation } = await runSeed({
    seed,
    scenario,
    objects: PAYERS.map((name) => ({ apiVersion: Payer.kind.apiVersion, kind: 'Payer', metadata: { name } })),
    definitions: [Payer, Bank],
    invariants: [
      always('no further credit', (cluster) => (cluster.get(Bank, 'main')?.status.state.credits ?? 0) <= 20),
      eventually('balanced', (cluster) => {
        expect(PAYERS.map((id) => cluster.get(Payer, id)?.status.state.debits)).toEqual(PAYERS.map(() => 1));
        expect(cluster.get(Bank, 'main')?.status.state).toEqual({ credits: 20, notices: 20, reminders: 20 });
      }),
    ],
  });
  expect(explanation).toEqual([]);
  expect(runs).toBeGreaterThan(25);
});
