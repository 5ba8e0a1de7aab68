// metrics.k8s.io: the current resource usage of pods and nodes.
import type { Client } from '../../messaging/client/index.ts';
import type { MetricsList } from '../../schemas/usage.ts';
import type { ValueAnswer } from '../answers.ts';
import type { Asked } from '../request.ts';
import { selectorsOf } from './read.ts';
import { unserved, type Words } from './target.ts';

/** Errors: `NOT_FOUND`, also for a pod or node that is not running. */
export async function answerMetrics({ door }: Client, asked: Asked, words: Words): Promise<ValueAnswer> {
  const { plural = '', namespace = '', name = '' } = words;
  if (plural !== 'pods' && (plural !== 'nodes' || namespace !== '')) throw unserved();
  const id = { plural, namespace, name };
  const { value, warnings } = await door.ask('usage', id, { options: selectorsOf(asked.query) });
  if (name === '') return { value, warnings };
  const [one] = (value as MetricsList).items;
  if (!one) throw unserved();
  return { value: one, warnings };
}
