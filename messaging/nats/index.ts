// The production adapters of the Bus and Store ports: NATS with JetStream.

export { pushAccountClaims } from './claims.ts';
export { connectNats, type NatsWorld } from './connect.ts';
export { durabilityLine, serverLine } from './durability.ts';
export { compareVersions, type Features, featuresOf } from './features.ts';
export type { NatsOptions } from './options.ts';
