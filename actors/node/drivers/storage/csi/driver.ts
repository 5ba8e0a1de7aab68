// A CSI driver behind its socket: what it is and can do, and its calls, each with a deadline and without retries.
// What a driver refuses is a VolumeProblem in the driver's own words, without the secrets that it was told.

import { type Client, credentials, loadPackageDefinition } from '@grpc/grpc-js';
import { loadSync, type PackageDefinition } from '@grpc/proto-loader';
import type { Clock } from '../../../../../messaging/ports.ts';
import { ownFile } from '../../../../../messaging/system/index.ts';
import type { Untyped } from '../../../../../schemas/any.ts';
import { TroupeError } from '../../../../../schemas/errors.ts';
import { VolumeProblem } from '../../../ports/volumes.ts';
import { cleaned, GRPC, type GrpcFailure } from '../../runtime/cri-errors.ts';

/** A decoded message; the loader fills in defaults. */
export type Wire = Record<string, Untyped>;

const CALL_MS = 120_000;
/** Who a driver is it has to say quickly, since others wait for the answer. */
const IDENTIFY_MS = 5_000;
const PROTOS = ['csi', 'registration'];
/** An operation on the same volume is under way. */
const ABORTED = 10;
/** The volume is in use, or somewhere else. */
const FAILED_PRECONDITION = 9;
/** The same call may succeed later. */
const PASSING: ReadonlySet<number> = new Set([
  GRPC.deadlineExceeded,
  GRPC.unavailable,
  GRPC.cancelled,
  ABORTED,
]);

/** A driver's part that makes volumes and attaches them, which may run beside the one that mounts them. */
export const CONTROLLER = 'plugin/CONTROLLER_SERVICE';
export const ATTACHES = 'controller/PUBLISH_UNPUBLISH_VOLUME';

/** What is asked cannot be done to the volume as long as it is where it is. */
export class NotWhereItIs extends VolumeProblem {}

/** Nobody at this socket serves such a call. */
class NotServed extends VolumeProblem {}

export interface CsiDriver {
  readonly name: string;
  /** What it calls this machine; undefined: it mounts nothing here. */
  readonly nodeId: string | undefined;
  /** Where its volumes of this node can be reached from; undefined: from everywhere. */
  readonly topology: Wire | undefined;
  /** The most volumes that this node can have from the driver; 0 means no limit. */
  readonly maxVolumes: number;
  /** Names of CSI's capabilities, such as `STAGE_UNSTAGE_VOLUME`, with the service before a slash. */
  readonly can: ReadonlySet<string>;
  /** It speaks of a controller, which is not at its socket. */
  readonly lacksController: boolean;
  controller(call: string, request: Wire): Promise<Wire>;
  node(call: string, request: Wire): Promise<Wire>;
  close(): void;
}

/** Its volumes can be used where it has made them, and not everywhere. */
export function isBound({ topology, can }: CsiDriver): boolean {
  return topology !== undefined && can.has('plugin/VOLUME_ACCESSIBILITY_CONSTRAINTS');
}

let loaded: PackageDefinition | undefined;

/** The services of both protocols, for clients and drivers. */
export function csiServices(): Untyped {
  loaded ??= loadSync(
    PROTOS.map((name) => ownFile(`actors/node/drivers/storage/csi/${name}.proto`)),
    { keepCase: false, longs: Number, enums: String, defaults: true, oneofs: true },
  );
  return loadPackageDefinition(loaded);
}

/**
 * Asks who registers at a socket, as kubelet does it; undefined when it is no CSI driver. One that does not register
 * but speaks CSI itself is there for its controller.
 */
export async function registrationOf(socket: string, clock: Clock): Promise<CsiDriver | undefined> {
  const client = clientOf(csiServices().pluginregistration.Registration, socket);
  const call = caller(client, clock, IDENTIFY_MS);
  try {
    const info = await ifServed(call('getInfo', {}));
    if (!info) return { ...(await connectDriver(socket, clock)), nodeId: undefined };
    const { type, name, endpoint } = info;
    if (type !== 'CSIPlugin') return undefined;
    const driver = await connectDriver(endpoint || socket, clock).catch(async (error: Error) => {
      await call('notifyRegistrationStatus', { pluginRegistered: false, error: error.message });
      throw error;
    });
    await call('notifyRegistrationStatus', { pluginRegistered: true, error: '' });
    return { ...driver, name: name as string };
  } finally {
    client.close();
  }
}

