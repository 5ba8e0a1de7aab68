// Reads and exports of logs that take several ranges, also when 0.5.0 serves or has trimmed them.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { resolve } from 'node:path';
import { connectApp, defineHandlers, serve } from 'troupe/actors';
import { run } from '../../cli/run.ts';
import { processWorld } from '../../cli/world.ts';
import { npmEnvironment } from '../support/installed-package.ts';
import { editLog, Lines, linesOf } from '../support/log-kinds.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

jest.setTimeout(60_000);
const logger = { debug() {}, info() {}, warn() {}, error() {} };
const formerRelease = String(
  execFileSync(process.execPath, ['setup/last-release.mjs', '0.5.0'], { env: npmEnvironment() }),
).trim();
const Journal = defineHandlers({
  kind: 'Journal',
  state: {},
  log: Lines,
  publicLog: (line) => line,
  handlers: { edit: editLog },
});

async function startFormerRelease(url: string) {
  const args = ['specs/support/log-replica.mjs', resolve(formerRelease, 'dist/lib/actors.js'), url];
  const child = spawn(process.execPath, args, { stdio: ['pipe', 'pipe', 'inherit'] });
  await once(child.stdout, 'data');
  return {
    async [Symbol.asyncDispose]() {
      child.stdin.end();
      await once(child, 'exit');
    },
  };
}

async function exportLog(url: string, afterFirstLine = async () => {}) {
  const lines: any[] = [];
  const stdout = {
    isTty: false,
    write: (line: unknown) => void lines.push(JSON.parse(String(line))),
    drained: async () => (lines.length === 1 ? afterFirstLine() : undefined),
  };
  const signals = jest.spyOn(process, 'once').mockReturnValue(process);
  const world = processWorld('spec');
  signals.mockRestore();
  const io = { ...world.io, stdout, env: { TROUPE_SERVER: url } };
  expect(await run(['actor', 'export', 'journals', '--log'], { ...world, io })).toBe(0);
  return lines.map(({ value, droppedAfter }) => value?.trim() ?? { droppedAfter });
}

test('an export takes back the entries that the log drops meanwhile', async () => {
  await using nats = await userNats(JETSTREAM);
  await using app = await serve({ nats: nats.url, kinds: [Journal], logger });
  const { edit } = Journal.of(app, 'j');
  for (const line of linesOf(3, 100_000)) await edit([line]);
  const lines = await exportLog(nats.url, () => edit([{ after: 1 }, 'again']));
  expect(lines).toEqual(['1', '2', { droppedAfter: 1 }, 'again']);
});

test('exports, reads and pages get all ranges from 0.5.0', async () => {
  await using nats = await userNats(JETSTREAM);
  await using _former = await startFormerRelease(nats.url);
  await using web = await connectApp({ nats: nats.url, kinds: [Journal], logger });
  for (const line of linesOf(5, 100_000)) await Journal.of(web, 'j').edit([line]);
  expect(await exportLog(nats.url)).toEqual(linesOf(5, 0));
  const rest = { next: { before: 4, last: 1 } };
  expect(await web.actor(Journal, 'j').readLog({ last: 3 })).toMatchObject(rest);
  const handler = web.handler({ authorize: () => true });
  const response = await handler(new Request('http://localhost/actors/journals/j/log?last=3'));
  expect(await response.json()).toMatchObject(rest);
});

test('a log with drops is readable after 0.5.0 has trimmed it', async () => {
  await using nats = await userNats(JETSTREAM);
  const options = { nats: nats.url, kinds: [Journal], logger };
  {
    await using app = await serve(options);
    await Journal.of(app, 'j').edit(linesOf(20).flatMap((line) => [line, 'draft', { newest: 1 }]));
  }
  {
    await using _former = await startFormerRelease(nats.url);
    await using web = await connectApp(options);
    // It counts the drafts and one slot of runs too.
    await Journal.of(web, 'j').edit([{ through: 21 }, '21']);
  }
  await using _app = await serve(options);
  expect(await exportLog(nats.url)).toEqual(linesOf(11, 0, 11));
});
