// Serves `api.images.<operation>`: authorizes the names in a request, and runs it on a stream. A user needs no access
// to the nodes or to the stream of images, because the host acts on both.
import * as E from 'fp-ts/lib/Either.js';
import { auditNatsRequest } from '../../actors/access/audit/nats-api.ts';
import { FairQueue } from '../../actors/flow-control/fair-queue.ts';
import { type Host, streamErrorHeaders } from '../../actors/resources/index.ts';
import { fullImageName } from '../../client/images/names.ts';
import { untilRevoked } from '../../messaging/access.ts';
import { asTroupeError, decode } from '../../messaging/envelope.ts';
import type { Message } from '../../messaging/ports.ts';
import { SERVICE_GROUP } from '../../messaging/service.ts';
import { acceptStream, STREAM_CHANNELS } from '../../messaging/stream/index.ts';
import { parseApi } from '../../messaging/subjects.ts';
import { userOf } from '../../messaging/user-header.ts';
import { ADMINISTRATOR } from '../../schemas/access/user.ts';
import { hasCode, orElse, TroupeError } from '../../schemas/errors.ts';
import { decodeOrThrow } from '../../schemas/or-throw.ts';
import { IMAGES_VERB, ImagesImport, ImagesRemoval } from '../../schemas/protocols/images.ts';
import { parseSelector } from '../../schemas/selector.ts';
import { ImageDelivery } from './delivery.ts';
import { authorizeNames, type ImageRequest, importImages, listImages, removeImages } from './operations.ts';
import { ImageStore } from './store.ts';

/** For each host, shared between the users. */
const MAX_REQUESTS = 32;
const MAX_REQUEST_MS = 2 * 3_600_000;

interface Work {
  /** The images that it changes. */
  readonly names: readonly string[];
  readonly selector?: string;
  run(request: ImageRequest): Promise<void>;
}

/** Serves the requests, and delivers the kept images to nodes, until the host stops. */
export function serveImages(host: Host): void {
  const { world, subjects, stopped } = host;
  const store = new ImageStore(world, host.cluster);
  const requests = new FairQueue({
    clock: world.clock,
    subject: 'requests for images',
    capacity: () => MAX_REQUESTS,
    overcommits: false,
  });
  const serve = async (given: Message) => {
    const observed = auditNatsRequest(host, given);
    const message = observed?.message ?? given;
    let release = () => {};
    try {
      const user = userOf(message.headers) ?? ADMINISTRATOR;
      release = requests.take(user.username, 1);
      const work = workOf(message);
      await authorizeNames({ host, user }, work.names);
      if (work.names.length > 0) await store.ensure().catch(refuseWithoutStream);
      observed?.end();
      await runOnStream({ host, store, user }, message, work);
    } catch (error) {
      message.respond(new Uint8Array(), streamErrorHeaders(asTroupeError(error)));
      observed?.end();
    } finally {
      release();
    }
  };
  const onError = (error: unknown) =>
    world.trace.log('warn', 'failed to send a response', { message: String(error) });
  const onMessage = (message: Message) => void serve(message).catch(onError);
  const open = world.bus.subscribe(subjects.apiVerb(IMAGES_VERB), onMessage, { queue: SERVICE_GROUP });
  stopped.addEventListener('abort', () => open.unsubscribe());
  void new ImageDelivery(host, store).run();
}

/** With `UNSUPPORTED`, an administrator's client turns to the nodes itself. */
function refuseWithoutStream(cause: Error): never {
  const isPassing = hasCode(cause, 'UNAVAILABLE', 'TIMEOUT');
  throw new TroupeError(isPassing ? 'UNAVAILABLE' : 'UNSUPPORTED', cause.message, { cause });
}

/** Errors: `BAD_REQUEST`. */
function workOf({ subject, data }: Message): Work {
  const { plural: operation } = parseApi(subject);
  const checked = (work: Work) => {
    const { names, selector = '' } = work;
    const problem =
      namesProblem(names) ?? (E.isLeft(parseSelector(selector)) && `invalid selector "${selector}"`);
    if (problem) throw new TroupeError('BAD_REQUEST', problem);
    return work;
  };
  if (operation === 'list') return { names: [], run: listImages };
  if (operation === 'import') {
    const body = decodeOrThrow(ImagesImport, decode(data), 'a request to import images');
    const names = body.images.map(({ name }) => name);
    return checked({ names, selector: body.selector, run: (request) => importImages(request, body) });
  }
  if (operation !== 'remove')
    throw new TroupeError('BAD_REQUEST', `unknown operation "${operation}" for images`);
  const body = decodeOrThrow(ImagesRemoval, decode(data), 'a request to remove images');
  return checked({ ...body, run: (request) => removeImages(request, body) });
}

/** A runtime stores a name as it is given, and finds only a full one. */
function namesProblem(names: readonly string[]): string | undefined {
  if (names.length === 0 || new Set(names).size < names.length) return 'a request must name each image once';
  const other = names.find((name) => orElse('', () => fullImageName(name)) !== name || name === '');
  return other === undefined ? undefined : `${JSON.stringify(other)} is not the full name of an image`;
}

async function runOnStream(
  request: Omit<ImageRequest, 'stream'>,
  message: Message,
  work: Work,
): Promise<void> {
  const { world, stopped } = request.host;
  const { up: incoming, down: outgoing } = STREAM_CHANNELS.images;
  // No node has the empty name, so none can subscribe to this rendezvous.
  const rendezvous = { node: '', token: world.random.token(22) };
  const { bus, clock } = world;
  const settings = { bus, clock, incoming, outgoing, rendezvous, peer: 'the client', signal: stopped };
  const stream = acceptStream(message, settings);
  if (!stream) return;
  const late = new TroupeError(
    'TIMEOUT',
    `the request did not end within ${MAX_REQUEST_MS / 3_600_000} hours`,
  );
  const timer = clock.after(MAX_REQUEST_MS, () => stream.fail(late));
  const check = () => authorizeNames(request, work.names);
  void untilRevoked(clock, check, stream.signal).then((error) => error && stream.fail(error));
  try {
    stream.accept();
    await work.run({ ...request, stream });
    await stream.end({});
  } catch (error) {
    stream.fail(error);
  } finally {
    timer.cancel();
  }
}
