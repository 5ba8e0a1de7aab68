// xstate machines as actors: their steps, effects, invocations, outboxes and upgrades. README.md has the map.

export { CHILD_QUARANTINED, WAKE } from './decisions/decide.ts';
export { READ } from './decisions/decide-outbox.ts';
export {
  consumerOf,
  consumerPrefixOf,
  type StreamMessage,
  type StreamSubscription,
} from './definition/subscription.ts';
export { type Invocation, invocationOf, type RetryPolicy, withRetry } from './invocations/retry.ts';
export { type ActorTarget, actorOf, publish, refuse } from './outbox/actions.ts';
export { type AskInput, askActor } from './outbox/ask-actor.ts';
export { RELEASE } from './outbox/replies.ts';
export type { Publication } from './record/stored-outbox.ts';
export { checkSubscriptions, startSubscriptions } from './subscriptions/subscriber.ts';
export { renameStates } from './upgrades/rename-states.ts';
export { type Effect, type State, Stepper } from './xstate/step.ts';
