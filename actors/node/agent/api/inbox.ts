// The agent's mailbox on the bus: reads a message, has it done, answers. Decides nothing; any failure becomes an
// answer.
import { asTroupeError, decode, encode, HEADER, respondError } from '../../../../messaging/envelope.ts';
import type { Message } from '../../../../messaging/ports.ts';
import { parseNodeVerb } from '../../../../messaging/subjects.ts';
import { respondMetrics } from '../../../../messaging/telemetry/scrape.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import type { OfferAnswer } from '../../../../schemas/protocols/node.ts';
import type { NodeUse } from '../../../../schemas/usage.ts';
import type { Roster } from '../pod/roster.ts';
import type { StorageDesk } from '../storage/desk.ts';
import type { NodeStreams } from '../streams/streams.ts';
import type { AgentTelemetry } from '../telemetry.ts';
import { readOffer, readRun, readStop } from './events.ts';

export interface InboxOptions {
  readonly node: string;
  readonly roster: Roster;
  readonly mountsTokens?: boolean;
  /** False until pods can get addresses. */
  readonly isOpen: () => boolean;
  /** Answers some verbs by itself, with streams. */
  readonly streams: NodeStreams;
  readonly usage: () => Promise<NodeUse>;
  readonly storage: StorageDesk;
  readonly telemetry: AgentTelemetry;
  /** Of this machine among those that have been the node. */
  readonly epoch: () => number | undefined;
  /** Another machine is the node by now. */
  readonly onTaken: () => void;
}

/** Kubernetes' words for a node that is not there yet. */
const NOT_READY = 'node(s) had untolerated taint {node.kubernetes.io/not-ready: }';

export function answer(options: InboxOptions, message: Message): void {
  const verb = parseNodeVerb(message.subject);
  const [meant, own] = [Number(message.headers[HEADER.epoch] ?? Number.NaN), options.epoch()];
  if (own !== undefined && meant > own) {
    // Not for this machine: the one that it is for hears it, too, and answers.
    options.onTaken();
    return;
  }
  if (own !== undefined && meant < own) {
    const why = `node "${options.node}" is now registered by another machine: its epoch is ${own}, not ${meant}`;
    respondError(message, new TroupeError('UNAVAILABLE', why));
    return;
  }
  if (options.streams.answer(verb, message)) return;
  const { telemetry } = options;
  if (verb === 'metrics') return void respondMetrics(message, async () => telemetry.families());
  telemetry
    .received(verb, message, perform(options, verb, message))
    .then((body) => message.respond(encode(body)))
    .catch((error: unknown) => respondError(message, asTroupeError(error)));
}

async function perform(options: InboxOptions, verb: string, message: Message): Promise<object> {
  const { node, roster, isOpen } = options;
  const body = decode(message.data);
  switch (verb) {
    case 'offer': {
      const offer = readOffer(body);
      return isOpen() ? roster.offer(offer) : ({ granted: false, reason: NOT_READY } satisfies OfferAnswer);
    }
    case 'run': {
      const { pod, fence, policyRevision } = readRun(body, options.mountsTokens);
      if (!isOpen()) throw new TroupeError('UNAVAILABLE', `node "${node}" is not ready to run pods`);
      return roster.run(pod, fence, policyRevision);
    }
    case 'stop':
      return roster.stop(readStop(body));
    case 'usage':
      return options.usage();
    default: {
      const answered = options.storage.answer(verb, body);
      if (answered) return answered;
      throw new TroupeError('UNSUPPORTED', `unknown node verb "${verb}"`);
    }
  }
}
