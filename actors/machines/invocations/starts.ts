// Decides when the invocations of one actor may run.
//
// A first start follows the commit that created the invocation, and only needs a permit. A start after a crash is
// committed before it runs, since the invocation may kill this process too. From the second on, the invocation is a
// suspect (suspects.ts), until it has survived a probation. One that has been the only suspect too often fails.
// The crashes may have had another cause, so if that would stop its machine, it starts again after a back-off instead.

import type { AnyEventObject } from 'xstate';
import { idOfKey } from '../../../messaging/identity.ts';
import { summaryOf } from '../../../messaging/telemetry/summary.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Ref, Restarts, StoredMachine } from '../../runtime/index.ts';
import type { DurableOwner, MachineHost } from '../definition/definition.ts';
import type { RunningCall } from '../record/stored-call.ts';
import { ATTEMPT } from '../xstate/invoke-identity.ts';
import type { Report } from '../xstate/protocol.ts';
import type { EndSignal } from './ending.ts';
import type { LimitHost } from './limit.ts';
import { Permit, Permits } from './permits.ts';
import { ATTEMPT_TIMEOUT, policyOf, QUEUED, STARTED } from './retry.ts';
import { Suspects } from './suspects.ts';

/** The probation grows with the restarts, to catch an invocation that takes longer to kill its process. */
const PROBATION_MS = 15_000;
const MAX_PROBATION_MS = 120_000;
const BACK_OFF_MS = 30_000;
const MAX_BACK_OFF_MS = 86_400_000;
const HANDOVER_CHECK_MS = 250;

const permitsByHost = new WeakMap<MachineHost, Permits>();
/** The hosts of all kinds in one process share their view. */
const suspectsByView = new WeakMap<object, Suspects>();

export interface StartsOptions extends DurableOwner {
  stored(): StoredMachine | undefined;
  report(report: Report): void;
  stopsMachine(report: Report): boolean;
  warn(reason: string, message: string): void;
  keepsCrashing(ref: Ref, text: string): void;
}

/** What keeps an invocation from starting, other than a permit. */
export type Hold = 'handover' | 'suspects' | 'backOff' | 'commit';

export interface Start {
  readonly ref: Ref;
  /** False if a commit of this activation has created the invocation. */
  readonly isRestart: boolean;
  /** An `askActor` runs none of the user's code, so it cannot have killed a process. */
  readonly isAsk: boolean;
  /** Set for a handler. */
  readonly call: RunningCall | undefined;
  /** Aborted when the invocation has a result or is stopped. */
  readonly ended: EndSignal;
  /** False while it is left for the next owner of its shard. */
  mayRun(): boolean;
  onHeld(hold: Hold): void;
  run(permit: Permit | undefined): void;
}

/** An invocation with the ref that has its key and its restarts. That differs for an attempt of `withRetry`. */
interface Work extends Start {
  readonly key: Ref;
  readonly name: string;
  readonly permit: Permit | undefined;
  run(): void;
}

export class Starts {
  private readonly options: StartsOptions;
  /** The work whose restart is not committed yet. If that attempt times out meanwhile, the next one is counted. */
  private readonly interrupted = new Set<Ref>();
  private readonly awaitingCommit = new Map<Ref, { readonly count: number; resume(): void }>();

  constructor(options: StartsOptions) {
    this.options = options;
  }

