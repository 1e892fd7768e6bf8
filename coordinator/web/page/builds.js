// All builds, the workers, and the form for a new build.

import { post, Problem, useDebounced, useLive } from './api.js';
import { Action, bytes, date, duration, Empty, Meter, Name, Table, Trouble } from './parts.js';
import { html, useEffect, useState } from './vendor.js';

export function Builds() {
  const { value, problem } = useLive('overview', 2);
  const row = build => [
    html`<a href=${`#/build/${encodeURIComponent(build.id)}`}><${Name} of=${build.id} /></a>`,
    html`<${Name} of=${build.dataset} />${build.job && html`<br />→ <${Name} of=${build.job.out} />`}`,
    html`<span class=${`state ${stateOf(build)}`}>${stateOf(build)}</span>`,
    html`<${Meter} done=${build.done} all=${build.expected} label=${`Progress of ${build.id}`} /> ${build.done}/${build.expected}`,
    build.priority,
    date(build.submitted_at_ms),
  ];
  const builds = value?.builds.toReversed();
  return html`<h1>Builds</h1>
    <${Trouble} problem=${problem} />
    ${value && html`<p class="quiet">${value.coordinator ? summary(value.workers) : 'No coordinator is running. This page shows the saved ledger.'} <span>${value.place}</span></p>`}
    ${builds?.length > 0 && html`<section><${Table} caption="Builds, latest first" heads=${['build', 'images', 'state', 'tasks', '>priority', 'submitted']} rows=${builds.map(row)} /></section>`}
    ${builds?.length === 0 && html`<${Empty}>There are no builds yet. <a href="#/new">Start one.</a></${Empty}>`}`;
}

/** `state` is sent only if it differs from the phase, which is a word, or an object that says how the build ended. */
function stateOf({ state, phase }) {
  if (state) return state;
  if (typeof phase === 'string') return phase;
  const ending = phase.ended?.ending;
  return ending === 'done' ? 'done' : 'refused';
}

function summary(workers) {
  const busy = workers.filter(worker => worker.task).length;
  return `${workers.length} ${workers.length === 1 ? 'worker' : 'workers'}, ${busy} busy.`;
}

export function Workers() {
  const { value, problem, reload } = useLive('overview', 2);
  const drain = (worker, cancel) => post(`workers/${encodeURIComponent(worker)}/drain`, { cancel }).then(reload);
  const row = worker => [
    html`<${Name} of=${worker.name} />`,
    html`<${Name} of=${worker.machine} />`,
    html`<${Name} of=${worker.hardware ?? '–'} />`,
    worker.task ?? (worker.draining ? 'shutting down' : 'idle'),
    bytes(worker.reads.bytes_read),
    html`<${Action} run=${() => drain(worker.name, worker.draining)} title="Before it shuts down, the worker stores a checkpoint and returns its task">
      ${worker.draining ? 'Keep' : 'Shut down'}</${Action}>`,
  ];
  const pool = pool => [
    html`<${Name} of=${pool.name} />`, pool.place, pool.busy, pool.idle, pool.starting + pool.queued, pool.max,
    duration(3600 * pool.hours),
  ];
  return html`<h1>Workers</h1>
    <${Trouble} problem=${problem} />
    ${value?.workers.length > 0 && html`<section><${Table} caption="Workers" heads=${['worker', 'machine', 'hardware class', 'task', '>read', '>action']}
      rows=${value.workers.map(row)} notes=${value.workers.map(worker => worker.troubles.map(trouble => trouble.what).join('; '))} /></section>`}
    ${value?.workers.length === 0 && html`<${Empty}>No worker has reported recently. Start one with <code>imgcalc-worker --coordinators …</code>, or a pool with <code>imgcalc scale</code>.</${Empty}>`}
    ${value?.pools.length > 0 && html`<section><h2>Pools</h2><${Table} caption="Pools" heads=${['pool', 'place', '>busy', '>idle', '>pending', '>max', '>worker time']}
      rows=${value.pools.map(pool)} notes=${value.pools.map(pool => pool.paused ?? pool.obstacle)} /></section>`}`;
}

const EXAMPLE = `name = "my-build"

# As in “imgcalc data import”.
base = "file:///data/imgcalc"
dataset = "pictures"

[training]
preset = "small-images"  # 20 epochs
`;

/** Storage key for the draft spec, which is kept until this tab is closed. */
const KEPT = 'imgcalc-spec';

export function NewBuild() {
  const [text, setText] = useState(() => sessionStorage.getItem(KEPT) ?? EXAMPLE);
  const calm = useDebounced(text, 400);
  const [found, setFound] = useState({ plan: null, problem: null });
  useEffect(() => {
    sessionStorage.setItem(KEPT, calm);
    // The server stops planning when the request is aborted.
    const request = new AbortController();
    const isCurrent = () => !request.signal.aborted;
    post('plan', calm, request.signal).then(
      plan => isCurrent() && setFound(plan.error ? { plan: null, problem: new Problem(plan.error, plan.line) } : { plan, problem: null }),
      problem => isCurrent() && setFound({ plan: null, problem }),
    );
    return () => request.abort();
  }, [calm]);
  const readOnly = useLive('access', 0).value?.read_only;
  const submit = async () => {
    const { build } = await post('builds', text);
    sessionStorage.removeItem(KEPT);
    location.hash = `#/build/${encodeURIComponent(build)}/progress`;
  };
  const { plan, problem } = found;
  const mark = problem?.line && html`<p class="quiet">Line ${problem.line}: <code>${calm.split('\n')[problem.line - 1]}</code></p>`;
  return html`<h1>New build</h1>
    <div class="columns">
      <section>
        <h2><label for="spec">Spec</label></h2>
        <textarea id="spec" spellcheck="false" rows="18" value=${text} onInput=${event => setText(event.target.value)}
          aria-invalid=${problem ? 'true' : 'false'} aria-describedby="found"
          style=${{ '--line': (text === calm && problem?.line) || -1 }}></textarea>
        ${readOnly
          ? html`<p class="quiet">This page is read-only, so it cannot start a build.</p>`
          : html`<${Action} class="main" run=${submit} meanwhile="Waiting for a worker. The build will start even if you close this page.">Start build</${Action}>`}
      </section>
      <section id="found" aria-live="polite">
        <h2>What it would do</h2>
        <${Trouble} problem=${problem} />${mark}
        ${plan && html`<dl>${plan.facts.map(([name, words]) => html`<dt>${name}</dt><dd>${words}</dd>`)}</dl>`}
      </section>
    </div>`;
}
