// `troupe sim replay`: repeats the run in a replay file and compares its trace with the recorded one.

import type { ReplayFile, SimResult } from '../../lab/engine/result.ts';
import { singleRunOutcome } from '../../lab/reports/build.ts';
import type { Report } from '../../lab/reports/report.ts';
import type { Outcome } from '../../lab/reports/test-error.ts';
import { readFileUpTo } from '../../messaging/system/read-file.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { UsageError } from '../errors.ts';
import type { Session } from '../session.ts';
import { Progress } from '../up/progress.ts';
import type { RunFlags } from './flags.ts';
import { WorkerPool } from './worker-pool.ts';

const CANNOT_ACCEPT = 'a replay cannot accept the violation that ends it: pass --accept to troupe sim run';

export async function replayFile(session: Session, path: string, flags: RunFlags): Promise<Outcome<Report>> {
  const startedAt = session.clock.monotonic();
  const { file, result } = await repeatRun(session, path, flags);
  if (!result.divergence) session.warn('The trace matches the recording.');
  const elapsedMs = session.clock.monotonic() - startedAt;
  // The violation has ended the recorded run, so to accept it would hide the rest.
  const given = [...(file.scenario.accept ?? []), ...(flags.accept ?? [])];
  const accept = given.filter((name) => name !== result.violation?.name);
  const warnings = accept.length < given.length ? [CANNOT_ACCEPT] : [];
  return singleRunOutcome(
    result,
    { scenario: file.scenario, world: 'simulation', elapsedMs, warnings },
    { accept, strict: flags.strict },
  );
}

export async function repeatRun(
  { io, clock }: Session,
  path: string,
  flags: Pick<RunFlags, 'module'>,
  record?: boolean,
): Promise<{ file: ReplayFile; result: SimResult }> {
  const file = await readReplay(path);
  const needed = [...file.requires.kinds, ...file.requires.invariants];
  if (needed.length > 0 && !flags.module)
    throw new UsageError(`${path} needs --module for: ${needed.join(', ')}`);
  await using pool = new WorkerPool(1, flags.module ?? [], io);
  const progress = new Progress(io.stderr, clock).step('replaying');
  const [result] = await pool
    .map([file], (_, run) => run({ type: 'replay', file, record }))
    .catch((error: unknown) => {
      throw error instanceof TroupeError ? new UsageError(`${path}: ${error.message}`) : error;
    })
    .finally(() => progress.done());
  return { file, result: result! };
}

/** Half of the longest string that Node.js can hold. */
const MAX_REPLAY_BYTES = 256 * 1024 * 1024;

async function readReplay(path: string): Promise<ReplayFile> {
  const bytes = await readFileUpTo(path, MAX_REPLAY_BYTES).catch((error: Error) => {
    throw new UsageError(`cannot read ${path}: ${error.message}`);
  });
  try {
    const file = JSON.parse(bytes.toString()) as ReplayFile;
    const lists = [
      file.objects,
      file.skip,
      file.scenario.steps,
      file.requires.kinds,
      file.requires.invariants,
    ];
    if (file.kind === 'Replay' && lists.every(Array.isArray)) return file;
  } catch {
    // The parse error is not shown, because it quotes the file, which could contain a Secret.
  }
  throw new UsageError(`${path} is not a replay file: use a seed-N.json that troupe sim run --report wrote`);
}
