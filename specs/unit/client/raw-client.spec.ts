// RawClient.changes: the changes after a revision, which a gateway forwards.
import { bookmark, podOf, ScriptedApi, take } from './scripted-api.ts';

test('a watch resumes on another host after its host is lost, even with a short request timeout', async () => {
  const rig = new ScriptedApi({ requestTimeoutMs: 10_000 });
  rig.script = ({ event }) => {
    // The first host sends one event and then stalls.
    if (rig.requests.length === 1) event('BOOKMARK', bookmark(7, false));
    else event('ADDED', podOf('web', 8));
  };
  const id = { plural: 'pods', namespace: 'default', name: '' };
  const changes = rig.client.raw.changes(id, { resourceVersion: '5' });
  const events = await rig.clock.until(take(changes, 2));
  expect(events.map(({ type }) => type)).toEqual(['BOOKMARK', 'ADDED']);
  expect(rig.requests[1]!.options).toEqual({ resourceVersion: '7' });
  await changes.return(undefined);
});
