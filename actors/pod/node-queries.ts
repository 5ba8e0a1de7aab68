// Sends one read request to many nodes, with limited concurrency and one deadline.
import { decodeReply, encode } from '../../messaging/envelope.ts';
import { keyOf } from '../../messaging/identity.ts';
import { inParallel } from '../../messaging/parallel.ts';
import { isConditionTrue } from '../../schemas/conditions.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { VerbHost } from '../resources/index.ts';

/** Shorter than the time that a failed wait has for its diagnosis. */
export const DIAGNOSIS_TIMEOUT_MS = 1_500;

interface NodeQuery<Answer> {
  readonly verb: 'usage' | 'keptlogs';
  /** All nodes share one deadline. A node that is not queried by then counts as not responding. */
  readonly timeoutMs: number;
  readonly body: (node: string) => object;
  readonly is: (value: unknown) => value is Answer;
  readonly warningOf: (node: string, error: Error) => string;
}

export interface NodeAnswers<Answer> {
  readonly answers: ReadonlyMap<string, Answer>;
  readonly warnings: readonly string[];
}

export function isNodeReady({ view }: VerbHost, name: string): boolean {
  const node = view.get<'nodes'>(keyOf({ plural: 'nodes', namespace: '', name }))?.record.object;
  return isConditionTrue(node?.status?.conditions, 'Ready');
}

export async function queryNodes<Answer>(
  { limits, world: { bus, clock }, subjects }: VerbHost,
  names: Iterable<string>,
  query: NodeQuery<Answer>,
): Promise<NodeAnswers<Answer>> {
  const answers = new Map<string, Answer>();
  const warnings: string[] = [];
  const deadline = clock.monotonic() + query.timeoutMs;
  const ask = async (node: string): Promise<Answer> => {
    const timeoutMs = deadline - clock.monotonic();
    if (timeoutMs <= 0) throw new TroupeError('TIMEOUT', 'the request timed out before the node was queried');
    const reply = await bus.request(subjects.node(node, query.verb), encode(query.body(node)), { timeoutMs });
    const value = decodeReply(reply);
    if (query.is(value)) return value;
    throw new TroupeError('INTERNAL', 'its response is invalid');
  };
  await inParallel([...names].sort(), limits.usageConcurrency, async (node) => {
    try {
      answers.set(node, await ask(node));
    } catch (error) {
      warnings.push(query.warningOf(node, error as Error));
    }
  });
  return { answers, warnings: warnings.sort() };
}
