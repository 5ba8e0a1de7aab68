// An actor that has forgotten a session asks for a new stamp. That is internal, and never reaches the caller as 410.
import { staleStamp } from '../../../messaging/outcome.ts';
import { ScriptedApi } from './scripted-api.ts';

test('a write fails with UNAVAILABLE if both of its copies have a stale stamp', async () => {
  const door = new ScriptedApi();
  door.script = () => {
    if (door.requests.length < 2) return;
    for (const { fail } of [...door.requests].reverse()) fail(staleStamp('configmaps.default.m', 7));
  };
  const patch = door.client.patch('configmaps', 'm', { data: { a: 'b' } });
  await expect(door.clock.until(patch)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
});
