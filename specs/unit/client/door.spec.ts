// RawClient.changes: the changes after a revision, which a gateway forwards.
import { bookmark, podOf, ScriptedDoor, take } from './scripted-door.ts';

test("a watch resumes on another host after its host is lost, even with a short request timeout", async () => {
  const rig = new ScriptedDoor({ requestTimeoutMs: 10_000 });
  rig.script = ({ event }) => {
    // The first host sends one event and then stalls.
    if (rig.asked.length === 1) event('BOOKMARK', bookmark(7, false));
    else event('ADDED', podOf('web', 8));
  };
  const id = { plural: 'pods', namespace: 'default', name: '' };
  const changes = rig.client.door.changes(id, { resourceVersion: '5' });
  const told = await rig.clock.until(take(changes, 2));
  expect(told.map(({ type }) => type)).toEqual(['BOOKMARK', 'ADDED']);
  expect(rig.asked[1]!.options).toEqual({ resourceVersion: '7' });
  await changes.return(undefined);
});
