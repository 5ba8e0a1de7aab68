// The public exports of `troupe/browser`: actors that a server runs, as seen from a page. It has no dependencies.

export { RemoteError } from './errors.ts';
export type { RemoteCalls } from './methods.ts';
export type { RemoteActorOptions, RemoteLogOptions } from './options.ts';
export { type RemoteActor, remoteActor } from './remote-actor.ts';
export { type RemoteLog, type RemoteLogSnapshot, remoteLog } from './remote-log.ts';
export type { RemoteSnapshot } from './snapshot.ts';
