// Calls to the gateway, and state that is refreshed from it. All addresses are relative, so the page works under any path.

import { useCallback, useEffect, useLayoutEffect, useRef, useState } from './vendor.js';

export class Problem extends Error {
  /** @param {string} message  @param {number} [line] line in a spec, starting at 1 */
  constructor(message, line) {
    super(message);
    this.line = line;
  }
}

/** Returns the response body. @param {string} path  @param {RequestInit} options */
async function call(path, options) {
  let response, text;
  try {
    response = await fetch(`api/${path}`, options);
    text = await response.text();
  } catch {
    throw new Problem('The server is not responding. Is “imgcalc web” still running?');
  }
  if (response.ok) return text;
  let body;
  try {
    body = JSON.parse(text);
  } catch {
    throw new Problem(`The server responded with status ${response.status}.`);
  }
  throw new Problem(body.error, body.line);
}

/** Sends a string as is, and anything else as JSON. @param {AbortSignal} [signal] ends the request */
export async function post(path, body = {}, signal) {
  const isText = typeof body === 'string';
  const text = await call(path, {
    method: 'POST',
    signal,
    body: isText ? body : JSON.stringify(body),
    headers: { 'content-type': isText ? 'text/plain' : 'application/json', 'x-imgcalc': 'page' },
  });
  return JSON.parse(text);
}

/** Exchanges the token in the link for a cookie, and removes it from the address. */
export async function begin() {
  const token = location.hash.match(/^#token=(.+)$/)?.[1];
  if (!token) return;
  history.replaceState(null, '', location.pathname + location.search + '#/');
  await call('session', { method: 'POST', headers: { authorization: `Bearer ${token}` } });
}

/**
 * The latest response to a request that is repeated while the page is visible. A response is kept until the next one
 * arrives, even if the path changes.
 * @param {string} path
 * @param {number} seconds pause between requests; 0 repeats only after a problem or when the page becomes visible
 */
export function useLive(path, seconds) {
  const [state, setState] = useState({ value: null, problem: null });
  const [again, setAgain] = useState(0);
  const last = useRef(null);
  // Unlike other effects, this one does not wait for the next frame.
  useLayoutEffect(() => {
    let timer;
    const stop = new AbortController();
    const ask = async () => {
      clearTimeout(timer);
      let text = null;
      let problem = null;
      try {
        // A stale response now is better than a fresh one a second later, because the page will ask again.
        text = await call(path, { signal: stop.signal, headers: { 'cache-control': 'max-stale=60' } });
      } catch (error) {
        problem = error;
      }
      if (stop.signal.aborted) return;
      if (problem || text !== last.current) {
        // After a problem, even an unchanged response is treated as new.
        last.current = text;
        setState(({ value }) => (problem ? { value, problem } : { value: JSON.parse(text), problem: null }));
      }
      const pause = seconds || (problem && 5);
      if (pause && !document.hidden) timer = setTimeout(ask, 1000 * pause);
    };
    const seen = () => document.hidden || ask();
    document.addEventListener('visibilitychange', seen);
    ask();
    return () => {
      stop.abort();
      clearTimeout(timer);
      document.removeEventListener('visibilitychange', seen);
    };
  }, [path, seconds, again]);
  const reload = useCallback(() => setAgain(count => count + 1), []);
  return { ...state, reload };
}

/** Returns `first`, and then `value` whenever it has been stable for a while. */
export function useDebounced(value, milliseconds, first = value) {
  const [calm, setCalm] = useState(first);
  useEffect(() => {
    const timer = setTimeout(() => setCalm(value), milliseconds);
    return () => clearTimeout(timer);
  }, [value, milliseconds]);
  return calm;
}

/**
 * Keeps the state of a view in the address, so that a link shows the same view. Browsers rate-limit address changes.
 * @param {Record<string, string | number | null | undefined>} state missing or empty values are omitted
 */
export function useAddress(state) {
  const known = Object.entries(state).filter(([, value]) => value != null && value !== '');
  const query = new URLSearchParams(known.map(([name, value]) => [name, String(value)])).toString();
  useEffect(() => {
    const write = () => history.replaceState(null, '', `${location.hash.split('?')[0]}${query && `?${query}`}`);
    const timer = setTimeout(write, 100);
    return () => clearTimeout(timer);
  }, [query]);
}
