// The limits of the recovery spec. Each is set so low that the traffic is within it, and a fault is not.
import { DEFERRAL_LIMITS } from '../../../actors/machines/decisions/decide-deferred.ts';
import { CallWindow, WINDOW_LIMITS } from '../../../actors/machines/outbox/call-window.ts';
import { CALL_LIMITS } from '../../../actors/machines/record/stored-calls.ts';
import { DEFAULT_LIMITS } from '../../../actors/runtime/limits.ts';
import { injectLimits } from '../limits.ts';
import type { Site, SiteOptions } from './site.ts';

export interface Limit extends SiteOptions {
  /** The operations that a path starts at once. Default: 1. */
  readonly burst?: number;
  /** Multiplies the traffic of each path. Default: 1. */
  readonly rate?: number;
  /** A fault of one replica hits the archives, and not the actors of the paths. */
  readonly hitsArchives?: boolean;
  /** Lowers the limits that are not options. */
  inject?(): void;
  /** Some fault must make this true, or the cells would not test the limit. */
  wasReached?(site: Site): boolean;
  /** No path has traffic, which could wake an actor or set an alarm that the fault has lost. */
  readonly isQuiet?: boolean;
}

const refused = (pattern: RegExp) => (site: Site) => [...site.refusals].some((text) => pattern.test(text));

export const LIMITS = {
  permits: { design: { concurrency: 4, callsPeer: true }, wasReached: (site) => site.mostRunning === 4 },
  mailboxes: {
    inject() {
      injectLimits(DEFAULT_LIMITS, { mailbox: 4 });
      injectLimits(DEFERRAL_LIMITS, { events: 4 });
    },
    wasReached: refused(/mailbox/),
  },
  outboxes: { design: { archivedBytes: 60_000 }, hitsArchives: true, wasReached: refused(/outbox/) },
  'held calls': {
    design: { fanOut: 3 },
    inject() {
      injectLimits(WINDOW_LIMITS, { width: 1 });
      injectLimits(CALL_LIMITS, { firstPackBytes: 1, packBytes: 1 });
      jest.spyOn(CallWindow.prototype, 'hold');
    },
    wasReached: () => jest.mocked(CallWindow.prototype.hold).mock.calls.length > 0,
  },
  'parked requests': { jitterMs: 10, burst: 3, wasReached: refused(/an earlier event of this client/) },
  'flow control': {
    level: { shares: 5, queueLength: 10 },
    httpRequests: 16,
    wasReached: refused(/priority level/),
  },
  'no traffic': { isQuiet: true },
} satisfies Record<string, Limit>;
