// What a user reads on a system that cannot run a local store.
import { findServer } from '../../../messaging/nats-server/binary.ts';
import { installAdvice } from '../../../messaging/nats-server/install-advice.ts';
import { openLocalStore } from '../../../messaging/nats-server/local-store.ts';
import { silentTrace, systemClock } from '../../../messaging/system/index.ts';

test.each([
  ['darwin', '', 501, /^run "brew install nats-server", or download/],
  ['linux', 'ID=debian', 0, /^run "apt-get install nats-server"/],
  [
    'linux',
    'ID=pop\nID_LIKE="ubuntu debian"',
    1000,
    /^run "troupe doctor --fix" .* or "sudo apt-get install nats-server"/,
  ],
  ['linux', 'ID=alpine', 0, /^run "apk add nats-server"/],
  ['linux', 'ID=other', 0, /^download it from https:/],
])('the advice on %s with %j', (platform, release, uid, expected) => {
  expect(installAdvice(platform, release, uid)).toMatch(expected);
});

test('a missing nats-server gives the advice for this system', () => {
  expect(() => findServer({}, [])).toThrow(installAdvice());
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
