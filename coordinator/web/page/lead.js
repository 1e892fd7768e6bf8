// The answer of a build in words: its confirmation or its best estimate. The server writes the text.

import { post } from './api.js';
import { Action, Table } from './parts.js';
import { html, useState } from './vendor.js';

/** @typedef {{ confirmed: boolean, headline: string, warnings: string[], heads: string[], rows: string[][], notes: string[], code?: string }} Words */

/**
 * Shows what is between backticks as code.
 * @param {string} text
 * @returns {unknown[]}
 */
const withCode = text => text.split('`').map((part, at) => (at % 2 ? html`<code>${part}</code>` : part));

/**
 * @param {{ id: string, build: { lead: Words | null, confirming: boolean }, reload: () => void }} props
 * @returns {unknown}
 */
export function Summary({ id, build: { lead, confirming }, reload }) {
  if (!lead) return null;
  return html`<section class="lead">
    <h2>What to use</h2>
    <p class="headline">${lead.headline}</p>
    ${lead.warnings.map(warning => html`<p class="trouble">${withCode(warning)}</p>`)}
    ${lead.rows.length > 0 && html`<${Table} caption="The confirmation" heads=${lead.heads} rows=${lead.rows} />`}
    ${lead.notes.map(note => html`<p class="quiet">${withCode(note)}</p>`)}
    ${lead.code && html`<pre><code>${lead.code}</code></pre>`}
    ${confirming
      ? html`<p class="quiet">A confirmation is under way. “Progress” shows how far it has come.</p>`
      : html`<${Request} id=${id} reload=${reload} />`}
  </section>`;
}

/**
 * @param {{ id: string, reload: () => void }} props
 * @returns {unknown}
 */
function Request({ id, reload }) {
  const [lose, setLose] = useState('1');
  const [goal, setGoal] = useState('bytes');
  const run = () => post(`builds/${encodeURIComponent(id)}/confirm`, { lose: `${lose}%`, for: goal }).then(reload);
  /** @type {(set: (value: string) => void) => (event: { target: { value: string } }) => void} */
  const into = set => event => set(event.target.value);
  return html`<div class="filters">
    <label>Lose at most <select value=${lose} onChange=${into(setLose)}>
      ${['0.5', '1', '2', '5'].map(points => html`<option value=${points}>${points} ${points === '1' ? 'point' : 'points'}</option>`)}</select></label>
    <label>and save <select value=${goal} onChange=${into(setGoal)}>
      <option value="bytes">bytes</option><option value="time">time</option></select></label>
    <${Action} run=${run} title="Compares formats and ordinary files on equal terms, on unseen images">Confirm</${Action}>
  </div>`;
}
