// What a user reads on a system that cannot run a local store.
import { findServer } from '../../../messaging/nats-server/binary.ts';
import { openLocalStore } from '../../../messaging/nats-server/local-store.ts';
import { silentTrace, systemClock } from '../../../messaging/system/index.ts';

test('a missing nats-server gives advice', () => {
  expect(() => findServer({}, [])).toThrow('run "troupe doctor --fix"');
});

test('Windows is refused with the alternatives', async () => {
  const { platform } = process;
  Object.defineProperty(process, 'platform', { value: 'win32' });
  const opened = openLocalStore({
    directory: 'data',
    clock: systemClock(),
    trace: silentTrace,
    environment: {},
  });
  Object.defineProperty(process, 'platform', { value: platform });
  await expect(opened).rejects.toThrow('not supported on Windows: use WSL');
});
