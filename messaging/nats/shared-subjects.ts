// The wildcards on which an app receives several of its subjects. Each is within a replica's documented permissions.
import { PREFIX } from '../subjects.ts';

export interface Sharing {
  readonly wildcard: string;
  /**
   * - `always`: the wildcard adds little or no traffic.
   * - `exclusive`: the same, and a message has no other receiver, so one without a handler is declined.
   * - `overflow`: the wildcard also receives what is meant for other processes, so it is used only for lack of room.
   */
  readonly use: 'always' | 'exclusive' | 'overflow';
}

/** Starts the token of an inbox that has the reply subjects of several streams below it. */
export const SHARED_INBOX = 'streams-';

/** `form` is a regular expression in which a dot is literal, `#` is any token, and `~` captures an inbox prefix. */
function rule(form: string, wildcard: string, use: Sharing['use']) {
  const source = form.replaceAll('.', '\\.').replaceAll('#', '[^.]+').replace('~', '(.+)');
  return { pattern: new RegExp(`^${source}$`), wildcard, use };
}

const ROOT = `(${PREFIX}.#)`;
const LIVE = `${ROOT}.beat.kind.#.live`;
const RULES = [
  rule(`${ROOT}.api.#.[*].[*].[*]`, '$1.api.*.*.*.*', 'exclusive'),
  rule(`${ROOT}.inspect.#.#.#`, '$&', 'always'),
  rule(`${ROOT}.beat.(kind|host).#`, '$&', 'always'),
  rule(`${ROOT}.beat.kind.#.#`, '$1.beat.kind.*.*', 'always'),
  rule(`${LIVE}.erased.#.#`, '$1.beat.kind.*.live.erased.*.*', 'always'),
  rule(`${LIVE}.(followers|page).(#)`, '$1.beat.kind.*.live.$2.$3', 'always'),
  rule(`${LIVE}.(progress|resend).#.#`, '$1.beat.kind.*.live.$2.*.*', 'overflow'),
  rule(`${ROOT}.pages.#`, '$1.pages.*', 'overflow'),
  rule(`(?!${PREFIX}.)~.${SHARED_INBOX}#.#.cancel`, '$1.*.*.cancel', 'always'),
  rule(`(?!${PREFIX}.)~.#.cancel`, '$1.*.cancel', 'overflow'),
];

/** Undefined for a subject that needs a subscription of its own. */
export function sharingOf(subject: string): Sharing | undefined {
  const found = RULES.find(({ pattern }) => pattern.test(subject));
  return found && { wildcard: subject.replace(found.pattern, found.wildcard), use: found.use };
}
