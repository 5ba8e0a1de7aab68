// The options of troupe/browser.
import { remoteActor, remoteLog } from 'troupe/browser';

const url = '/actors/lamps/a';

test.each<[(url: string, options: any) => unknown, object, string]>([
  [remoteActor, { headers: {} }, 'remoteActor: unknown option headers; supported options: fetch'],
  [remoteActor, { fetch: 'fetch' }, 'remoteActor: fetch must be a function'],
  [remoteLog, { limit: 5 }, 'remoteLog: unknown option limit'],
  [remoteLog, { after: -1 }, 'remoteLog: after must be a whole number from 0'],
  [remoteLog, { last: 1_001 }, 'remoteLog: last must be a whole number from 0 to 1000'],
  [remoteLog, { keep: 0 }, 'remoteLog: keep must be a number from 1'],
])('a handle refuses an unknown or invalid option (%#)', (create, options, message) => {
  expect(() => create(url, options)).toThrow(message);
});

test.each<[object, string]>([
  [{ timeoutMs: 5 }, 'ask: unknown option timeoutMs'],
  [{ until: () => true }, 'ask: until must be a state'],
  [{ withinMs: 60_001 }, 'ask: withinMs must be from 1 to 60000'],
])('ask sends nothing with an unknown or invalid option (%#)', async (options, message) => {
  const fetch = jest.fn();
  await expect(remoteActor(url, { fetch }).ask({ type: 'toggle' }, options)).rejects.toThrow(message);
  expect(fetch).not.toHaveBeenCalled();
});
