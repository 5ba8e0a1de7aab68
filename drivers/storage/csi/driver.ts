// The client of one CSI driver: its identity, its capabilities and its calls, each with a deadline and no retries. A
// rejected call becomes a VolumeProblem with the driver's message, with secrets redacted.

import { closeSync, existsSync, openSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import {
  type Client,
  credentials,
  loadPackageDefinition,
  type ServiceClientConstructor,
} from '@grpc/grpc-js';
import { loadSync, type PackageDefinition } from '@grpc/proto-loader';
import { TOKENS_ATTRIBUTE } from '../../../actors/node/ports/storage.ts';
import { VolumeProblem } from '../../../actors/node/ports/volumes.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { packageFile } from '../../../messaging/system/index.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { GRPC, type GrpcFailure, sanitizeRuntimeMessage } from '../../runtime/cri/cri-errors.ts';
import type { Wire } from '../../runtime/cri/cri-shapes.ts';
import { KUBELET_ROOT, rebasePath } from '../../volumes/real-kubelet-paths.ts';

export type { Wire };

const CALL_TIMEOUT_MS = 120_000;
/** Timeout for identifying a driver. It is short, because it blocks the discovery of other drivers. */
const IDENTIFY_TIMEOUT_MS = 5_000;
/** The kernel's limit on a socket path. */
const MAX_SOCKET_PATH_BYTES = 107;
const PROTOS = ['csi', 'registration'];
/** Another operation on the same volume is in progress. */
const ABORTED = 10;
/** The volume is in use, or attached to another node. */
const FAILED_PRECONDITION = 9;
/** Codes after which a retry may succeed. */
const RETRYABLE_CODES: ReadonlySet<number> = new Set([
  GRPC.deadlineExceeded,
  GRPC.unavailable,
  GRPC.cancelled,
  ABORTED,
]);

/** The controller service, which provisions and attaches volumes. It can run separately from the node service. */
export const CONTROLLER_CAPABILITY = 'plugin/CONTROLLER_SERVICE';
export const ATTACH_CAPABILITY = 'controller/PUBLISH_UNPUBLISH_VOLUME';

/** The operation is impossible while the volume is in use or attached to another node. */
export class CsiFailedPrecondition extends VolumeProblem {}

/** The socket does not implement the call. */
class CsiUnimplemented extends VolumeProblem {}

export interface CsiDriver {
  readonly name: string;
  /** The driver's ID for this node. Undefined if it has no node service here. */
  readonly nodeId: string | undefined;
  /** This node's topology according to the driver. Undefined if its volumes are accessible everywhere. */
  readonly topology: Wire | undefined;
  /** The most volumes that this node can have from the driver; 0 means no limit. */
  readonly maxVolumes: number;
  /** CSI capabilities, prefixed with their service: `node/STAGE_UNSTAGE_VOLUME`. */
  readonly capabilities: ReadonlySet<string>;
  /** The driver advertises a controller service that this socket does not serve. */
  readonly lacksController: boolean;
  /** For a driver that was deployed for kubelet: the directory that it sees as /var/lib/kubelet. */
  readonly kubeletRoot?: string;
  controller(call: string, request: Wire): Promise<Wire>;
  node(call: string, request: Wire): Promise<Wire>;
  close(): void;
}

/** Whether the driver's volumes are accessible only within a topology. */
export function hasTopologyConstraints({ topology, capabilities: can }: CsiDriver): boolean {
  return topology !== undefined && can.has('plugin/VOLUME_ACCESSIBILITY_CONSTRAINTS');
}

let loaded: PackageDefinition | undefined;

interface CsiServices {
  readonly csi: { readonly v1: Record<'Identity' | 'Controller' | 'Node', ServiceClientConstructor> };
  readonly pluginregistration: { readonly Registration: ServiceClientConstructor };
}

/** The gRPC services of CSI and of plugin registration, for clients and drivers. */
export function csiServices(): CsiServices {
  loaded ??= loadSync(
    PROTOS.map((name) => packageFile(`drivers/storage/csi/${name}.proto`)),
    { keepCase: false, longs: Number, enums: String, defaults: true, oneofs: true },
  );
  return loadPackageDefinition(loaded) as unknown as CsiServices;
}

export interface RegistrationOptions {
  /** The directory that pods see as /var/lib/kubelet. */
  readonly kubeletRoot?: string;
  /** The plugin registered in that directory, so its sidecars call its controller service. */
  readonly hasSidecars?: boolean;
}

/**
 * Registers the plugin at a socket, as the kubelet does. Returns undefined if it is not a CSI driver. A socket that
 * serves CSI without the registration service is used only as a controller.
 */
export async function registerCsiPlugin(
  socket: string,
  clock: Clock,
  options: RegistrationOptions = {},
): Promise<CsiDriver | undefined> {
  const client = clientOf(csiServices().pluginregistration.Registration, socket);
  const call = caller(client, clock, IDENTIFY_TIMEOUT_MS);
  try {
    const info = await ifImplemented(call('getInfo', {}));
    if (!info) return { ...(await connectDriver(socket, clock)), nodeId: undefined };
    const { type, name, endpoint } = info;
    if (type !== 'CSIPlugin') return undefined;
    const driver = await connectDriver(
      endpointOf(endpoint || socket, options),
      clock,
      options.hasSidecars,
    ).catch(async (error: Error) => {
      await call('notifyRegistrationStatus', { pluginRegistered: false, error: error.message });
      throw error;
    });
    await call('notifyRegistrationStatus', { pluginRegistered: true, error: '' });
    return { ...driver, name: name as string };
  } finally {
    client.close();
  }
}

/** A driver in a pod reports its endpoint as kubelet would see it. */
function endpointOf(reported: string, { kubeletRoot, hasSidecars }: RegistrationOptions): string {
  const own = kubeletRoot && rebasePath(socketPathOf(reported), KUBELET_ROOT, kubeletRoot);
  return own && (hasSidecars || existsSync(own)) ? own : reported;
}

const socketPathOf = (endpoint: string) => endpoint.replace(/^unix:(\/\/)?/, '');

/** Resolves to undefined if the call is unimplemented. */
async function ifImplemented(response: Promise<Wire>): Promise<Wire | undefined> {
  return response.catch((error: unknown) => {
    if (error instanceof CsiUnimplemented) return undefined;
    throw error;
  });
}

/** Errors: VolumeProblem, UNAVAILABLE. */
export async function connectDriver(socket: string, clock: Clock, isNodeOnly = false): Promise<CsiDriver> {
  const { Identity, Controller, Node } = csiServices().csi.v1;
  const clients = [Identity, Controller, Node].map((service) => clientOf(service, socket));
  const [identity, controller, node] = clients.map((client) => caller(client, clock, IDENTIFY_TIMEOUT_MS));
  const close = () => {
    for (const client of clients) client.close();
  };
  try {
    const { name } = await identity!('getPluginInfo', {});
    const plugin = capabilitiesIn('plugin', await identity!('getPluginCapabilities', {}));
    // The node and controller plugins both report the capabilities of the whole driver.
    const hasController = !isNodeOnly && plugin.includes(CONTROLLER_CAPABILITY);
    const controllerCapabilities =
      hasController && (await ifImplemented(controller!('controllerGetCapabilities', {})));
    const nodeInfo = await ifImplemented(node!('nodeGetInfo', {}));
    const can = [
      ...plugin.filter((one) => controllerCapabilities || one !== CONTROLLER_CAPABILITY),
      ...(controllerCapabilities ? capabilitiesIn('controller', controllerCapabilities) : []),
      ...(nodeInfo ? capabilitiesIn('node', await node!('nodeGetCapabilities', {})) : []),
    ];
    return {
      name,
      nodeId: nodeInfo?.nodeId,
      topology: nodeInfo?.accessibleTopology ?? undefined,
      maxVolumes: nodeInfo?.maxVolumesPerNode ?? 0,
      capabilities: new Set(can),
      lacksController: hasController && !controllerCapabilities,
      controller: caller(clients[1]!, clock, CALL_TIMEOUT_MS),
      node: caller(clients[2]!, clock, CALL_TIMEOUT_MS),
      close,
    };
  } catch (error) {
    close();
    throw error;
  }
}

/** Combines a driver with its controller service from a separate socket. */
export function withController(driver: CsiDriver, { capabilities: can, controller }: CsiDriver): CsiDriver {
  const more = [...can].filter((one) => !one.startsWith('node/'));
  return {
    ...driver,
    capabilities: new Set([...driver.capabilities, ...more]),
    lacksController: false,
    controller,
  };
}

function capabilitiesIn(service: string, { capabilities }: Wire): string[] {
  return capabilities.map(
    (one: Wire) => `${service}/${(one.rpc ?? one.service ?? one.volumeExpansion)?.type}`,
  );
}

function clientOf(Service: ServiceClientConstructor, socket: string): Client {
  const path = socketPathOf(socket);
  // A longer path is reached through a descriptor of its directory.
  let directory = Buffer.byteLength(path) > MAX_SOCKET_PATH_BYTES ? openSync(dirname(path), 'r') : undefined;
  const address = directory === undefined ? path : `/proc/self/fd/${directory}/${basename(path)}`;
  const client = new Service(`unix:${address}`, credentials.createInsecure(), {
    'grpc.default_authority': 'localhost',
    'grpc.use_local_subchannel_pool': 1,
    'grpc.max_reconnect_backoff_ms': 1_000,
  });
  const closeChannel = client.close.bind(client);
  client.close = () => {
    closeChannel();
    if (directory !== undefined) closeSync(directory);
    directory = undefined;
  };
  return client;
}

/** The Secret values and tokens in a request. */
function secretsIn({ secrets = {}, volumeContext }: Wire): string[] {
  const tokens = String(volumeContext?.[TOKENS_ATTRIBUTE] ?? '').matchAll(/"token":"([^"]+)"/g);
  return [...Object.values<string>(secrets), ...[...tokens].map(([, token]) => token!)];
}

function caller(client: Client, clock: Clock, timeoutMs: number) {
  return (name: string, request: Wire): Promise<Wire> =>
    new Promise((resolve, reject) => {
      const deadline = clock.now() + timeoutMs;
      (client as InstanceType<ServiceClientConstructor>)[name]!(
        request,
        { deadline },
        (failure: GrpcFailure | null, response: Wire) =>
          failure ? reject(toCsiError(name, failure, secretsIn(request))) : resolve(response),
      );
    });
}

function toCsiError(
  call: string,
  { code = GRPC.unknown, details, message }: GrpcFailure,
  secrets: readonly string[],
): Error {
  const text = `${call}: ${sanitizeRuntimeMessage(details || message || 'unknown error', secrets)}`;
  if (RETRYABLE_CODES.has(code)) return new TroupeError('UNAVAILABLE', text);
  if (code === GRPC.unimplemented) return new CsiUnimplemented(text);
  return code === FAILED_PRECONDITION ? new CsiFailedPrecondition(text) : new VolumeProblem(text);
}
