// The advice in the error of a repository that cannot be read. The causes are those of restic 0.14.

import { Restic, withAdvice } from '../../../drivers/storage/real-snapshots/restic.ts';
import {
  plainCause,
  unreadableIn,
  withoutJson,
} from '../../../drivers/storage/real-snapshots/restic-errors.ts';

test.each([
  ['The specified bucket does not exist', '(check the location; a new repository needs "restic init")'],
  [
    'stat /backups/config: no such file or directory',
    '(check the location; a new repository needs "restic init")',
  ],
  ['x509: certificate signed by unknown authority', '(add that authority to the Secret as "ca.crt")'],
  ['dial tcp 10.0.0.1:9000: connect: connection refused', ''],
  ['The Access Key Id you provided does not exist in our records.', ''],
])('the advice fits the cause: %s', (cause, advice) => {
  const error = `Fatal: unable to open config file: Stat: ${cause}\n`;
  expect(withAdvice(`${error}Is there a repository at the following location?\n/backups`)).toBe(
    error + advice,
  );
});

test.each([
  [
    'Save(<lock/1>) returned error, retrying after 1s: full\nwrite r: full\nmain.run\n\tcmd/main.go:98\nruntime.goexit\n\tasm.s:1594\n',
    'write r: full',
  ],
  [
    'pack 1: does not exist\npack 2: does not exist\n\nFatal: repository contains errors\n',
    'pack 1: does not exist; repository contains errors',
  ],
  ['{"message_type":"exit_error","code":12,"message":"Fatal: wrong password"}\n', 'wrong password'],
  [
    'no cache\nrepository is already locked by PID 1\nstorage ID 2\n',
    'no cache; repository is already locked by PID 1',
  ],
])('the cause is one line: %j', (stderr, cause) => {
  expect(plainCause(withoutJson(stderr))).toBe(cause);
});

test.each([
  ['could not load snapshot 8c9d5b04: invalid data returned', ['8c9d5b04']],
  ['Ignoring "8c9d5b04a5", could not load snapshot: invalid data returned', ['8c9d5b04']],
  ['Ignoring "8c9d5b04a5": failed to load snapshot 8c9d5b04: invalid data returned', ['8c9d5b04']],
  ['Ignoring "8c9d5b04a5": failed to load snapshot 8c9d5b04: open r: no such file or directory', []],
  ['no cache: no such file or directory; failed to load snapshot 8c9d5b04: invalid data', ['8c9d5b04']],
])('an unreadable snapshot differs from a deleted one: %s', (stderr, ids) => {
  expect(unreadableIn(stderr)).toEqual(ids);
});

describe('a restic that fails at the first snapshot that it cannot load', () => {
  const ids = [...'0123456789abcdef'].map((digit) => digit.repeat(64));
  const [deleted, damaged] = [ids[3]!, ids[9]!];
  const causes = { [deleted]: 'open r: no such file or directory', [damaged]: 'invalid data returned' };
  const restic = new Restic({ repository: '/r', secrets: { RESTIC_PASSWORD: 'p' } } as never);
  restic.run = async ([command, ...args]) => {
    if (command === 'list') return { exitCode: 0, stdout: `${ids.join('\n')}\n`, stderr: '' };
    const named = args.filter((word) => !word.startsWith('--'));
    const wanted = named.length > 0 ? named : ids;
    const bad = wanted.find((id) => id in causes || !ids.includes(id));
    if (!bad)
      return { exitCode: 0, stdout: JSON.stringify(wanted.map((id) => ({ id, time: '2030' }))), stderr: '' };
    const stderr = causes[bad]
      ? `failed to load snapshot ${bad.slice(0, 8)}: ${causes[bad]}`
      : `no matching ID found for prefix "${bad}"`;
    return { exitCode: 1, stdout: '', stderr };
  };

  test('still lists the others', async () => {
    const { snapshots, unreadable } = await restic.list();
    expect(snapshots.map(({ id }) => id)).toEqual(ids.filter((id) => !(id in causes)));
    expect(unreadable).toEqual(['99999999']);
  });

  test.each([deleted, '12345678'])('neither lists nor fails to delete the missing %s', async (id) => {
    expect(await restic.list(id)).toEqual({ snapshots: [], unreadable: [] });
    await expect(restic.forget(id)).resolves.toBeUndefined();
  });

  test('does not take a damaged one for deleted', async () => {
    expect(await restic.list(damaged)).toEqual({ snapshots: [], unreadable: ['99999999'] });
    await expect(restic.forget(damaged)).rejects.toThrow('invalid data');
  });
});
