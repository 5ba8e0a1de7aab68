// The `request-outcomes` invariant: runs the history workload during a scenario, and checks its history afterwards.
import type { ActorDefinition } from '../../actors/resources/index.ts';
import { seededRandom } from '../../messaging/memory/index.ts';
import type { Random } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { libraryClient } from '../history/api-client.ts';
import { checkHistory, summarize } from '../history/check.ts';
import { defineCounter } from '../history/counter-machine.ts';
import { Workload } from '../history/workload.ts';
import type { InvariantSpec, Scenario } from '../scenarios/scenario.ts';
import type { RunResult, Seed } from './result.ts';
import type { LabWorld } from './world.ts';

type Spec = InvariantSpec & { readonly type: 'request-outcomes' };

function specOf({ invariants }: Scenario): Spec | undefined {
  return invariants.find((spec): spec is Spec => spec.type === 'request-outcomes');
}

/** The kinds that the invariants of a scenario need, besides the user's. */
export function definitionsFor(scenario: Scenario): ActorDefinition[] {
  return specOf(scenario) ? [defineCounter()] : [];
}

/** `run` injects and heals the faults. A violation that it returns takes precedence. */
export async function withRequestOutcomes<Outcome extends Pick<RunResult, 'endMs' | 'violation'>>(
  world: LabWorld,
  {
    scenario,
    seed,
    signal,
  }: { readonly scenario: Scenario; readonly seed: Seed; readonly signal?: AbortSignal },
  run: () => Promise<Outcome>,
): Promise<Outcome> {
  const spec = specOf(scenario);
  if (!spec) return run();
  const { client, clock } = world;
  const metadata = { generateName: 'troupe-history-' };
  const namespace = (await client.create({ apiVersion: 'v1', kind: 'Namespace', metadata })).metadata.name;
  const random = seededRandom(seed).fork('history');
  const clientOf = (name: string, ids?: Random) =>
    libraryClient(name, world.newClient?.(name) ?? client, ids);
  const clients = [clientOf('(caller-1)'), clientOf('(caller-2)', random.fork('ids'))];
  const workload = new Workload({ ...spec, clients, namespace, clock, random });
  const stop = (): void => workload.stop();
  signal?.addEventListener('abort', stop);
  try {
    await workload.start();
    const startMs = clock.monotonic();
    const outcome = await run();
    if (outcome.violation) return outcome;
    const findings = checkHistory(await workload.finish());
    signal?.throwIfAborted();
    if (!findings[0]) return outcome;
    const atMs = Math.min(Math.max(0, Math.round(findings[0].atMs - startMs)), outcome.endMs);
    const { id, name: invariant = spec.type } = spec;
    const message = summarize(findings).join('; ');
    const violation = {
      id,
      invariant,
      subject: findings[0].check,
      message,
      sinceMs: atMs,
      atMs,
      related: [],
    };
    return { ...outcome, violation };
  } finally {
    stop();
    signal?.removeEventListener('abort', stop);
    // Ignores cleanup errors, so that a cluster that is still broken does not hide the result.
    await client.delete('namespaces', namespace).catch((error: unknown) => {
      if (!(error instanceof TroupeError)) throw error;
    });
  }
}
