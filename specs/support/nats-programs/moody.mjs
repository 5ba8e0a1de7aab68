// A pod's program that serves a subject or pulls from a consumer. A file says whether it should `fail` its work, `hang`
// and ignore SIGTERM, or `close` its connection. Arguments: the file, then `serve SUBJECT` or `pull STREAM CONSUMER`.
import { existsSync, readFileSync } from 'node:fs';
import { jetstream } from '@nats-io/jetstream';
import { connect, credsAuthenticator, headers } from '@nats-io/transport-node';

const [file, role, ...words] = process.argv.slice(2);
const mood = () => (existsSync(file) ? readFileSync(file, 'utf8') : '');
const nats = await connect({
  servers: process.env.NATS_URL.split(','),
  authenticator: credsAuthenticator(() => readFileSync(process.env.NATS_CREDS)),
  inboxPrefix: process.env.NATS_INBOX_PREFIX,
  maxReconnectAttempts: -1,
});
setInterval(() => mood() === 'close' && nats.close(), 200);
process.on('SIGTERM', () => mood() === 'hang' || process.exit());

if (role === 'serve') {
  const failed = headers();
  failed.set('Nats-Service-Error', 'the database is down');
  nats.subscribe(words[0], {
    queue: 'q',
    callback: (error, request) =>
      error || mood() === 'hang' || request.respond('', mood() === 'fail' ? { headers: failed } : {}),
  });
} else {
  const consumer = await jetstream(nats).consumers.get(...words);
  await consumer.consume({
    callback: (message) => mood() === 'hang' || (mood() === 'fail' ? message.nak(200) : message.ack()),
  });
}
