// An actor that has dropped a client's session rejects its writes as stale, and the client retries with a new stamp.
// The caller never sees this internal 410 error.
import { staleStamp } from '../../../messaging/outcome.ts';
import { ScriptedApi } from './scripted-api.ts';

test('a write fails with UNAVAILABLE if both the request and its resend are rejected for a stale stamp', async () => {
  const rig = new ScriptedApi();
  rig.script = () => {
    if (rig.requests.length < 2) return;
    for (const { fail } of [...rig.requests].reverse()) fail(staleStamp('configmaps.default.m', 7));
  };
  const patch = rig.client.patch('configmaps', 'm', { data: { a: 'b' } });
  await expect(rig.clock.until(patch)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
});
