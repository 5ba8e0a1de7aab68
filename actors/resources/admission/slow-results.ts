// Caches slow admission results. A sender retries every few seconds and ignores replies to earlier attempts. A
// committed result is found in the record, but a slow denial or dry run would restart on every retry.

import { keyOf } from '../../../messaging/identity.ts';
import type { TroupeError } from '../../../schemas/errors.ts';
import type { Decision } from '../../runtime/index.ts';
import { admit } from './pipeline.ts';

const SLOW_MS = 1_000;
const CACHE_MS = 3_000;
/** The maximum number of cached results. Each holds at most one object. */
const MAX_CACHED = 64;

const byHost = new WeakMap<object, Map<string, Promise<Decision>>>();

/** Calls {@link admit}, unless a slow result of the same request is cached. */
export const admitOnce: typeof admit = (actor, message, loaded, host, step) => {
  const idOf = () =>
    JSON.stringify([keyOf(actor.id), message.id, message.event.type, message.user?.username]);
  const known = byHost.get(host)?.get(idOf());
  if (known) return known;
  const { clock } = host.world;
  const startedAt = clock.monotonic();
  const result = admit(actor, message, loaded, host, step);
  const keep = () => {
    if (clock.monotonic() - startedAt < SLOW_MS) return;
    const kept = byHost.get(host) ?? new Map();
    if (kept.size >= MAX_CACHED) return;
    byHost.set(host, kept.set(idOf(), result));
    clock.after(CACHE_MS, () => kept.delete(idOf()) && kept.size === 0 && byHost.delete(host));
  };
  result.then(
    ({ record }) => record || keep(),
    (error: TroupeError) => error.retry === false && keep(),
  );
  return result;
};
