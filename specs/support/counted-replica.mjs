// A replica on the built package that counts its function calls. Arguments: the URL of NATS, and its name. It answers
// each message of its parent with the calls since the last one, and first hands over if the message is `close`.
import { Session } from 'node:inspector/promises';

const session = new Session();
session.connect();
await session.post('Profiler.enable');
await session.post('Profiler.startPreciseCoverage', { callCount: true });
const [{ defineKind, serve }, { assign, createMachine }] = await Promise.all([
  import('troupe/actors'),
  import('xstate'),
]);

const write = assign({
  text: ({ event, context }) => event.text ?? context.text,
  n: ({ context }) => context.n + 1,
});
const Page = defineKind({
  kind: 'Page',
  machine: createMachine({ context: { text: '', n: 0 }, on: { write: { actions: write } } }),
});
const [nats, name] = process.argv.slice(2);
const app = await serve({ nats, name, kinds: [Page] });

process.on('disconnect', () => process.exit());
process.on('message', async (message) => {
  if (message === 'close') await app.close();
  const { result } = await session.post('Profiler.takePreciseCoverage');
  const functions = result.flatMap(({ url, functions }) => (url.startsWith('file:') ? functions : []));
  process.send(functions.reduce((sum, { ranges }) => sum + ranges[0].count, 0));
});
process.send(0);
