// A peer process in a network namespace. It replies over TCP and UDP with its name and the source address that it saw,
// and sends requests to other peers on command. Commands on stdin and results on stdout are JSON lines.
import { createSocket } from 'node:dgram';
import { createConnection, createServer } from 'node:net';
import { createInterface } from 'node:readline';

const [name, port] = process.argv.slice(2);
const print = (line) => process.stdout.write(`${JSON.stringify(line)}\n`);
const responseFor = (address) => JSON.stringify({ name, from: address.replace('::ffff:', '') });
const udpSockets = new Map();
/** For UDP, the send call itself fails with EPERM on the machine that rejects the packet. */
const REFUSALS = ['ECONNREFUSED', 'EPERM'];
const refusalOf = ({ code }) => (REFUSALS.includes(code) ? 'refused' : code);

function requestTcp({ to, port, withinMs }) {
  return new Promise((resolve) => {
    let text = '';
    const socket = createConnection({ host: to, port });
    const timer = setTimeout(() => finish('silent'), withinMs);
    const finish = (answer) => {
      clearTimeout(timer);
      socket.destroy();
      resolve(answer);
    };
    socket.on('data', (data) => {
      text += data;
    });
    socket.on('end', () => finish(JSON.parse(text)));
    socket.on('error', (error) => finish(refusalOf(error)));
  });
}

/** Requests with the same `socket` key reuse the source port. */
function requestUdp({ to, port, withinMs, socket: key }) {
  return new Promise((resolve) => {
    const known = udpSockets.get(key);
    const socket = known ?? createSocket('udp4');
    if (key) udpSockets.set(key, socket);
    const timer = setTimeout(() => finish('silent'), withinMs);
    const finish = (answer) => {
      clearTimeout(timer);
      socket.removeAllListeners();
      if (!key) socket.close();
      resolve(answer);
    };
    socket.once('message', (data) => finish(JSON.parse(data)));
    socket.once('error', (error) => finish(refusalOf(error)));
    const send = () => socket.send('?', (error) => error && finish(refusalOf(error)));
    if (known) send();
    else socket.connect(port, to, send);
  });
}

createInterface({ input: process.stdin }).on('line', async (line) => {
  const { id, protocol, times, ...request } = JSON.parse(line);
  const answers = [];
  for (let turn = 0; turn < times; turn += 1) {
    answers.push(await (protocol === 'tcp' ? requestTcp : requestUdp)(request));
  }
  print({ id, answers });
});
process.stdin.on('end', () => process.exit(0));

const udp = createSocket('udp4');
udp.on('message', (_data, { address, port }) => udp.send(responseFor(address), port, address));
udp.bind(Number(port), '0.0.0.0', () => {
  const tcp = createServer((socket) => {
    socket.on('error', () => {});
    socket.end(responseFor(socket.remoteAddress ?? ''));
  });
  tcp.listen(Number(port), '0.0.0.0', () => print({ id: 0, answers: [] }));
});
