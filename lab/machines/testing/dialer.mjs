// Runs in the network namespace of a node or pod. It connects to each address that its parent sends, and passes the
// socket back. A socket stays in the namespace in which it was created.
import { Socket } from 'node:net';

const connecting = new Map();

process.on('disconnect', () => process.exit());
process.on('message', ({ id, address }) => {
  const reply = (socket) => connecting.delete(id) && process.send({ id }, socket, () => {});
  // A message without an address cancels the attempt.
  if (!address) {
    connecting.get(id)?.destroy();
    reply();
    return;
  }
  // A paused socket leaves the server's greeting for the parent to read.
  const socket = new Socket().pause();
  connecting.set(id, socket);
  socket.on('error', () => reply()).connect(address, () => reply(socket));
});