/** Undefined when nobody serves the call. */
async function ifServed(answer: Promise<Wire>): Promise<Wire | undefined> {
  return answer.catch((error: unknown) => {
    if (error instanceof NotServed) return undefined;
    throw error;
  });
}

/** Errors: VolumeProblem, UNAVAILABLE. */
export async function connectDriver(socket: string, clock: Clock): Promise<CsiDriver> {
  const { Identity, Controller, Node } = csiServices().csi.v1;
  const clients = [Identity, Controller, Node].map((service) => clientOf(service, socket));
  const [identity, controller, node] = clients.map((client) => caller(client, clock, IDENTIFY_MS));
  const close = () => {
    for (const client of clients) client.close();
  };
  try {
    const { name } = await identity!('getPluginInfo', {});
    const plugin = capabilitiesIn('plugin', await identity!('getPluginCapabilities', {}));
    // Both parts tell what the whole driver has.
    const hasController = plugin.includes(CONTROLLER);
    const controls = hasController && (await ifServed(controller!('controllerGetCapabilities', {})));
    const here = await ifServed(node!('nodeGetInfo', {}));
    const can = [
      ...plugin.filter((one) => controls || one !== CONTROLLER),
      ...(controls ? capabilitiesIn('controller', controls) : []),
      ...(here ? capabilitiesIn('node', await node!('nodeGetCapabilities', {})) : []),
    ];
    return {
      name,
      nodeId: here?.nodeId,
      topology: here?.accessibleTopology ?? undefined,
      maxVolumes: here?.maxVolumesPerNode ?? 0,
      can: new Set(can),
      lacksController: hasController && !controls,
      controller: caller(clients[1]!, clock, CALL_MS),
      node: caller(clients[2]!, clock, CALL_MS),
      close,
    };
  } catch (error) {
    close();
    throw error;
  }
}

/** The driver with the controller that has a socket of its own. */
export function controlledBy(driver: CsiDriver, { can, controller }: CsiDriver): CsiDriver {
  const more = [...can].filter((one) => !one.startsWith('node/'));
  return { ...driver, can: new Set([...driver.can, ...more]), lacksController: false, controller };
}

function capabilitiesIn(service: string, { capabilities }: Wire): string[] {
  return capabilities.map(
    (one: Wire) => `${service}/${(one.rpc ?? one.service ?? one.volumeExpansion)?.type}`,
  );
}

function clientOf(Service: new (...args: unknown[]) => Client, socket: string): Client {
  return new Service(`unix:${socket.replace(/^unix:(\/\/)?/, '')}`, credentials.createInsecure(), {
    'grpc.default_authority': 'localhost',
    'grpc.use_local_subchannel_pool': 1,
    'grpc.max_reconnect_backoff_ms': 1_000,
  });
}

function caller(client: Client, clock: Clock, withinMs: number) {
  return (name: string, request: Wire): Promise<Wire> =>
    new Promise((resolve, reject) => {
      const deadline = clock.now() + withinMs;
      (client as Untyped)[name](request, { deadline }, (failure: GrpcFailure | null, answer: Wire) =>
        failure ? reject(problemOf(name, failure, request.secrets)) : resolve(answer),
      );
    });
}

function problemOf(
  call: string,
  { code = GRPC.unknown, details, message }: GrpcFailure,
  secrets: Wire = {},
): Error {
  const text = `${call}: ${cleaned(details || message || 'unknown error', Object.values(secrets))}`;
  if (PASSING.has(code)) return new TroupeError('UNAVAILABLE', text);
  if (code === GRPC.unimplemented) return new NotServed(text);
  return code === FAILED_PRECONDITION ? new NotWhereItIs(text) : new VolumeProblem(text);
}
