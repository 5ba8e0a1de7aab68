// A program whose handler does not await its callbacks. With an argument, one of them also has a bug of its own.
import { setTimeout } from 'node:timers/promises';
import { defineHandlers, defineLog, serve } from '../../library/actors/index.ts';

const Wallet = defineHandlers({
  kind: 'Wallet',
  state: {},
  mutations: { deny: ({ refuse }) => refuse('no') },
});
let resume!: () => void;
const resumed = new Promise<void>((resolve) => {
  resume = resolve;
});
function fail(): never {
  throw new Error(process.argv[2]);
}

const Shop = defineHandlers({
  kind: 'Shop',
  state: { paid: 0 },
  log: defineLog(),
  handlers: {
    async pay({ state, call, log, refuse }) {
      const deny = async () => await call(Wallet, 'ada').deny();
      void deny();
      const write = () => void state.paid++;
      for (const use of [deny, write, () => log.read(), () => refuse('no')]) void resumed.then<unknown>(use);
      void resumed.then(() => {
        process.nextTick(write);
        if (process.argv[2] === 'an exception') process.nextTick(fail);
      });
      void resumed.then(deny).catch(({ code }) => {
        console.log(`caught ${code}`);
        if (process.argv[2] === 'a rejection') fail();
      });
    },
  },
});

async function main() {
  const logger = { debug() {}, info() {}, warn() {}, error() {} };
  await using app = await serve({ kinds: [Wallet, Shop], time: 'virtual', logger });
  await Shop.of(app, 'a').pay();
  await app.advance('5s');
  resume();
  await setTimeout(50);
  const reasons = (await app.failures()).map(({ reason }) => reason);
  console.log(`${reasons}, ${process.listenerCount('unhandledRejection')} listeners`);
}

void main();
