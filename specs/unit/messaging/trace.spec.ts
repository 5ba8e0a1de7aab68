import { ManualClock } from '../../../messaging/memory/index.ts';
import { jsonTrace, silentTrace } from '../../../messaging/system/index.ts';

test('writes one JSON line with its fields for each entry at or above the level', () => {
  let written = '';
  const sink = { write: (more: string) => (written += more) };
  const trace = jsonTrace({ sink, clock: new ManualClock(0), level: 'info' }).with({ host: 'h1' });
  trace.log('debug', 'left out');
  trace.log('warn', 'two\nlines', { error: new TypeError('bad'), size: 1n });
  const circular: Record<string, unknown> = {};
  circular.self = circular;
  trace.log('error', 'still written', { circular });
  silentTrace.with({ a: 1 }).log('error', 'never');
  expect(written).toBe(
    '{"time":"1970-01-01T00:00:00.000Z","level":"warn","message":"two\\nlines","host":"h1",' +
      '"error":"TypeError: bad","size":"1"}\n' +
      '{"time":"1970-01-01T00:00:00.000Z","level":"error","message":"still written"}\n',
  );
});

test("a field named message does not replace the entry's message", () => {
  const write = jest.fn();
  jsonTrace({ sink: { write }, clock: new ManualClock(0) }).log('warn', 'it failed', { message: 'no space' });
  expect(JSON.parse(write.mock.calls[0]![0])).toMatchObject({ message: 'it failed', detail: 'no space' });
});
