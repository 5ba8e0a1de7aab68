// Authorizes a node's token requests: it may only request the ServiceAccount tokens that its own pods' volumes project.
import { keyOf } from '../../../messaging/identity.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import type { Asked } from '../../kernel/api/node-rules.ts';
import { notFound } from '../../kernel/api/verbs.ts';
import type { View } from '../../kernel/store/view.ts';
import { accountOf, PROVISIONAL_VOLUME } from '../service-account/automount.ts';
import { tokenSpecOf } from '../service-account/token-request.ts';
import { cannot, forbidden, unrelated } from './words.ts';

/** `holds` lets the view catch up before a request is refused. */
export async function checkToken(
  node: string,
  asked: Asked,
  view: View,
  holds: (isTrue: () => boolean) => Promise<boolean>,
): Promise<void> {
  await holds(() => !tokenRefusal(node, asked, view));
  const refusal = tokenRefusal(node, asked, view);
  if (refusal) throw refusal;
}

function tokenRefusal(node: string, asked: Asked, view: View): Error | undefined {
  if (asked.verb !== 'token') return cannot(node, asked.verb, asked);
  const { boundObjectRef: bound, audiences = [] } = tokenSpecOf(asked.body);
  if (bound?.kind !== 'Pod' || !bound.name || !bound.uid) {
    return forbidden(asked, 'a node can only request tokens that are bound to a pod by name and UID');
  }
  const key = keyOf({ plural: 'pods', namespace: asked.namespace, name: bound.name });
  const { metadata, spec } = (view.get(key)?.record.object ?? {}) as Partial<Pod>;
  if (metadata?.uid !== bound.uid || spec?.nodeName !== node || accountOf(spec) !== asked.name) {
    return forbidden(asked, unrelated(node));
  }
  const account = view.get(keyOf(asked))?.record.object;
  if (!account) return notFound(asked);
  const isProjected = (spec.volumes ?? [])
    .filter(({ name }) => name !== PROVISIONAL_VOLUME || account.automountServiceAccountToken !== false)
    .flatMap(({ projected }) => projected?.sources ?? [])
    .some(({ serviceAccountToken: token }) => token && (token.audience ?? '') === (audiences[0] ?? ''));
  if (isProjected && audiences.length <= 1) return undefined;
  return forbidden(asked, `pod "${bound.name}" does not mount a token for this audience`);
}
