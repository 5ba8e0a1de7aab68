// A store of numbers in busybox, and its client, for the specs of `startLab`. It greets, and answers a line with a line.
import { connect, type Socket } from 'node:net';
import type { LabForward } from '../../lab/index.ts';

const SERVER = `echo hello
while read -r verb file n; do case $verb in
  add) echo $n >> /data/$file && echo ok ;;
  sync) echo $n >> /data/$file && sync /data/$file /data && echo ok ;;
  read) echo $(cat /data/$file 2>/dev/null) ;;
  peers) echo $(netstat -tn | grep ESTABLISHED) ;;
  echo) exec cat ;;
esac; done`;

export function numberStore(name: string, nodeName: string, image = 'busybox'): object[] {
  const ports = [{ name: 'store', port: 7000 }];
  const container = {
    name: 'main',
    image,
    command: ['nc', '-ll', '-p', '7000', '-e', 'sh', '-c', SERVER],
    ports: [{ name: 'store', containerPort: 7000 }],
    volumeMounts: [{ name: 'data', mountPath: '/data' }],
  };
  const spec = { nodeName, containers: [container], volumes: [{ name: 'data', emptyDir: {} }] };
  const selector = { app: name };
  return [
    { apiVersion: 'v1', kind: 'Pod', metadata: { name, labels: selector }, spec },
    { apiVersion: 'v1', kind: 'Service', metadata: { name }, spec: { selector, ports } },
    {
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { name: `${name}-pods` },
      spec: { selector, ports, clusterIP: 'None' },
    },
  ];
}

export class StoreConnection {
  readonly socket: Socket;
  /** The lines so far, and then `end` or the code of an error. */
  readonly heard: string[] = [];
  #onChange = (): void => {};

  constructor({ host, port }: LabForward) {
    let rest = '';
    const hear = (...lines: string[]): void => {
      this.heard.push(...lines);
      this.#onChange();
    };
    this.socket = connect(port, host).setEncoding('utf8');
    this.socket.on('data', (text) => {
      const lines = (rest + text).split('\n');
      rest = lines.pop()!;
      hear(...lines);
    });
    this.socket.on('end', () => hear('end')).on('error', ({ code }: NodeJS.ErrnoException) => hear(code!));
  }

  async next(): Promise<string> {
    while (this.heard.length === 0) await new Promise<void>((resolve) => (this.#onChange = resolve));
    return this.heard.shift()!;
  }

  ask(line: string): Promise<string> {
    this.socket.write(`${line}\n`);
    return this.next();
  }
}

export async function openStore(forward: LabForward): Promise<StoreConnection> {
  const connection = new StoreConnection(forward);
  const greeting = await connection.next();
  if (greeting !== 'hello') throw new Error(greeting);
  return connection;
}

/** Uses a connection of its own. */
export async function askStore(forward: LabForward, line: string): Promise<string> {
  const connection = await openStore(forward);
  const reply = await connection.ask(line);
  connection.socket.destroy();
  if (/^(end|E[A-Z]+)$/.test(reply)) throw new Error(reply);
  return reply;
}
