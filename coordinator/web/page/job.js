// The progress of a prediction or a conversion. The server writes the text.

import { date, Meter, Name, Table } from './parts.js';
import { Controls } from './progress.js';
import { html } from './vendor.js';

/** @typedef {{ worker: string, what: string, images_per_second?: number }} Running */
/** @typedef {{ worker: string, what: string, at_ms: number, failure: { message: string } }} Failed */
/**
 * @typedef {{ kind: string, state: string, facts: string[][], images: number, images_total: number | null, waits_for: string | null,
 *   running: Running[], failures: Failed[] }} Status
 */

/** @type {(task: Running) => unknown[]} */
const runningRow = task => [
  html`<${Name} of=${task.worker} />`, task.what, task.images_per_second?.toLocaleString(undefined, { maximumSignificantDigits: 3 }) ?? '–',
];

/** @type {(attempt: Failed) => unknown[]} */
const failedRow = attempt => [html`<${Name} of=${attempt.worker} />`, attempt.what, date(attempt.at_ms)];

/**
 * @param {{ id: string, build: Status, reload: () => void }} props
 * @returns {unknown}
 */
export function Job({ id, build, reload }) {
  const { running, failures } = build;
  return html`<section class="job">
      <${Controls} id=${id} build=${build} reload=${reload} />
      ${build.images_total !== null && html`<${Meter} done=${build.images} all=${build.images_total} label="Images with a result" />`}
      <dl>${build.facts.map(([label, words]) => html`<dt>${label}</dt><dd>${words}</dd>`)}</dl>
      ${build.waits_for && html`<p class="trouble">The ${build.kind} is ${build.waits_for}.</p>`}
    </section>
    ${running.length > 0 && html`<section><h2>Running now</h2>
      <${Table} caption="Running tasks" heads=${['worker', 'task', '>images/s']} rows=${running.map(runningRow)} /></section>`}
    ${failures.length > 0 && html`<section><h2>Latest failures</h2>
      <${Table} caption="Failed attempts" heads=${['worker', 'task', 'failed']} rows=${failures.map(failedRow)}
        notes=${failures.map(attempt => attempt.failure.message)} /></section>`}`;
}
