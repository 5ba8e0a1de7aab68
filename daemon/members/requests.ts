// Passes a request from a command to the supervisor, through a file. Only the supervisor stops and starts the server,
// so these operations work the same under systemd.
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { writePrivate } from '../nats-server/index.ts';
import type { ClusterPlan } from '../state/state-directory.ts';

export type MemberRequest =
  | { readonly action: 'invite'; readonly listen: NonNullable<ClusterPlan['listen']> }
  | { readonly action: 'reset' };

interface RequestFile {
  readonly request: MemberRequest;
  /** Epoch milliseconds. A request that its command left behind must not be carried out later. */
  readonly takeBy: number;
  readonly state: 'sent' | 'taken' | 'done';
  readonly error?: string;
}

const TAKE_MS = 45_000;
const FINISH_MS = 600_000;
const POLL_MS = 100;

const pathIn = (nats: string): string => join(nats, 'request.json');

function read(nats: string): RequestFile | undefined {
  try {
    return existsSync(pathIn(nats))
      ? (JSON.parse(readFileSync(pathIn(nats), 'utf8')) as RequestFile)
      : undefined;
  } catch {
    return undefined;
  }
}

const write = (nats: string, file: RequestFile): void => writePrivate(pathIn(nats), JSON.stringify(file));

export interface RequestOptions {
  readonly nats: string;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly isSupervised: () => boolean;
}

/** Resolves when the supervisor has carried out the request. Errors: `SETUP` with its reason; `TIMEOUT`. */
export async function sendRequest(options: RequestOptions, request: MemberRequest): Promise<void> {
  const { nats, clock, signal, isSupervised } = options;
  write(nats, { request, takeBy: clock.now() + TAKE_MS, state: 'sent' });
  const start = clock.monotonic();
  try {
    for (; !signal.aborted; await clock.sleep(POLL_MS, signal)) {
      const { state, error } = read(nats) ?? {};
      if (error !== undefined) throw new TroupeError('SETUP', error);
      if (state === 'done') return;
      if (!isSupervised()) throw new TroupeError('SETUP', 'the supervisor exited: see up.log');
      if (clock.monotonic() - start > (state === 'sent' ? TAKE_MS : FINISH_MS)) {
        const fix = 'see up.log. If Troupe was upgraded since it started, restart it';
        throw new TroupeError('TIMEOUT', `the supervisor does not respond: ${fix}`);
      }
    }
    throw new TroupeError('TIMEOUT', 'interrupted');
  } finally {
    rmSync(pathIn(nats), { force: true });
  }
}

export function peekRequest(nats: string, now: number): MemberRequest | undefined {
  const file = read(nats);
  return file?.state === 'sent' && now <= file.takeBy ? file.request : undefined;
}

export function takeRequest(nats: string, now: number): MemberRequest | undefined {
  const request = peekRequest(nats, now);
  if (request) write(nats, { request, takeBy: now, state: 'taken' });
  return request;
}

export function finishRequest(nats: string, error?: Error): void {
  const file = read(nats);
  if (file?.state === 'taken') write(nats, { ...file, state: 'done', error: error?.message });
}
