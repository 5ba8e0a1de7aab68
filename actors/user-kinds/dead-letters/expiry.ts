// Applies the limits to the dead letters that can be the only copy of accepted work. One is deleted only if it is
// older than the retention of its kind, and a limit is exceeded. One host checks that, hourly while they exceed it.
// It also deletes the parts whose dead letter is gone, and what an actor that is gone had sent to itself.

import { idOfKey, keyOf } from '../../../messaging/identity.ts';
import type { Timer } from '../../../messaging/ports.ts';
import { definitionKind } from '../../../schemas/custom/definition.ts';
import {
  DEAD_LETTER_RETENTION,
  type DeadLetter,
  deadLetterKind,
  isCopy,
} from '../../../schemas/dead-letter.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { timestamp } from '../../../schemas/time.ts';
import {
  deadLetterExpiries,
  receiverOf,
  type SourceHost,
  type SourceWatch,
  type VerbHost,
} from '../../resources/index.ts';
import { DELETE } from '../../runtime/index.ts';
import { type Amount, PER_CLUSTER, PER_KIND } from './retention.ts';

const DEFAULT_RETENTION_MS = 30 * 86_400_000;
const FIRST_CHECK_MS = 60_000;
const CHECK_MS = 3_600_000;

const { plural } = deadLetterKind;
/** The host with the shard of this name does the work. */
const SWEEPER = { plural, namespace: '', name: 'expiry' };

type ExpiryHost = SourceHost & Pick<VerbHost, 'router' | 'bucket'>;

interface KeptLetter {
  readonly key: string;
  readonly uid: string | undefined;
  readonly kind: string;
  readonly bytes: number;
  readonly expiresAt: number;
  /** The key of the dead letter whose event it holds. */
  readonly partOf: string | undefined;
  /** Unless it is a part. */
  readonly object: DeadLetter | undefined;
}

class Expiry {
  private readonly host: ExpiryHost;
  private readonly unsubscribe: () => void;
  private timer: Timer | undefined;
  private isWanted = false;
  private isStopped = false;

  constructor(host: ExpiryHost) {
    const { view } = host;
    this.host = host;
    this.unsubscribe = view.onChange(({ now }) => now && this.request(FIRST_CHECK_MS), [plural]);
    if (view.count(plural) > 0 || !view.idle.isWhole(plural)) this.request(FIRST_CHECK_MS);
  }

  stop(): void {
    this.isStopped = true;
    this.unsubscribe();
    this.timer?.cancel();
  }

  private request(delayMs: number): void {
    this.isWanted = true;
    if (!this.isStopped) this.timer ??= this.host.world.clock.after(delayMs, () => void this.check());
  }

  private async check(): Promise<void> {
    const { view, world } = this.host;
    const mayExceed = view.count(plural) > 0 || !view.idle.isWhole(plural);
    this.isWanted = false;
    let isOver = mayExceed;
    try {
      if (mayExceed && this.host.owns(SWEEPER)) isOver = await this.sweep();
      else deadLetterExpiries.delete(view);
    } catch (error) {
      if (!this.isStopped)
        world.trace.log('warn', 'failed to check the dead letters', { message: String(error) });
    }
    this.timer = undefined;
    if (isOver || this.isWanted) this.request(isOver ? CHECK_MS : FIRST_CHECK_MS);
  }

