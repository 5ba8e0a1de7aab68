// The supervisor's part of a backup schedule. Its processes are replaced, and its files are real.
import childProcess from 'node:child_process';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { SupervisedRole } from '../../daemon/supervision/supervised-process.ts';
import { supervise } from '../../daemon/supervision/supervisor.ts';
import { systemClock } from '../../messaging/system/index.ts';

afterEach(() => jest.restoreAllMocks());

test('the schedule of 0.9 is recorded before the next backup if the start could not write', async () => {
  const paths = statePaths(fs.mkdtempSync(join(tmpdir(), 'troupe-supervisor-')));
  const memory = join(paths.directory, 'made-uploads.json');
  const obstacle = `${memory}.${process.pid}.new`;
  fs.mkdirSync(obstacle);
  const stop = new AbortController();
  jest.spyOn(SupervisedRole.prototype, 'start').mockRejectedValue(new Error('not in this spec'));
  jest.spyOn(childProcess, 'execFile').mockImplementation((...args: any[]) => {
    stop.abort();
    return args.at(-1)(null, '', '');
  });
  const log = (line: string) => line.includes('cannot record the backup schedule') && fs.rmdirSync(obstacle);
  const plan = { cluster: 'dev', node: 'n1', backups: { intervalMs: 1, retention: 2, keys: false } };
  await supervise({ paths, plan, clock: systemClock(), signal: stop.signal, log } as never);
  const saved = fs.existsSync(memory) && JSON.parse(fs.readFileSync(memory, 'utf8'));
  const hasFailed = !fs.existsSync(obstacle);
  fs.rmSync(paths.directory, { recursive: true });
  expect(hasFailed).toBe(true);
  expect(saved).toMatchObject({ place: '', schedule: { intervalMs: 1, retention: 2 } });
});
