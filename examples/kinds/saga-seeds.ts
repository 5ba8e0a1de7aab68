// Runs the saga in the simulation, with host crashes and lost messages.
// The arguments are the number of seeds and the first seed.
import { always, type ClusterState, eventually, simulate } from 'troupe/lab';
import { Transfer, Wallet } from './saga.ts';
import { audit, OPENING_CENTS, transferSpec, WALLETS } from './saga-audit.ts';

const TRANSFERS = 6;
const [count = 10, first = 1] = process.argv.slice(2).map(Number);

const manifest = (kind: string, name: string, spec: object) => ({
  apiVersion: 'actors.troupe.dev/v1',
  kind,
  metadata: { name },
  spec,
});

function createsNoMoney(cluster: ClusterState): boolean {
  const balances = cluster.list(Wallet).map(({ status }) => status.context.cents);
  return balances.reduce((sum, cents) => sum + cents, 0) <= WALLETS.length * OPENING_CENTS;
}

function isBalanced(cluster: ClusterState): boolean {
  const transfers = cluster.list(Transfer);
  audit(cluster.list(Wallet), transfers);
  return transfers.length === TRANSFERS;
}

const simulation = await simulate({
  definitions: [Wallet, Transfer],
  manifests: WALLETS.map((name) => manifest('Wallet', name, { cents: OPENING_CENTS })),
  scenario: {
    cluster: { nodes: 1, hosts: 2 },
    duration: '2m',
    endAfterSteps: true,
    faults: [
      ...Array.from({ length: TRANSFERS }, (_, index) => ({
        type: 'apply' as const,
        at: `${Math.floor(index / 2)}s`,
        objects: [manifest('Transfer', `t${index}`, transferSpec(index))],
      })),
      { type: 'host-crash', target: { kind: 'Transfer', state: 'depositing' }, at: '0s', duration: '2s' },
      { type: 'host-crash', target: { kind: 'Transfer', state: 'refunding' }, at: '0s', duration: '2s' },
      { type: 'message-loss', percent: 10, at: '0s', duration: '5s' },
      { type: 'message-duplication', percent: 10, at: '0s', duration: '5s' },
      { type: 'write-ack-loss', percent: 5, at: '0s', duration: '5s' },
    ],
    invariants: [],
  },
  invariants: [
    always('no money is created', createsNoMoney),
    eventually('every balance is explained', isBalanced, { within: '2m' }),
  ],
  seeds: Array.from({ length: count }, (_, index) => first + index),
});
console.log(simulation.summary);
for (const { type, hits } of simulation.faults) if (type !== 'apply') console.log(`${type}: ${hits} hits`);