  /** Resolves to whether a limit is still exceeded, or a dead letter may lose its whole or its actor. */
  private async sweep(): Promise<boolean> {
    const { clock, trace } = this.host.world;
    const kinds = new Map<string, Amount & { expiresAt: number }>();
    const total = { count: 0, bytes: 0 };
    const count = ({ kind, bytes, expiresAt }: KeptLetter, sign: number) => {
      const own = kinds.get(kind) ?? { count: 0, bytes: 0, expiresAt };
      kinds.set(kind, own);
      own.expiresAt = Math.min(own.expiresAt, expiresAt);
      for (const amount of [own, total]) {
        amount.count += sign;
        amount.bytes += sign * bytes;
      }
    };
    const exceeds = (used: Amount | undefined, limit: Amount) =>
      used !== undefined && (used.count > limit.count || used.bytes > limit.bytes);
    const isOver = (kind: string) => exceeds(kinds.get(kind), PER_KIND) || exceeds(total, PER_CLUSTER);
    const parts = new Map<string, KeptLetter[]>();
    let mayEnd = false;
    for await (const letter of this.letters()) {
      const { partOf, object } = letter;
      const receiver = object && (await receiverOf(this.host.bucket, object));
      mayEnd ||= receiver?.type === 'only';
      if (receiver?.type === 'ended') {
        await this.delete(letter);
        continue;
      }
      if (partOf && (await this.deleteIfOrphan(letter, partOf))) continue;
      if (partOf) parts.set(partOf, [...(parts.get(partOf) ?? []), letter]);
      count(letter, 1);
    }
    const over = [...kinds].filter(([kind]) => isOver(kind));
    for (const [kind, { count: letters, expiresAt }] of over) {
      const fields = { kind, letters, deletesFrom: timestamp(expiresAt) };
      trace.log(
        'warn',
        'dead letters exceed their limit, and old ones will be deleted; retry or delete them',
        fields,
      );
    }
    if (over.some(([, { expiresAt }]) => expiresAt <= clock.now())) {
      for await (const letter of this.letters()) {
        if (letter.partOf || letter.expiresAt > clock.now() || !isOver(letter.kind)) continue;
        await this.delete(letter);
        count(letter, -1);
        for (const part of parts.get(letter.key) ?? []) {
          await this.delete(part);
          count(part, -1);
        }
      }
    }
    const left = over.filter(([kind]) => isOver(kind));
    deadLetterExpiries.set(this.host.view, new Map(left.map(([kind, { expiresAt }]) => [kind, expiresAt])));
    return left.length > 0 || parts.size > 0 || mayEnd;
  }

  private async deleteIfOrphan(part: KeptLetter, whole: string): Promise<boolean> {
    const entry = await this.host.bucket.get(whole, { confirmed: true });
    if (entry?.operation === 'put') return false;
    await this.delete(part);
    return true;
  }

  private async delete({ key, uid }: KeptLetter): Promise<void> {
    const event = { type: DELETE, body: { preconditions: { uid } } };
    await this.host.router.ask(idOfKey(key), event, { from: 'host' }).catch((error: unknown) => {
      if (!hasCode(error, 'NOT_FOUND', 'CONFLICT')) throw error;
    });
  }

  private async *letters(): AsyncGenerator<KeptLetter> {
    for await (const entry of this.host.view.idle.records(plural)) {
      const letter = entry.record.object as DeadLetter;
      const { uid, creationTimestamp = '', deletionTimestamp } = letter.metadata;
      const kind = letter.spec?.kind ?? '';
      entry.compact();
      if (isCopy(letter) || deletionTimestamp) continue;
      const expiresAt = (Date.parse(creationTimestamp) || 0) + this.retentionMs(kind);
      const name = letter.spec?.partOf;
      const partOf = name && keyOf({ ...idOfKey(entry.key), name });
      yield {
        key: entry.key,
        uid,
        kind,
        bytes: entry.sizeBytes,
        expiresAt,
        partOf,
        object: partOf ? undefined : letter,
      };
    }
  }

  private retentionMs(kind: string): number {
    const entry = this.host.view.get(keyOf({ plural: definitionKind.plural, namespace: '', name: kind }));
    const given = Number(entry?.record.object.metadata.annotations?.[DEAD_LETTER_RETENTION]);
    return given > 0 ? Math.min(given, 100 * 365 * 86_400_000) : DEFAULT_RETENTION_MS;
  }
}

export const expiry: SourceWatch = {
  source(host) {
    const model = new Expiry(host as ExpiryHost);
    return () => model.stop();
  },
};
