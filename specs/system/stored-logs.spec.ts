// The export of a log that takes several ranges.
import { defineHandlers, serve } from 'troupe/actors';
import { run } from '../../cli/run.ts';
import { processWorld } from '../../cli/world.ts';
import { editLog, Lines, linesOf } from '../support/log-kinds.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

jest.setTimeout(60_000);
const logger = { debug() {}, info() {}, warn() {}, error() {} };
const Journal = defineHandlers({
  kind: 'Journal',
  state: {},
  log: Lines,
  publicLog: (line) => line,
  handlers: { edit: editLog },
});

async function exportLog(url: string, afterFirstLine: () => Promise<void>) {
  const lines: any[] = [];
  const stdout = {
    isTty: false,
    write: (line: unknown) => void lines.push(JSON.parse(String(line))),
    drained: async () => (lines.length === 1 ? afterFirstLine() : undefined),
  };
  const signals = jest.spyOn(process, 'once').mockReturnValue(process);
  const world = processWorld();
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
