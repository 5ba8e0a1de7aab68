// An actor that has dropped a client's session rejects its writes as stale, and the client retries with a new stamp.
// The caller never sees this internal 410 error.
import { staleStamp, withStampAge } from '../../../messaging/outcome.ts';
import { parseStamp } from '../../../messaging/session.ts';
import { podOf, ScriptedApi } from './scripted-api.ts';

const STALE = staleStamp('pods.default.m', 7);

/** Runs `refuse` when the second copy arrives, 1.6 s after the first. A copy with a renewed stamp succeeds. */
function outcomeAfter(refuse: (rig: ScriptedApi) => void) {
  const rig = new ScriptedApi();
  rig.script = ({ respond, stamp }) => {
    if (rig.requests.length === 2) refuse(rig);
    if (parseStamp(stamp!).since === 7) respond(podOf('m', 8));
  };
  return rig.clock.until(rig.client.patch('pods', 'm', {})).then(
    () => 'applied',
    ({ code }) => code,
  );
}

test('a write is sent again if each of its copies is rejected for a stale stamp, in any order', async () => {
  const refuse = ({ requests }: ScriptedApi) => {
    for (const { fail } of [...requests].reverse()) fail(STALE);
  };
  expect(await outcomeAfter(refuse)).toBe('applied');
});

test.each([
  ['is older than the write', 2_000, 0, 'applied'],
  ['may be newer than the write', 1_600, 0, 'TIMEOUT'],
  ["only seems older, since the client's clocks have stood still", 180_000, 180_000, 'TIMEOUT'],
])('after a lost copy, the forgotten revision %s', async (_, ageMs, aheadMs, outcome) => {
  const refuse = ({ requests, clock }: ScriptedApi) =>
    requests[1]!.fail(withStampAge(STALE, ageMs, clock.now() + aheadMs));
  expect(await outcomeAfter(refuse)).toBe(outcome);
});

test('after a lost copy, the outcome is unknown if the host states no age', async () => {
  expect(await outcomeAfter(({ requests }) => requests[1]!.fail(STALE))).toBe('TIMEOUT');
});
