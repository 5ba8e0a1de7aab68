// The public members that the audit does not draw, each with its reason. Draw a new one unless it has such a reason.
const of = (owner: string, names: string) => names.split(' ').map((name) => `${owner}.${name}`);
const ofKinds = (names: string) => [...of('defineKind', names), ...of('defineHandlers', names)];

export const EXCUSES: Record<string, string[]> = {
  'It only names or describes something.': [
    ...ofKinds('group version plural shortNames categories columns'),
    ...of('troupe/actors', 'ERRORS TroupeError idOf'),
    ...of('actor', 'id path summary'),
    ...of('effect', 'fence object recordEvent uid'),
    'scope.attempt',
    ...of('troupe/actors', 'stepTime'),
  ],
  'It only follows or shows what is stored, or shows text that is not stored.': [
    ...of('actor', 'followLog until untilFinal untilGone watch'),
    ...of('app', 'dashboard facts'),
    ...of('resource', 'untilUpgraded watch'),
    ...ofKinds('publicLog publicProgress'),
    'page.getSnapshot',
    'bulk.onProgress',
    'scope.progress',
    'troupe/actors.progressOf',
  ],
  'It makes the same request as a member that is drawn.': [
    ...of('resource', 'apply patch ref'),
    'actors.run',
    'troupe/actors.toNodeListener',
  ],
  'It sets the service up. The run on nats-server uses it too.': of(
    'troupe/actors',
    'connectApp defineLog serve',
  ),
  'It decides which actors exist, and where. The audit has a fixed few, which messages create.': [
    ...ofKinds('createOnMessage namespaced'),
    ...of('selector', 'allNamespaces namespace'),
    'resource.create',
  ],
  'It reconciles objects with a spec, which is level-triggered and so has no token.': [
    ...of('defineKind', 'owns scale spec subresources watches'),
    ...of('effect', 'apply delete'),
  ],
  'It needs virtual time of its own, or a thousand dead letters.': [
    'app.advance',
    ...ofKinds('deadLetterRetention'),
  ],
  'Only an ambiguous edit needs it, as in specs/support/generated-deploys.': of(
    'troupe/actors',
    'renameTimers',
  ),
};