  /** Calls `run` at once if nothing holds the invocation back. Returns its permit, if a limit applies. */
  request(start: Start): Permit | undefined {
    const { actor, host, definition, stored, report } = this.options;
    const { ref, isRestart, ended } = start;
    const { id, src, parent } = stored()!.actors![ref]!;
    const retry = id === ATTEMPT && src === ATTEMPT ? stored()!.actors![parent] : undefined;
    const tellRetry = (type: string) =>
      retry && report({ type: 'event', from: ref, to: parent, event: { type } });
    const name = retry?.src ?? src;
    const permit = this.permitOf(start, name, retry && parent);
    let hasRun = false;
    let isQueued = (retry?.context as { isQueued?: boolean } | undefined)?.isQueued === true;
    const run = () => {
      if (ended.aborted) return;
      hasRun = true;
      if (isQueued) tellRetry(STARTED);
      if (start.isAsk) permit?.waitUntilEnd();
      start.run(permit);
    };
    const work = { ...start, key: retry ? parent : ref, name, permit, run };
    const isCounted = !(isRestart && start.isAsk) && definition.invocations.crashLimit !== Infinity;
    if (isCounted && isRestart && host.mustResumeEffects(actor.id)) this.interrupted.add(work.key);
    const isSuspect = isCounted && !!this.restartsOf(work).suspicion;
    if (this.interrupted.has(work.key)) {
      if (!this.restart(work)) return permit;
    } else
      this.withPermit(work, () => {
        if (isSuspect) this.startProbation(work);
        run();
      });
    if (hasRun || isQueued || ended.aborted) return permit;
    isQueued = true;
    tellRetry(QUEUED);
    return permit;
  }

  /** Call it after each commit and load. */
  update(): void {
    for (const [key, { count, resume }] of this.awaitingCommit) {
      if ((this.options.stored()?.restarts?.[key]?.count ?? 0) < count) continue;
      this.awaitingCommit.delete(key);
      this.interrupted.delete(key);
      resume();
    }
  }

  private restartsOf({ key }: Work): Restarts {
    return this.options.stored()?.restarts?.[key] ?? { count: 0 };
  }

  /** Returns true if it waits for more than its commit. */
  private restart(work: Work): boolean {
    const { host, definition, report, stopsMachine, warn, keepsCrashing } = this.options;
    const { count, strikes = 0 } = this.restartsOf(work);
    const excess = strikes - definition.invocations.crashLimit;
    if (excess < 0) return this.restartInTurn(work);
    const crashes = count + 1;
    const cause = `its process died ${crashes} times while it was running`;
    const text = `"${work.name}" is not started again: ${cause}`;
    const value = new TroupeError('QUARANTINED', text, { details: { crashes } });
    const failure = { type: 'error', from: work.ref, value } as const;
    if (!stopsMachine(failure)) {
      report(failure);
      return false;
    }
    const delayMs = Math.min(BACK_OFF_MS * 4 ** excess, MAX_BACK_OFF_MS);
    warn('InvocationBackOff', `"${work.name}" starts again in ${delayMs / 1_000} s: ${cause}`);
    keepsCrashing(work.ref, cause);
    work.onHeld('backOff');
    const timer = host.world.clock.after(delayMs, () => this.restartInTurn(work));
    work.ended.addEventListener('abort', () => timer.cancel());
    return true;
  }

  private restartInTurn(work: Work): boolean {
    const { host, report } = this.options;
    const { ref: from, key, ended } = work;
    const { count, suspicion = 0, strikes = 0 } = this.restartsOf(work);
    const turn = new AbortController();
    ended.addEventListener('abort', () => {
      turn.abort();
      this.awaitingCommit.delete(key);
    });
    let isWaiting = true;
    const onTurn = (isAlone: boolean) =>
      this.withPermit(work, () => {
        isWaiting = false;
        work.onHeld('commit');
        const resume = () => {
          this.startProbation(work, turn);
          work.run();
        };
        this.awaitingCommit.set(key, { count: count + 1, resume });
        const value = { count: count + 1, suspicion: suspicion + 1, strikes: strikes + Number(isAlone) };
        report({ type: 'restarts', from, key, value });
      });
    if (suspicion === 0) onTurn(false);
    else {
      const suspects = suspectsByView.get(host.view) ?? new Suspects(host.world.clock);
      suspectsByView.set(host.view, suspects);
      work.onHeld('suspects');
      suspects.add({ suspicion, onTurn }, turn.signal);
    }
    return isWaiting;
  }

