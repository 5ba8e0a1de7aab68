// Reads the kinds that a diagnosis needs and the map does not show, such as Events and NetworkPolicies.
import { listTraffic } from '../../client/causes.ts';
import type { Client } from '../../client/index.ts';
import { NORMAL_REASONS } from '../../schemas/diagnosis/cause.ts';
import { TRAFFIC_KIND } from '../../schemas/diagnosis/traffic.ts';
import { REPORTED_BY_AGENT } from '../../schemas/diagnosis/warnings.ts';
import type { Event } from '../../schemas/event.ts';
import type { KubeObject } from '../../schemas/object.ts';

const MAX_OBJECTS = 1_000;
const EVENT_SELECTORS = ['type=Warning', ...NORMAL_REASONS.map((reason) => `type=Normal,reason=${reason}`)];
/** The Events that can end a Warning. */
const SUCCESSES = ['type=Normal', ...REPORTED_BY_AGENT.map((kind) => `involvedObject.kind!=${kind}`)].join();
/** Their values can be confidential or large, and an Event names one that is missing. */
const NEVER_READ = ['Secret', 'ConfigMap'];

/** Undefined if the list fails, as for a user who may not list the kind. The other causes are still found. */
export async function listForDiagnosis(
  client: Client,
  kind: string,
  namespace: string,
): Promise<readonly KubeObject[] | undefined> {
  if (NEVER_READ.includes(kind)) return undefined;
  if (kind === TRAFFIC_KIND) return listTraffic(client, namespace).catch(() => undefined);
  const list = (fieldSelector?: string) =>
    client.list(kind, { namespace, fieldSelector, limit: MAX_OBJECTS }).catch(() => undefined);
  if (kind === 'Event') {
    const events = (await Promise.all(EVENT_SELECTORS.map(list))).flatMap((found) => found?.items ?? []);
    const mayHaveEnded = (events as Event[]).some(
      ({ type, involvedObject }) =>
        type === 'Warning' && !REPORTED_BY_AGENT.includes(involvedObject?.kind ?? ''),
    );
    return mayHaveEnded ? events.concat((await list(SUCCESSES))?.items ?? []) : events;
  }
  const found = await list();
  // A partial list could give a false cause: the policy that allows a connection may be in the rest.
  return found?.metadata.continue ? undefined : found?.items;
}
