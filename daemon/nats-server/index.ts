// Runs private nats-servers, as a single server or as a cluster.
export { findServer, installedVersion, natsServerVersion } from '../../messaging/nats-server/binary.ts';
export {
  type ClusterSettings,
  type Credentials,
  hostPort,
  isLoopback,
  newCredentials,
  type Password,
  serverPaths,
  writePrivate,
} from '../../messaging/nats-server/configuration.ts';
export { hasFreeDiskSpace } from '../../messaging/nats-server/disk-space.ts';
export { fetchServerInfo } from '../../messaging/nats-server/process.ts';
export { type GeneratedServerFiles, generateServerFiles } from './generate-servers.ts';
export { type KeyFiles, readKeyFiles, saveKeyFiles } from './key-files.ts';
export { checkCanServeLeafNodes } from './leaf-nodes.ts';
export { type NatsCluster, type NatsClusterOptions, startNatsCluster } from './nats-cluster.ts';
export { type NatsServer, type NatsServerOptions, startNatsServer } from './nats-server.ts';
export { renewServers } from './renew-servers.ts';
export {
  ensureSystemCreds,
  issueAdministrator,
  issueTrust,
  prepareTrust,
  readSeeds,
  saveSigningKeys,
  systemCreds,
} from './trust-files.ts';
