// Without `withinMs`, a wait ends 59 s after its request has arrived, whatever took the time.
import { defer, defineKind, serve } from 'troupe/actors';
import { createMachine } from 'xstate';
import { SILENT } from './site.ts';

const Claim = defineKind({
  kind: 'Claim',
  machine: createMachine({
    initial: 'draft',
    states: {
      draft: { on: { submit: 'review', lock: 'locked' } },
      locked: { after: { 20000: 'draft' }, on: { submit: { actions: defer() } } },
      review: { after: { 58000: 'approved' } },
      approved: {},
    },
  }),
});

test.each([
  ['nothing', 200],
  ['authorize', 504],
  ['a deferral', 504],
])('a state that takes 58 s, after %s has delayed the event, gives %d', async (delay, status) => {
  await using app = await serve({ kinds: [Claim], time: 'virtual', logger: SILENT });
  let allow!: (verdict: boolean) => void;
  const verdict = new Promise<boolean>((resolve) => (allow = resolve));
  if (delay === 'a deferral') await app.actor(Claim, 'a').send({ type: 'lock' });
  const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"type":"submit"}' };
  let response: Response | undefined;
  void app
    .handler({ authorize: () => verdict })(
      new Request('http://site.test/actors/claims/a/ask?until=approved', post),
    )
    .then((given) => (response = given));
  const delayMs = delay === 'authorize' ? 10_000 : 0;
  await app.advance(delayMs);
  allow(true);
  await app.advance(58_800 - delayMs);
  expect(response?.status).toBe(status === 200 ? 200 : undefined);
  await app.advance(300);
  expect(response?.status).toBe(status);
  expect(await response!.json()).toMatchObject(
    status === 200 ? { snapshot: { value: 'approved' } } : { applied: true },
  );
});
