// The cluster client, usable from any process that has a Bus.
export { Client, clientOf, containerNamesOf, derivedClient } from './client.ts';
export { CLIENT_LIMITS } from './limits.ts';
export { describePod, PodRef } from './pod.ts';
export type { RemoteConnection, RemoteInput, RemoteProcess } from './remote.ts';
export { DEFAULT_NAMESPACE, kindNamed } from './target.ts';
export type * from './types.ts';
