// The attempted tasks of a build, and its log.

import { useAddress, useLive } from './api.js';
import { date, duration, Empty, Name, Table, Trouble } from './parts.js';
import { html, useEffect, useMemo, useRef, useState } from './vendor.js';

const PAGE = 100;

const stateName = state => (state === 'quarantined' ? 'abandoned' : state);

export function Tasks({ id, build, query }) {
  const [asked, setAsked] = useState({
    text: query.get('text') ?? '', state: query.get('state') ?? '', sort: query.get('sort') ?? 'started', ascending: query.has('ascending'), offset: 0,
  });
  const { text, state, sort, ascending, offset } = asked;
  const ask = change => setAsked(asked => ({ ...asked, offset: 0, ...change }));
  useAddress({ text, state, sort: sort === 'started' ? '' : sort, ascending: ascending || '' });
  const wanted = new URLSearchParams({ text, sort, ascending, offset, limit: PAGE, ...(state && { state }) });
  const { value, problem } = useLive(`builds/${encodeURIComponent(id)}/tasks?${wanted}`, build.state === 'running' ? 2 : 0);
  useEffect(() => {
    // The list can become shorter while a later page of it is shown.
    if (offset > 0 && offset >= value?.total) ask({});
  }, [value]);
  const row = task => {
    const last = task.attempts.at(-1);
    return [
      task.what,
      html`<span class=${`state ${task.status}`}>${stateName(task.status)}</span>`,
      task.attempts.length,
      html`<${Name} of=${last?.worker ?? '–'} />`,
      last ? date(last.started_at_ms) : '–',
      task.seconds == null ? '–' : duration(task.seconds),
    ];
  };
  const failure = task => task.attempts.findLast(attempt => attempt.failure)?.failure.message;
  const last = value && Math.min(offset + PAGE, value.total);
  const columns = ['task', 'state', 'attempts', 'worker', 'started', 'duration'];
  // Unchanged rows are not rendered again, because that would delay the request for new rows.
  const table = useMemo(() => value && html`<${Table} caption="Attempted tasks" heads=${['task', 'state', '>attempts', 'worker', 'started', '>duration']}
    rows=${value.tasks.map(row)} notes=${value.tasks.map(failure)} sort=${{ columns, by: sort, ascending, set: (sort, ascending) => ask({ sort, ascending }) }} />`, [value, sort, ascending]);
  return html`<section>
    <div class="filters">
      <label>Filter <input type="search" value=${text} onInput=${event => ask({ text: event.target.value })} placeholder="task, worker or failure" /></label>
      <label>State <select value=${state} onChange=${event => ask({ state: event.target.value })}>
        <option value="">all</option>${['done', 'leased', 'waiting', 'quarantined'].map(name => html`<option value=${name}>${stateName(name)}</option>`)}
      </select></label>
    </div>
    <${Trouble} problem=${problem} />
    ${value?.total === 0 && html`<${Empty}>${text || state ? 'No task matches.' : 'No task has started yet.'}</${Empty}>`}
    ${value?.total > 0 && html`${table}
      <div class="actions">
        <button type="button" disabled=${offset === 0} onClick=${() => ask({ offset: offset - PAGE })}>Back</button>
        <span>${(offset + 1).toLocaleString()}–${last.toLocaleString()} of ${value.total.toLocaleString()}</span>
        <button type="button" disabled=${last === value.total} onClick=${() => ask({ offset: offset + PAGE })}>Next</button>
      </div>`}
  </section>`;
}

/** Maximum number of lines shown; the command line prints them all. */
const LINES = 2000;

export function Log({ id, build }) {
  const [text, setText] = useState('');
  const query = new URLSearchParams({ text, last: LINES });
  const { value, problem } = useLive(`builds/${encodeURIComponent(id)}/log?${query}`, build.state === 'running' ? 2 : 0);
  const box = useRef(null);
  // Keeps the end of the log in view, unless the reader has scrolled up.
  const follows = useRef(true);
  useEffect(() => {
    if (box.current && follows.current) box.current.scrollTop = box.current.scrollHeight;
  }, [value]);
  const scrolled = ({ currentTarget: { scrollTop, clientHeight, scrollHeight } }) => {
    follows.current = scrollTop + clientHeight > scrollHeight - 20;
  };
  return html`<section>
    <div class="filters"><label>Filter <input type="search" value=${text} onInput=${event => setText(event.target.value)} /></label></div>
    <${Trouble} problem=${problem} />
    ${value?.total === 0 && html`<${Empty}>${text ? 'No line matches.' : 'The log is empty.'}</${Empty}>`}
    ${value?.total > 0 && html`<pre class="log" ref=${box} tabindex="0" role="log" aria-label="Log" onScroll=${scrolled}>${value.lines.join('\n')}</pre>`}
    <p class="quiet">All lines: <code>imgcalc logs ${id}</code></p>
  </section>`;
}
