// Handles the agent's NATS requests: decodes each one, dispatches it and replies. Every failure becomes an error reply.
import { asTroupeError, decode, encode, HEADER, respondError } from '../../../../messaging/envelope.ts';
import type { Message } from '../../../../messaging/ports.ts';
import { parseNodeVerb } from '../../../../messaging/subjects.ts';
import type { Family } from '../../../../messaging/telemetry/metrics.ts';
import { respondMetrics } from '../../../../messaging/telemetry/scrape.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { decodeOrThrow } from '../../../../schemas/or-throw.ts';
import { KeptLogsRequest } from '../../../../schemas/protocols/kept-logs.ts';
import { LogFilesRequest } from '../../../../schemas/protocols/log-files.ts';
import { type OfferAnswer, TokenKey } from '../../../../schemas/protocols/node.ts';
import { RateRequest } from '../../../../schemas/service/request-rate.ts';
import {
  CountersRequest,
  type NodeCounters,
  type NodeTraffic,
  type NodeUse,
  UsageRequest,
} from '../../../../schemas/usage.ts';
import { readLogFiles } from '../logs/log-files.ts';
import type { PodWorkers } from '../pod/pod-workers.ts';
import type { NodeScope } from '../scope.ts';
import type { StorageRequestHandler } from '../storage/request-handler.ts';
import type { NodeStreams } from '../streams/streams.ts';
import type { AgentTelemetry } from '../telemetry.ts';
import { readOffer, readRun, readStop } from './events.ts';

export interface InboxOptions {
  readonly node: string;
  readonly podWorkers: PodWorkers;
  readonly mountsTokens?: boolean;
  readonly podTokens?: NodeScope['podTokens'];
  readonly keptLogs: NodeScope['keptLogs'];
  /** False until the pod network is ready. */
  readonly isOpen: () => boolean;
  /** Handles the streaming verbs and sends their replies. */
  readonly streams: NodeStreams;
  readonly usage: () => Promise<NodeUse>;
  readonly traffic: (uids: readonly string[]) => Promise<NodeTraffic>;
  readonly counters: (request: CountersRequest) => Promise<NodeCounters>;
  readonly networking: { requestsPerSecond(service: string): number };
  readonly agentFamilies: () => Promise<Family[]>;
  readonly storage: StorageRequestHandler;
  readonly telemetry: AgentTelemetry;
  /** The epoch of this computer's registration. It increases each time another computer takes over the node name. */
  readonly epoch: () => number | undefined;
  /** Called when another computer has taken over the node name. */
  readonly onNodeNameTaken: () => void;
}

/** The Kubernetes scheduler's message for a node that is not ready. */
const NOT_READY = 'node(s) had untolerated taint {node.kubernetes.io/not-ready: }';

export function handleAgentRequest(options: InboxOptions, message: Message): void {
  const verb = parseNodeVerb(message.subject);
  const [targetEpoch, ownEpoch] = [Number(message.headers[HEADER.epoch] ?? Number.NaN), options.epoch()];
  if (ownEpoch !== undefined && targetEpoch > ownEpoch) {
    // The request is for a newer holder of the node name, which also receives it and replies.
    options.onNodeNameTaken();
    return;
  }
  if (ownEpoch !== undefined && targetEpoch < ownEpoch) {
    const epochs = `its epoch is ${ownEpoch}, not ${targetEpoch}`;
    const reason = `node "${options.node}" is now registered by another machine: ${epochs}`;
    respondError(message, new TroupeError('UNAVAILABLE', reason));
    return;
  }
  if (options.streams.handle(verb, message)) return;
  if (verb === 'metrics') return void respondMetrics(message, options.agentFamilies);
  options.telemetry
    .received(verb, message, perform(options, verb, message))
    .then((body) => message.respond(encode(body)))
    .catch((error: unknown) => respondError(message, asTroupeError(error)));
}

async function perform(options: InboxOptions, verb: string, message: Message): Promise<object> {
  const { node, podWorkers, isOpen } = options;
  const body = decode(message.data);
  switch (verb) {
    case 'offer': {
      const offer = readOffer(body);
      return isOpen()
        ? podWorkers.offer(offer)
        : ({ granted: false, reason: NOT_READY } satisfies OfferAnswer);
    }
    case 'run': {
      const { pod, fence, ...terms } = readRun(body, options.mountsTokens);
      if (!isOpen()) throw new TroupeError('UNAVAILABLE', `node "${node}" is not ready to run pods`);
      return podWorkers.run(pod, fence, terms);
    }
    case 'stop':
      return podWorkers.stop(readStop(body));
    case 'confirm':
      podWorkers.confirmAfterLostStop();
      return {};
    case 'tokens': {
      const { keyId } = decodeOrThrow(TokenKey, body, 'a request to replace tokens');
      const counts = [...(options.podTokens ?? [])].map((tokens) => tokens.replaceUnlessSignedBy(keyId));
      return { stale: counts.reduce((sum, count) => sum + count, 0) };
    }
    case 'usage': {
      const { traffic } = decodeOrThrow(UsageRequest, body ?? {}, 'a request for usage');
      return traffic ? options.traffic(traffic) : options.usage();
    }
    case 'requests': {
      const { service } = decodeOrThrow(RateRequest, body, 'a request for the rate of requests');
      return { perSecond: options.networking.requestsPerSecond(service) };
    }
    case 'logfiles':
      return readLogFiles(podWorkers, decodeOrThrow(LogFilesRequest, body, 'a request for log files'));
    case 'keptlogs':
      return options.keptLogs.list(decodeOrThrow(KeptLogsRequest, body, 'a request for kept logs'));
    case 'drained':
      await options.keptLogs.checkNamespaces(String(Object(body).namespace));
      return {};
    case 'counters':
      return options.counters(decodeOrThrow(CountersRequest, body ?? {}, 'a request for counters'));
    default: {
      const reply = options.storage.handle(verb, body);
      if (reply) return reply;
      throw new TroupeError('UNSUPPORTED', `unknown node verb "${verb}"`);
    }
  }
}
