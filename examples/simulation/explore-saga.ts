// Explores the saga: `troupe sim explore examples/simulation/explore-saga.ts`. No transfer may create or lose money.
import type { ExploredApp } from 'troupe/lab';
import { Transfer, Wallet } from '../kinds/saga.ts';

const saga: ExploredApp = {
  kinds: [Wallet, Transfer],
  ids: { Transfer: ['t1', 't2', 't3', 't4'] },
  events: { Wallet: [] },
  specs: {
    Wallet: [{ cents: 100 }],
    Transfer: [
      ({ pick }) => ({ from: pick(['a', 'b']), to: pick(['a', 'b', 'nobody']), cents: pick([0, 30, 80]) }),
    ],
  },
  atRest({ actors }): true | string {
    const gain = actors<{ cents: number }>('Wallet').reduce(
      (sum, { context }) => sum + context.cents - 100,
      0,
    );
    return gain === 0 || `the wallets have gained ${gain} cents`;
  },
};

export default saga;
