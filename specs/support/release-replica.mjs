// A replica on the built package of a checkout. Arguments: the checkout, the NATS URL and the replica's name.
import { createRequire } from 'node:module';
import { resolve } from 'node:path';

const [checkout, servers, name] = process.argv.slice(2);
const require = createRequire(resolve(checkout, 'package.json'));
const { actorOf, defineKind, defineLog, serve } = require('troupe/actors');
const { assign, createMachine, sendTo } = require('xstate');

const log = defineLog();
const count = assign({ views: ({ context }) => context.views + 1 });
const Tally = defineKind({
  kind: 'Tally',
  machine: createMachine({ context: { views: 0 }, on: { view: { actions: count } } }),
  replies: { total: ({ context }) => context.views },
});
// Its text is large enough for format 5.
const Page = defineKind({
  kind: 'Page',
  log,
  machine: createMachine({
    context: { text: 'x'.repeat(9_000), views: 0 },
    on: {
      view: {
        actions: [
          count,
          sendTo(actorOf(Tally, 'all'), { type: 'view' }),
          log.append(({ event }) => event.id),
        ],
      },
    },
  }),
  replies: { view: ({ context }) => [context.text.length, context.views] },
});

const write = (...args) => process.send({ logged: args.filter((one) => typeof one === 'string').join(' ') });
const logger = { debug() {}, info() {}, warn: write, error: write };
const app = await serve({ nats: { servers }, name, kinds: [Page, Tally], logger }).catch((error) => error);
process.on('message', () => app.close().then(() => process.exit()));
process.on('disconnect', () => process.exit());
process.send({ started: true, error: app.message });
