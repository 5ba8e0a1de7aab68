// The gateway serves the Kubernetes API over HTTPS, for kubectl and other Kubernetes clients. It is stateless: it
// translates each request into one or a few requests to the cluster's NATS API, so any number of gateways can run.
import type { AuditLog } from '../actors/access/audit/log.ts';
import type { Client } from '../client/index.ts';
import type { Clock, Random, TaskWorker, Trace } from '../messaging/ports.ts';
import { sharedAbortController } from '../messaging/shared-abort.ts';
import type { Tracer } from '../messaging/telemetry/tracer.ts';
import { audited } from './audit.ts';
import { GatewayFlowControl } from './flow-control.ts';
import { NodeLeases } from './kubelet/node-leases.ts';
import { GATEWAY_LIMITS, type GatewayLimits } from './limits.ts';
import { type GatewayAddress, Listeners } from './listeners.ts';
import { SharedWatches } from './objects/shared-watches.ts';
import { Aggregation } from './proxy/aggregation.ts';
import { handleHttpRequest } from './request-handler.ts';
import { createRoutes } from './routes.ts';
import type { Tls } from './server.ts';
import { Upgrade } from './streams/index.ts';
import { GatewayTelemetry } from './telemetry.ts';

export type { Tls } from './server.ts';

export interface GatewayOptions {
  /** Owned by the caller. The gateway does not close it. */
  readonly client: Client;
  readonly address: string;
  /** @internal The gateway listens on this address, and its URL still has `address`. */
  readonly bindAddress?: string;
  /** 0 picks a free port. */
  readonly port: number;
  readonly tls: Tls;
  readonly clock: Clock;
  readonly random: Random;
  readonly trace: Trace;
  readonly tracer?: Tracer;
  /** Hosts record the requests of `client` too, unless its sender is `GATEWAY_SENDER`. */
  readonly audit?: AuditLog;
  /** @internal Parses long YAML bodies. */
  readonly worker?: TaskWorker;
  /** @internal Lists built-in objects without `apiVersion` and `kind`, as kube-apiserver does, which costs more. */
  readonly omitsItemTypes?: boolean;
  readonly limits?: Partial<GatewayLimits>;
}

export interface Gateway {
  /** `https://127.0.0.1:6443` */
  readonly url: string;
  readonly port: number;
  /** Replaces the certificates used for new connections. */
  renew(tls: Tls): void;
  /**
   * @internal Listens on this address too, which becomes that of `url`. Resolves to a function that closes the
   * previous listener. Errors: `SETUP`.
   */
  moveTo(next: GatewayAddress): Promise<() => Promise<void>>;
  /** Ends watches and streams, and closes every connection. */
  close(): Promise<void>;
}

/**
 * Resolves when the gateway is listening. Errors: `SETUP` if it cannot listen.
 *
 * @example
 * const gateway = await startGateway({ client, address: '127.0.0.1', port: 6443, tls, clock, random, trace });
 * console.log(gateway.url); // https://127.0.0.1:6443
 */
export async function startGateway(options: GatewayOptions): Promise<Gateway> {
  const { client, tls, clock, random, trace, audit, omitsItemTypes } = options;
  const limits = { ...GATEWAY_LIMITS, ...options.limits };
  const shutdown = sharedAbortController();
  const aggregation = new Aggregation({ client, random }, tls.proxyClient);
  const flowControl = new GatewayFlowControl(clock, limits, options.worker);
  const telemetry = new GatewayTelemetry(client, options.tracer, flowControl);
  const nodeLeases = new NodeLeases(client, clock);
  const watches = new SharedWatches(flowControl, limits.userUnreadBytes);
  const routes = createRoutes(
    { client, clock, random, limits, nodeLeases, watches, omitsItemTypes },
    aggregation,
    telemetry,
  );
  const world = { client, routes, clock, trace, limits, flowControl, shutdown: shutdown.signal };
  const listeners = new Listeners({
    tls,
    clock,
    trace,
    limits,
    onConnection: (socket, startTls) => {
      flowControl.connections.add(socket);
      flowControl.handshakes.add(socket, startTls);
    },
    onRequest: (request, response, head) => {
      const upgrade = head && new Upgrade(response, head, shutdown.signal);
      return telemetry.observe(request, response, (requestClient) =>
        audited(audit, request, response, () =>
          handleHttpRequest(request, response, { ...world, client: requestClient }, upgrade),
        ),
      );
    },
  });
  await listeners.moveTo(options);
  return {
    get url() {
      return listeners.url;
    },
    get port() {
      return listeners.port;
    },
    moveTo: (next) => listeners.moveTo(next),
    renew(next) {
      aggregation.certificate = next.proxyClient;
      listeners.renew(next);
    },
    close: () => {
      shutdown.abort();
      nodeLeases.close();
      return listeners.close();
    },
  };
}