  private startProbation(work: Work, turn?: AbortController): void {
    const { host, report } = this.options;
    const { ref: from, key, ended } = work;
    const { count } = this.restartsOf(work);
    const timer = host.world.clock.after(
      Math.min(PROBATION_MS * Math.max(1, count - 2), MAX_PROBATION_MS),
      () => {
        report({ type: 'restarts', from, key, value: { count } });
        turn?.abort();
      },
    );
    ended.addEventListener('abort', () => timer.cancel());
  }

  /** Undefined if no limit applies. `retry` is the ref of an attempt's retry machine. */
  private permitOf({ ref, call, ended }: Start, logic: string, retry?: Ref): Permit | undefined {
    const { actor, host, definition, stored, report } = this.options;
    const { invocations, stepper } = definition;
    if (invocations.total === undefined && invocations.actors.size === 0) return undefined;
    const permits =
      permitsByHost.get(host) ?? new Permits(invocations, limitHostOf(host, definition.kind.kind));
    permitsByHost.set(host, permits);
    const limits = permits.limitsOf(logic);
    if (limits.length === 0) return undefined;
    const timeoutMs =
      retry === undefined ? undefined : policyOf(stepper.charts.logicOf(stored(), retry))?.timeoutMs;
    const tellRetry = (event: AnyEventObject) => report({ type: 'event', from: ref, to: retry!, event });
    // The timeout of an attempt stands still while it waits for a permit.
    let dueMs: number | undefined;
    let leftMs = 0;
    return new Permit(limits, {
      key: actor.key,
      plural: actor.id.plural,
      isHandler: call !== undefined,
      releaseWhileWaiting: invocations.releaseWhileWaiting,
      name: call?.type ?? logic,
      isCalled: call?.request?.isFromOutbox === true,
      clock: host.world.clock,
      ended,
      onQueued: () => {
        if (timeoutMs === undefined) return;
        dueMs ??= this.timeoutOf(retry!);
        leftMs = dueMs === undefined ? timeoutMs : Math.max(0, dueMs - host.world.clock.now());
        tellRetry({ type: QUEUED });
      },
      onContinued: () => {
        if (timeoutMs === undefined) return;
        dueMs = host.world.clock.now() + leftMs;
        tellRetry({ type: STARTED, leftMs });
      },
    });
  }

  /** When the running attempt of this retry machine times out. Undefined until its start is committed. */
  private timeoutOf(retry: Ref): number | undefined {
    const { machine, deadlines = {} } = this.options.actor.current?.record.actor ?? {};
    const timers = Object.entries(machine?.timers ?? {});
    const [deadline] = timers.find(([, { from, id }]) => from === retry && id === ATTEMPT_TIMEOUT) ?? [];
    return deadline === undefined ? undefined : deadlines[deadline];
  }

  private withPermit(work: Work, next: () => void): void {
    const { actor, host } = this.options;
    const { permit, ended } = work;
    const later = (again: () => void = () => this.withPermit(work, next)) => {
      work.onHeld('handover');
      host.world.clock.after(HANDOVER_CHECK_MS, () => ended.aborted || again());
    };
    if (!work.mayRun()) return void later();
    if (!permit) return void next();
    if (ended.aborted) return;
    let hasWaited = false;
    // What has waited does not start during a handover, which would only have to wait for it.
    const proceed = () => {
      if (ended.aborted) return;
      if (!work.mayRun()) {
        // The work of other shards needs the permit meanwhile.
        permit.release();
        later();
      } else if (hasWaited && !host.accepts(actor.id)) later(proceed);
      else next();
    };
    permit.take(proceed);
    hasWaited = true;
  }
}

function limitHostOf({ world: { clock, trace } }: MachineHost, kind: string): LimitHost {
  const text = 'work continues above "concurrency", since the running work may be waiting for it';
  return {
    clock,
    onExceeded: ({ key, name }) =>
      trace.log('warn', text, { summary: summaryOf(kind, idOfKey(key), name), key, work: name }),
  };
}
