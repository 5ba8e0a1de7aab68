// A proxy between an agent and a real CSI driver. It registers as a plugin, forwards every call, and notifies the spec
// of each completed call before the agent receives the response.
import { join } from 'node:path';
import { credentials, type Server, status } from '@grpc/grpc-js';
import { VolumeProblem } from '../../actors/node/ports/volumes.ts';
import { csiServices } from '../../drivers/storage/csi/driver.ts';
import { type Message, type RpcHandlers, serve } from '../../examples/csi-loop/server.ts';

export interface RelayOptions {
  readonly name: string;
  /** The driver's own socket. */
  readonly driver: string;
  /** The agent's plugin registration directory. */
  readonly registry: string;
  /** Called after the driver completes a call. The response is held back until this resolves. */
  readonly onDone: (call: string) => Promise<void> | void;
}

/** Starts the proxy and resolves to the function that stops it. */
export async function relayDriver({ name, driver, registry, onDone }: RelayOptions): Promise<() => void> {
  const { csi, pluginregistration } = csiServices();
  const clients = [csi.v1.Identity, csi.v1.Controller, csi.v1.Node].map((Service) => ({
    Service,
    client: new Service(`unix:${driver}`, credentials.createInsecure(), {
      'grpc.default_authority': 'localhost',
    }),
  }));
  const forward = (client: any, call: string) => async (request: Message) => {
    const answer = await new Promise<Message>((resolve, reject) => {
      client[call](request, (error: { code: number; details: string } | null, value: Message) => {
        if (!error) resolve(value);
        else if (error.code === status.FAILED_PRECONDITION) reject(new VolumeProblem(error.details));
        else reject(new Error(error.details));
      });
    });
    await onDone(call);
    return answer;
  };
  const endpoint = join(registry, '..', 'relay.sock');
  const callsOf = (Service: any, client: object): RpcHandlers =>
    Object.fromEntries(Object.keys(Service.service).map((call) => [call, forward(client, call)]));
  const servers: Server[] = [
    await serve(
      endpoint,
      clients.map(({ Service, client }) => [Service, callsOf(Service, client)] as const),
    ),
    await serve(join(registry, `${name}-reg.sock`), [
      [
        pluginregistration.Registration,
        {
          getInfo: () => ({ type: 'CSIPlugin', name, endpoint, supportedVersions: ['1.0.0'] }),
          notifyRegistrationStatus: () => ({}),
        },
      ],
    ]),
  ];
  return () => {
    for (const server of servers) server.forceShutdown();
    for (const { client } of clients) client.close();
  };
}
