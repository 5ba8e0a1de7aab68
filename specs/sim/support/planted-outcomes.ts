// Bugs in the outcomes of requests, for the `request-outcomes` invariant to find. Each is planted between the bus and
// the hosts, or in the client's watch, so it depends on the public subjects and not on how the kernel works.

import { ReorderBuffer } from '../../../client/reorder-buffer.ts';
import type { CheckName } from '../../../lab/history/checks/finding.ts';
import { SimCluster } from '../../../lab/sim/cluster.ts';
import type { ProcessOptions } from '../../../lab/sim/process.ts';
import { HEADER, respondError } from '../../../messaging/envelope.ts';
import type { Bus, Message } from '../../../messaging/ports.ts';
import { type ErrorCode, TroupeError } from '../../../schemas/errors.ts';
import { replaceMethod } from './planting.ts';

export interface PlantedOutcome {
  readonly name: string;
  readonly detectedBy: CheckName;
  readonly plant: () => { remove: () => void };
}

/** This delay ends after the caller's next request, and before its next round. */
const LATE_MS = 500;
const COPY = 'copy';

interface Tools {
  readonly cluster: SimCluster;
  /** Sends the message again as a request that no host has seen. */
  resend(message: Message): Promise<Message>;
}

/** Lets `intercept` see or replace the matching API requests that a host receives. */
function interceptAtHosts(subject: RegExp, intercept: (message: Message, tools: Tools) => Message) {
  const buses = new WeakMap<SimCluster, Bus>();
  let copies = 0;
  return replaceMethod(
    SimCluster,
    'newProcess',
    (newProcess: SimCluster['newProcess']) =>
      function intercepting(this: SimCluster, name: string, options: Partial<ProcessOptions> = {}) {
        if (!buses.has(this)) buses.set(this, this.network.bus('(planted)'));
        const resend = ({ subject, data, headers }: Message) => {
          const own = {
            [HEADER.options]: headers[HEADER.options] ?? '{}',
            [HEADER.id]: `${COPY}-${++copies}`,
          };
          return buses.get(this)!.request(subject, data, { headers: own, timeoutMs: 5_000 });
        };
        const wrapMessage = (message: Message): Message =>
          subject.test(message.subject) && !message.headers[HEADER.id]?.startsWith(COPY)
            ? intercept(message, { cluster: this, resend })
            : message;
        return newProcess.call(this, name, { ...options, wrapMessage });
      },
  );
}

const withoutReply = (message: Message): Message => ({
  ...message,
  reply: '_INBOX.nobody',
  respond: () => {},
});

const lateCopies = (subject: RegExp) => () =>
  interceptAtHosts(subject, (message, { cluster, resend }) => {
    cluster.clock.after(LATE_MS, () => void resend(message).catch(() => {}));
    return message;
  });

/** The host applies the request, but the client gets an error. */
const failing = (subject: RegExp, code: ErrorCode) => () =>
  interceptAtHosts(subject, (message) => {
    respondError(message, new TroupeError(code, 'planted'));
    return withoutReply(message);
  });

export const PLANTED_OUTCOMES: readonly PlantedOutcome[] = [
  {
    name: 'a late copy of a DELETE removes the next object of that name',
    detectedBy: 'lost-write',
    plant: lateCopies(/\.api\.delete\.configmaps\./),
  },
  {
    name: 'an event is applied again after its ID is forgotten',
    detectedBy: 'applied-twice',
    plant: lateCopies(/\.api\.(send|ask)\.historycounters\./),
  },
  {
    name: 'a late copy of a JSON patch that got 422 is applied',
    detectedBy: 'refused-applied',
    plant: lateCopies(/\.api\.patch\.configmaps\..*\.gate$/),
  },
  {
    name: 'a write that got 503 is applied',
    detectedBy: 'unavailable-applied',
    plant: failing(/\.api\.replace\./, 'UNAVAILABLE'),
  },
  {
    name: 'a patch gets 409 under contention',
    detectedBy: 'false-conflict',
    plant: failing(/\.api\.patch\.configmaps\..*\.gate$/, 'CONFLICT'),
  },
  {
    name: "a repeated request gets the current object, with another client's write",
    detectedBy: 'foreign-reply',
    plant: () =>
      interceptAtHosts(/\.api\.patch\..*\.hot$/, (message, { cluster, resend }) => {
        const get = {
          ...message,
          subject: message.subject.replace('.patch.', '.get.'),
          data: new Uint8Array(0),
          headers: {},
        };
        cluster.clock.after(
          LATE_MS,
          () =>
            void resend(get).then(
              ({ data }) => message.respond(data),
              () => {},
            ),
        );
        return withoutReply(message);
      }),
  },
  {
    name: 'a host without a quorum serves lists from its old view',
    detectedBy: 'stale-read',
    plant: () => {
      let old: Promise<Message> | undefined;
      return interceptAtHosts(/\.api\.list\.secrets\./, (message, { resend }) => {
        old ??= resend(message);
        void old.then(({ data }) => message.respond(data));
        return withoutReply(message);
      });
    },
  },
  {
    name: 'a watch skips versions of a hot key without 410',
    detectedBy: 'watch-gap',
    plant: () =>
      replaceMethod(
        ReorderBuffer,
        'add',
        (add: ReorderBuffer<Message>['add']) =>
          function skipping(this: ReorderBuffer<Message>, message: Message, number?: number) {
            const isSkipped = ({ data }: Message) =>
              /"MODIFIED".*"Secret".*"writer":"\d*[05]"/.test(Buffer.from(data).toString());
            return [...add.call(this, message, number)].filter((one) => !isSkipped(one));
          },
      ),
  },
];
