import { CLIENT_LIMITS, type WatchEvent } from '../../../client/index.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { bookmark, podOf, ScriptedApi, type ScriptedRequest, take } from './scripted-api.ts';

const formatEvent = ({ type, object }: WatchEvent) =>
  `${type} ${object.metadata.name || '-'}@${object.metadata.resourceVersion}`;
const stopping = () => new TroupeError('UNAVAILABLE', 'the host is stopping');

/** Starts a watch whose n-th request is handled by the n-th script. */
function scriptedWatch(...scripts: ((request: ScriptedRequest) => void)[]) {
  const rig = new ScriptedApi();
  rig.script = (request) => scripts[rig.requests.length - 1]?.(request);
  const watch = rig.client
    .watch('pods', { namespace: 'default', labelSelector: 'a=b' })
    [Symbol.asyncIterator]();
  const next = async (count: number) => (await rig.clock.until(take(watch, count))).map(formatEvent);
  return { rig, watch, next };
}

test('yields the existing objects, a bookmark, and then changes', async () => {
  const { rig, watch, next } = scriptedWatch(({ event }) => {
    event('ADDED', podOf('a', 3));
    event('BOOKMARK', bookmark(5));
    event('MODIFIED', podOf('a', 6));
    event('DELETED', podOf('a', 7));
  });
  expect(await next(4)).toEqual(['ADDED a@3', 'BOOKMARK -@5', 'MODIFIED a@6', 'DELETED a@7']);
  expect(rig.requests[0]).toMatchObject({
    subject: 'troupe.dev.api.watch.pods.default._',
    options: { labelSelector: 'a=b' },
  });
  await watch.return?.();
  await rig.clock.advance(1);
  expect(rig.requests[0]!.cancelled()).toBe(true);
  expect(rig.clock.armed).toBe(0);
});

test.each<[string, (request: ScriptedRequest) => void]>([
  ['a host that stops', ({ fail }) => fail(stopping())],
  ['a stream that ends', ({ end }) => end()],
  ['a stream that stalls', () => {}],
])('resumes from the last revision seen after %s', async (_name, breakIt) => {
  const { rig, next } = scriptedWatch(
    (request) => {
      request.event('ADDED', podOf('a', 3));
      request.event('BOOKMARK', bookmark(5));
      request.event('MODIFIED', podOf('a', 6));
      breakIt(request);
    },
    ({ event }) => event('MODIFIED', podOf('a', 8)),
  );
  expect(await next(4)).toEqual(['ADDED a@3', 'BOOKMARK -@5', 'MODIFIED a@6', 'MODIFIED a@8']);
  expect(rig.requests.map(({ options }) => options.resourceVersion)).toEqual([undefined, '6']);
});

test('resumes after a sequence gap to fetch the lost event, and drops duplicate or late events', async () => {
  const { rig, next } = scriptedWatch(
    ({ event }) => {
      event('BOOKMARK', bookmark(5), 1);
      event('ADDED', podOf('a', 6), 2);
      event('MODIFIED', podOf('a', 7), 3);
      event('ADDED', podOf('a', 6), 2);
      // The fourth event, the deletion of the pod, was lost.
      event('BOOKMARK', bookmark(8), 5);
    },
    ({ event }) => event('DELETED', podOf('a', 8), 1),
  );
  expect(await next(4)).toEqual(['BOOKMARK -@5', 'ADDED a@6', 'MODIFIED a@7', 'DELETED a@8']);
  expect(rig.requests.map(({ options }) => options.resourceVersion)).toEqual([undefined, '7']);
});

test('reopens the watch when two responders answer a duplicated request', async () => {
  const { rig, next } = scriptedWatch(
    ({ event }) => {
      event('ADDED', podOf('a', 3), 1, 'one');
      event('BOOKMARK', bookmark(5), 2, 'other');
    },
    ({ event }) => {
      event('ADDED', podOf('a', 3), 1);
      event('ADDED', podOf('b', 4), 2);
    },
  );
  expect(await next(2)).toEqual(['ADDED a@3', 'ADDED b@4']);
  expect(rig.requests).toHaveLength(2);
});

