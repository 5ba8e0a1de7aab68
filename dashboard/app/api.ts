// Requests to the dashboard's server.
import type { Health, Problem } from '../model/protocol.ts';
import { formatRoute, parseRoute } from '../model/route.ts';

export const DISCONNECTED: Problem = {
  code: 'DISCONNECTED',
  message: 'The dashboard process is not responding. Check that it is still running.',
};

/** Moves the token from the address bar to this origin's storage, so that links do not contain it. */
export function takeToken(): boolean {
  const token = new URLSearchParams(location.hash.split('?')[1]).get('token');
  if (!token) return false;
  localStorage.setItem('token', token);
  history.replaceState(null, '', formatRoute(parseRoute(location.hash)));
  return true;
}

/** Builds the URL of an API endpoint. An array value repeats its parameter, and undefined omits it. */
export function apiUrl(
  name: string,
  params: Record<string, string | number | readonly string[] | undefined> = {},
): string {
  const pairs = Object.entries(params).flatMap(([key, values = []]) =>
    [values].flat().map((one) => [key, `${one}`]),
  );
  return `/api/${name}?${new URLSearchParams(pairs)}`;
}

/** With a body, it is a POST. Rejects with a {@link Problem} if the server refuses. */
export async function request(url: string, signal?: AbortSignal, body?: string): Promise<Response> {
  const headers = { authorization: `Bearer ${localStorage.getItem('token') ?? ''}` };
  const response = await fetch(url, { method: body === undefined ? 'GET' : 'POST', headers, signal, body });
  if (!response.ok) throw await response.json();
  return response;
}

/** What the page says after a write. */
export interface Outcome {
  readonly tone: Health;
  readonly title: string;
  readonly message?: string;
}

/** A string is sent as it is. Rejects as {@link request} does. */
export async function post<T>(url: string, body: unknown): Promise<T> {
  return (await request(url, undefined, typeof body === 'string' ? body : JSON.stringify(body))).json();
}

export function outcomeOfError(error: unknown): Outcome {
  const { code, message } = problemOf(error);
  const isUnknown = code === 'TIMEOUT' || code === 'DISCONNECTED';
  return { tone: 'bad', title: isUnknown ? 'It may have been applied' : 'Not applied', message };
}

export function problemOf(error: unknown): Problem {
  return error instanceof Error ? DISCONNECTED : (error as Problem);
}

export function isOutage({ code }: Problem): boolean {
  return ['DISCONNECTED', 'UNAVAILABLE', 'TIMEOUT', 'TOO_MANY_REQUESTS'].includes(code);
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
