// A WebSocket to the API of a real cluster, with the administrator's kubeconfig.
import { once } from 'node:events';
import { WebSocket } from 'ws';
import { endpointIn } from '../../bench/versus/api.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';

export async function openAdminSocket(directory: string, path: string, protocols: string[] = []) {
  const { port, ...tls } = endpointIn(statePaths(directory).kubeconfig);
  const socket = new WebSocket(`wss://127.0.0.1:${port}${path}`, protocols, tls);
  await once(socket, 'open');
  return socket;
}
