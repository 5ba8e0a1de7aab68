// A hook that loads JSON and keeps it fresh, with at most one request in flight.
import { useEffect, useMemo, useState } from 'preact/hooks';
import type { Problem } from '../model/protocol.ts';
import { isOutage, pause, problemOf, request } from './api.ts';

export interface Result<T> {
  readonly data?: T;
  readonly problem?: Problem;
  /** The data belongs to an earlier URL. */
  readonly isStale?: boolean;
}

export interface QueryOptions {
  /** While this stays the same, the last result is shown until the next one arrives. Default: the URL. */
  readonly cacheKey?: string;
  /** Loads again when this changes. */
  readonly reloadKey?: unknown;
  readonly pollIntervalMs?: number;
  readonly pollsWhenHidden?: boolean;
  /** A user waits for each request, so there is no pause between them. */
  readonly isEager?: boolean;
}

const RETRY_MS = 2_000;

class Loader<T> {
  readonly stop = new AbortController();
  result: Result<T> & { readonly url?: string } = {};
  readonly #onResult: () => void;
  readonly #isEager: boolean;
  #nextUrl: string | undefined;
  #isBusy = false;

  constructor(onResult: () => void, isEager = false) {
    this.#isEager = isEager;
    this.#onResult = onResult;
  }

  async load(wanted: string): Promise<void> {
    this.#nextUrl = wanted;
    if (this.#isBusy) return;
    this.#isBusy = true;
    while (this.#nextUrl && !this.stop.signal.aborted) {
      const url: string = this.#nextUrl;
      const startedMs = performance.now();
      this.#nextUrl = undefined;
      try {
        this.result = { url, data: await (await request(url, this.stop.signal)).json() };
      } catch (error) {
        const problem = problemOf(error);
        this.result = isOutage(problem) ? { ...this.result, problem } : { url, problem };
        if (isOutage(problem)) this.#nextUrl ??= url;
      }
      this.#onResult();
      if (this.#isEager && !this.result.problem) continue;
      // Waiting as long as the request took halves the load on a busy cluster.
      const { problem } = this.result;
      await pause(
        problem && isOutage(problem) ? RETRY_MS : Math.min(performance.now() - startedMs + 30, RETRY_MS),
      );
    }
    this.#isBusy = false;
  }
}

/** Loads nothing without a URL. */
export function useQuery<T>(
  url: string | undefined,
  { cacheKey = url, reloadKey, pollIntervalMs, pollsWhenHidden, isEager }: QueryOptions = {},
): Result<T> {
  const [, setVersion] = useState(0);
  const loader = useMemo(
    () => new Loader<T>(() => setVersion((version) => version + 1), isEager),
    [cacheKey, !url],
  );
  useEffect(() => () => loader.stop.abort(), [loader]);
  useEffect(() => {
    if (!url) return;
    void loader.load(url);
    const timer =
      pollIntervalMs &&
      setInterval(() => (document.hidden && !pollsWhenHidden) || loader.load(url), pollIntervalMs);
    return () => clearInterval(timer);
  }, [loader, url, reloadKey, pollIntervalMs]);
  return { ...loader.result, isStale: loader.result.url !== url };
}
