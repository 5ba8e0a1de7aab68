// Runs private nats-servers, as a single server or as a cluster.
export { findServer, versionOf } from './binary.ts';
export {
  type ClusterSettings,
  type Credentials,
  hostPort,
  isLoopback,
  newCredentials,
  type Password,
  pathsOf as serverPaths,
  writePrivate,
} from './configuration.ts';
export { type Founded, foundServers } from './founding.ts';
export { type NatsCluster, type NatsClusterOptions, startNatsCluster } from './nats-cluster.ts';
export { type NatsServer, type NatsServerOptions, startNatsServer } from './nats-server.ts';
export { greeting } from './process.ts';
export { renewServers } from './renewing.ts';
export { hasRoom } from './room.ts';
export { issueTrust, keepKeys, prepareTrust, readSeeds, systemCreds, systemCredsIn } from './trust-files.ts';