test('reopens the watch and yields all existing objects when initial events were lost', async () => {
  const { rig, next } = scriptedWatch(
    ({ event }) => {
      event('ADDED', podOf('b', 4));
      // The bookmark that ends the initial events was lost.
      event('BOOKMARK', bookmark(5, false));
    },
    ({ event }) => {
      event('ADDED', podOf('a', 3));
      event('ADDED', podOf('b', 4));
      event('BOOKMARK', bookmark(5));
    },
  );
  expect(await next(3)).toEqual(['ADDED b@4', 'ADDED a@3', 'BOOKMARK -@5']);
  expect(rig.requests.map(({ options }) => options.resourceVersion)).toEqual([undefined, undefined]);
});

test('reopens the watch after one attempt timeout when a subscriber exists but does not reply', async () => {
  const { rig, next } = scriptedWatch(
    () => {},
    ({ event }) => event('ADDED', podOf('a', 3)),
  );
  expect(await next(1)).toEqual(['ADDED a@3']);
  const [first, second] = rig.requests.map(({ atMs }) => atMs);
  expect(second! - first!).toBeGreaterThanOrEqual(CLIENT_LIMITS.attemptMs);
  expect(second! - first!).toBeLessThan(CLIENT_LIMITS.attemptMs + CLIENT_LIMITS.longestPauseMs);
});

test('restarts a stream that breaks during the initial events, without duplicate events', async () => {
  const { rig, next } = scriptedWatch(
    ({ event, fail }) => {
      event('ADDED', podOf('b', 9));
      event('ADDED', podOf('a', 3));
      fail(stopping());
    },
    ({ event }) => {
      event('ADDED', podOf('b', 9));
      event('ADDED', podOf('c', 10));
      event('BOOKMARK', bookmark(11));
    },
  );
  expect(await next(5)).toEqual(['ADDED b@9', 'ADDED a@3', 'ADDED c@10', 'DELETED a@3', 'BOOKMARK -@11']);
  expect(rig.requests.map(({ options }) => options.resourceVersion)).toEqual([undefined, undefined]);
});

test('relists and yields the differences when the revision is no longer retained', async () => {
  const { rig, next } = scriptedWatch(
    ({ event, fail }) => {
      for (const name of ['gone', 'same', 'changed', 'replaced']) event('ADDED', podOf(name, 2));
      event('BOOKMARK', bookmark(5));
      fail(stopping());
    },
    ({ fail }) => fail(new TroupeError('GONE', 'too old resource version: 5')),
    ({ event }) => {
      const replaced = podOf('replaced', 8);
      event('ADDED', podOf('same', 2));
      event('ADDED', podOf('changed', 7));
      event('ADDED', { ...replaced, metadata: { ...replaced.metadata, uid: 'another' } });
      event('BOOKMARK', bookmark(9));
      event('ADDED', podOf('new', 10));
    },
  );
  await next(5);
  expect(await next(6)).toEqual([
    'MODIFIED changed@7',
    'DELETED replaced@2',
    'ADDED replaced@8',
    'DELETED gone@2',
    'BOOKMARK -@9',
    'ADDED new@10',
  ]);
  expect(rig.requests.map(({ options }) => options.resourceVersion)).toEqual([undefined, '5', undefined]);
});

test('yields an event only once when a reopened stream repeats it', async () => {
  const { next } = scriptedWatch(
    ({ event, end }) => {
      event('BOOKMARK', bookmark(5));
      event('ADDED', podOf('a', 6));
      end();
    },
    ({ event }) => {
      event('ADDED', podOf('a', 6));
      event('MODIFIED', podOf('a', 7));
    },
  );
  expect(await next(3)).toEqual(['BOOKMARK -@5', 'ADDED a@6', 'MODIFIED a@7']);
});

test('throws an unrecoverable error', async () => {
  const { next } = scriptedWatch(({ fail }) =>
    fail(new TroupeError('BAD_REQUEST', 'unable to parse selector')),
  );
  await expect(next(1)).rejects.toMatchObject({ code: 'BAD_REQUEST', message: 'unable to parse selector' });
});

test('fails with UNAVAILABLE after the request timeout if the cluster has no hosts', async () => {
  const rig = new ScriptedApi({ absent: true, requestTimeoutMs: 4_000 });
  const watch = rig.client.watch('pods')[Symbol.asyncIterator]();
  await expect(rig.clock.until(watch.next())).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  expect(rig.clock.monotonic()).toBeGreaterThan(4_000);
  expect(rig.clock.monotonic()).toBeLessThan(8_000);
});
