// The public exports of `troupe/browser`: actors that a server runs, as seen from a page. It has no dependencies.

export { type RemoteActor, type RemoteActorOptions, remoteActor } from './remote-actor.ts';
export { RemoteError } from './requests.ts';
export type { RemoteSnapshot } from './snapshot.ts';
