// Serves gRPC on a Unix socket. Each handler returns a response or throws, and errors become gRPC status codes.
import { rmSync } from 'node:fs';
import { Server, ServerCredentials, type ServiceDefinition, status } from '@grpc/grpc-js';
import { VolumeProblem } from '../../actors/node/ports/volumes.ts';
import type { Wire } from '../../drivers/storage/csi/driver.ts';

export type Message = Wire;
export type RpcHandlers = Readonly<Record<string, (request: Message) => Promise<Message> | Message>>;

/** `services`: pairs of a gRPC service definition and its handlers. */
export async function serve(
  socket: string,
  services: readonly (readonly [{ service: ServiceDefinition }, RpcHandlers])[],
): Promise<Server> {
  const server = new Server();
  for (const [{ service }, calls] of services) {
    const handlers = Object.entries(calls).map(([name, call]) => {
      const handle = async (
        { request }: Message,
        respond: (error: object | null, handle?: Message) => void,
      ) => {
        try {
          respond(null, await call(request));
        } catch (error) {
          const code = error instanceof VolumeProblem ? status.FAILED_PRECONDITION : status.INTERNAL;
          respond({ code, details: (error as Error).message });
        }
      };
      return [name, handle];
    });
    server.addService(service, Object.fromEntries(handlers));
  }
  rmSync(socket, { force: true });
  await new Promise<void>((resolve, reject) => {
    const done = (error: Error | null) => (error ? reject(error) : resolve());
    server.bindAsync(`unix:${socket}`, ServerCredentials.createInsecure(), done);
  });
  return server;
}
