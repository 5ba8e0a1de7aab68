// Stands in for a language model. To use a real one, replace the body of `complete`.
import { setTimeout as sleep } from 'node:timers/promises';
import type { Mail } from './mail.ts';

export interface Message {
  readonly role: 'user' | 'assistant' | 'tool' | 'notice';
  readonly text: string;
}

const TOKEN_MS = 40;

/** Yields the answer piece by piece. A `Mail` asks to call that tool. */
export async function* complete(
  messages: readonly Message[],
  signal: AbortSignal,
): AsyncGenerator<string | Mail> {
  const { role, text } = messages.at(-1) ?? { role: 'user', text: '' };
  const [, to, body] = (role === 'user' && /^mail (\S+@[\w.-]+):? (.+)/is.exec(text)) || [];
  const answer = role === 'tool' ? 'All right. Is there anything else?' : answerTo(text);
  for (const token of (to ? 'Here is the mail. I will send it once you approve.' : answer).split(/(?= )/))
    yield await sleep(TOKEN_MS, token, { signal });
  if (to && body) yield { to, body };
}

function answerTo(question: string): string {
  const length = Number(/count to (\d{1,4})/i.exec(question)?.[1]);
  if (length) return Array.from({ length }, (_, index) => index + 1).join(' ');
  if (/crash|restart|deploy/i.test(question))
    return (
      'Another replica takes over. Our messages are stored, an unfinished answer starts again, ' +
      'and a tool call keeps waiting for your approval.'
    );
  return 'I only stand in for a model. Try "Count to 200", or "Mail team@example.com: the release is out".';
}
