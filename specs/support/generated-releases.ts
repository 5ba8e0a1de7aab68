// Generates two releases of a service from a seed. An Account charges for each `pay`, and defers the others meanwhile.
import { assign, createMachine, fromPromise, sendTo } from 'xstate';
import {
  actorOf,
  defer,
  defineKind,
  defineLog,
  invocationOf,
  renameInvokes,
  renameStates,
  withRetry,
} from '../../index.ts';
import type { Clock, Random } from '../../messaging/ports.ts';

const CHOICES = {
  hasRetry: [false, true],
  machineId: [undefined, 'account'],
  invokeId: [undefined, 'pay', 'payment'],
  /** Undefined for inline logic. */
  logic: ['charge', 'bill', undefined],
  other: ['none', 'before', 'after'],
  isOtherInline: [false, true],
  isInvokeInParent: [false, true],
  isInChild: [false, true],
} as const;

export type Shape = { [Name in keyof typeof CHOICES]: (typeof CHOICES)[Name][number] } & {
  isRenamed?: boolean;
  hasBonus?: boolean;
  hasReview?: boolean;
  /** The shape of the release before. */
  former?: Shape;
};

export const pick = <T>(random: Random, values: readonly T[]): T =>
  values[Math.floor(random.next() * values.length)]!;

/** The second has one to four edits. Only the first chooses whether the charge runs in a child machine. */
export function generateShapes(random: Random): [Shape, Shape] {
  const names = Object.keys(CHOICES) as (keyof typeof CHOICES)[];
  const first = Object.fromEntries(
    names.map((name) => [name, pick<unknown>(random, CHOICES[name])]),
  ) as Shape;
  const second: any = {
    ...first,
    former: first,
    isRenamed: random.next() < 0.4,
    hasBonus: random.next() < 0.7,
  };
  second.hasReview = second.hasBonus && random.next() < 0.5;
  for (let edits = pick(random, [1, 2, 3, 4]); edits > 0; edits -= 1) {
    const name = pick(random, names.slice(0, -1));
    second[name] = pick<unknown>(
      random,
      CHOICES[name].filter((value) => value !== first[name]),
    );
  }
  return [first, second];
}

/** True if the charge has neither its former ID nor its former definition, so that an upgrade must rename it. */
export function isChargeRenamed({ former, invokeId, logic }: Shape): boolean {
  if (!former) return false;
  return invokeId && former.invokeId ? invokeId !== former.invokeId : logic !== former.logic;
}

/** The entries of `upgrades` that say which invokes of `shape` continue the former ones. They follow `renameStates`. */
function invokeRenamings(shape: Shape) {
  const { former, isInChild, isRenamed } = shape;
  if (!former) return [];
  const state = isInChild ? 'working' : isRenamed ? 'billing' : 'charging';
  const idAt = (one: Shape, isSecond: boolean) =>
    `${Number(isSecond)}.${one.machineId ?? '(machine)'}.${state}${one.isInvokeInParent ? '' : '.inner'}`;
  const chargeOf = (one: Shape) => one.invokeId ?? idAt(one, one.other === 'before');
  const otherOf = (one: Shape) => idAt(one, one.other === 'after');
  const isOtherRenamed =
    former.isOtherInline !== shape.isOtherInline && ![former.other, shape.other].includes('none');
  const ids = {
    ...(isChargeRenamed(shape) && { [chargeOf(former)]: chargeOf(shape) }),
    ...(isOtherRenamed && { [otherOf(former)]: otherOf(shape) }),
  };
  return Object.keys(ids).length > 0 ? [renameInvokes(ids, isInChild ? { actor: 'child' } : {})] : [];
}

/** `onWork` gets each start of outside work. */
export function kindsOf(shape: Shape, clock: Clock, onWork: (work: string, key: string) => void): any[] {
  const charge = fromPromise(async ({ input, self }: any) => {
    onWork(`charge ${input.id}`, invocationOf(self).key);
    await clock.sleep(4_000);
  });
  const audit = fromPromise(async ({ input, self }: any) => {
    onWork(`audit ${input.of}`, invocationOf(self).key);
    await clock.sleep(1_000);
  });
  const logic = shape.hasRetry ? withRetry(charge) : charge;
  const actors = { audit, ...(shape.logic && { [shape.logic]: logic }) };
  const working = (done: string) => {
    const main = {
      id: shape.invokeId,
      src: shape.logic ?? logic,
      input: ({ context }: any) => ({ id: context.current }),
      onDone: done,
    };
    const other = {
      src: shape.isOtherInline ? audit : 'audit',
      input: ({ context }: any) => ({ of: context.current }),
    };
    const invoke = { none: [main], before: [other, main], after: [main, other] }[shape.other];
    const inner = shape.isInvokeInParent ? {} : { invoke };
    return { ...(shape.isInvokeInParent && { invoke }), initial: 'inner', states: { inner } };
  };
  const child = createMachine(
    {
      id: shape.machineId,
      context: ({ input }: any) => ({ current: input }),
      initial: 'working',
      states: { working: working('#end'), end: { id: 'end', type: 'final' } },
    } as any,
    { actors },
  );
  const inChild = {
    invoke: { src: 'child', input: ({ context }: any) => context.current, onDone: '#charged' },
  };
  const append = (field: string, value: (args: any) => string) =>
    assign((args: any) => ({ [field]: [...args.context[field], value(args)] }));
  const log = defineLog<string>();
  const apply = [
    append('applied', ({ event }) => event.id),
    log.trim({ newest: 1 }),
    log.append(({ event }: any) => event.id),
    log.append('end'),
  ];
  const charging = shape.isRenamed ? 'billing' : 'charging';
  const later = { pay: { actions: defer() } };
  const states = {
    idle: {
      on: {
        pay: { target: charging, actions: [...apply, assign({ current: ({ event }: any) => event.id })] },
        ...(shape.hasReview && { bonus: { target: 'review', actions: apply } }),
      },
    },
    [charging]: { ...(shape.isInChild ? inChild : working('#charged')), on: later },
    charged: {
      id: 'charged',
      always: { target: 'idle', actions: append('charged', ({ context }) => context.current) },
    },
    ...(shape.hasReview && { review: { after: { 6000: 'idle' }, on: later } }),
  };
  const on = shape.hasBonus ? { bonus: { actions: apply } } : {};
  const config = { id: shape.machineId, context: { applied: [], charged: [] }, initial: 'idle', on, states };
  const renaming = { up: { charging: 'billing' }, down: { billing: 'charging' } };
  const Account = defineKind({
    kind: 'Account',
    log,
    machine: createMachine(config as any, { actors: shape.isInChild ? { child } : actors }),
    subscribes: [{ stream: 'EVENTS', actor: ({ tokens }) => tokens[1] }],
    upgrades: [...(shape.isRenamed ? [renameStates(renaming)] : []), ...invokeRenamings(shape)],
  });
  const forward = sendTo(
    ({ event }: any) => actorOf(Account as any, event.to),
    ({ event }: any) => event.event,
  );
  return [
    defineKind({ kind: 'Relay', machine: createMachine({ on: { forward: { actions: forward } } }) }),
    Account,
  ];
}
