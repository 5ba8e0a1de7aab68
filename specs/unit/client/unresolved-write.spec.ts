// A write whose first copy may have been applied ends before its timeout only if no further copy can find its outcome.
import { staleStamp } from '../../../messaging/outcome.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { podOf, ScriptedApi } from './scripted-api.ts';

const STOPPING = new TroupeError('UNAVAILABLE', 'the host is stopping');
const NO_HOST = new TroupeError('NO_HOST', 'no running service hosts the kind');

/** The first copy times out. The next two overlap, and fail with these errors. Any further copy succeeds. */
function writeThatGets(errors: TroupeError[]) {
  const { clock, client, requests } = Object.assign(new ScriptedApi(), {
    script() {
      if (requests.length === 1) requests[0]!.fail(new TroupeError('TIMEOUT', 'no response'));
      if (requests.length === 3)
        for (const [index, error] of errors.entries()) requests[index + 1]!.fail(error);
      if (requests.length > 3) requests.at(-1)!.respond(podOf('m', 8));
    },
  });
  return clock.until(client.patch('pods', 'm', {}));
}

test('a write goes on if its retries meet only stopping hosts', async () => {
  expect(await writeThatGets([STOPPING, STOPPING])).toEqual(podOf('m', 8));
});

describe.each([
  ['no replica is left', NO_HOST],
  ['the actor has forgotten the session', staleStamp('pods.default.m', 7)],
  ['a host refuses the retry', new TroupeError('FORBIDDEN', 'the role is gone')],
])('if %s', (_, rejection) => {
  test.each([
    ['after', [STOPPING, rejection]],
    ['before', [rejection, STOPPING]],
  ])('%s another copy has met a stopping host, the error names that cause', async (_, errors) => {
    await expect(writeThatGets(errors)).rejects.toMatchObject({
      code: 'TIMEOUT',
      message: `the request may have been applied; a retry got: ${rejection.message}`,
    });
  });
});
