// The answer of a build in words: its confirmation or its best estimate. The server writes the text.

import { post } from './api.js';
import { Action, Table } from './parts.js';
import { html, useState } from './vendor.js';

/** @typedef {{ short: string, full: string }} Name */
/** @typedef {{ gain?: string, headline: string, breakdown?: string, warnings: string[], heads: string[], rows: string[][], notes: string[], code?: string, names?: Name[] }} Words */
/** @typedef {{ summary: Words | null, names: Name[], confirming: boolean, lose: number | null, goal: string, tried: object | null }} Build */

/**
 * Shows what is between backticks as code.
 * @param {string} text
 * @returns {unknown[]}
 */
const withCode = text => text.split('`').map((part, at) => (at % 2 ? html`<code>${part}</code>` : part));

/** @type {(names: Name[], format: string) => string} */
export const shortName = (names, format) => names.find(({ full }) => full === format)?.short ?? format;

/**
 * @param {{ id: string, build: Build, reload: () => void }} props
 * @returns {unknown}
 */
export function Summary({ id, build, reload }) {
  const lead = build.summary;
  if (!lead) return null;
  const named = lead.names ?? [];
  const others = build.names.filter(({ full }) => named.every(name => name.full !== full));
  return html`<section class="lead">
    <h2 class=${lead.gain && 'gain'}>${lead.gain ?? 'What to use'}</h2>
    <p class="headline">${withCode(lead.headline)}</p>
    ${lead.breakdown && html`<p>${withCode(lead.breakdown)}</p>`}
    ${lead.warnings.map(warning => html`<p class="trouble">${withCode(warning)}</p>`)}
    ${lead.rows.length > 0 && html`<${Table} caption="The confirmation" heads=${lead.heads} rows=${lead.rows.map(row => row.map(withCode))} />`}
    ${named.map(({ short, full }) => html`<${Code} key=${full} title=${`Full name of ${short}`} text=${full} />`)}
    ${lead.code && html`<${Code} key=${lead.code} title="Python that writes and reads the images" text=${lead.code} />`}
    <details><summary>Notes</summary>
      ${lead.notes.map(note => html`<p class="quiet">${withCode(note)}</p>`)}
      ${others.map(({ short, full }) => html`<p class="quiet">Full name of ${short}: <code>${full}</code></p>`)}
    </details>
    ${build.confirming
      ? html`<p class="quiet">A confirmation is under way. “Progress” shows how far it has come.</p>`
      : html`<${Request} key=${`${build.lose} ${build.goal}`} id=${id} build=${build} reload=${reload} />`}
  </section>`;
}

/**
 * @param {{ title: string, text: string }} props
 * @returns {unknown}
 */
function Code({ title, text }) {
  const [outcome, setOutcome] = useState('');
  /** @type {(event: { target: Element }) => Promise<void>} */
  const copy = async ({ target }) => {
    try {
      await navigator.clipboard.writeText(text);
      setOutcome('Copied');
    } catch {
      // Browsers offer the clipboard API only over HTTPS and on localhost.
      const code = target.closest('.code')?.querySelector('pre');
      if (code) getSelection()?.selectAllChildren(code);
      setOutcome(document.execCommand('copy') ? 'Copied' : 'Press Ctrl-C');
    }
  };
  return html`<div class="code">
    <p class="quiet">${withCode(title)}</p>
    <button type="button" aria-live="polite" onClick=${copy} onBlur=${() => setOutcome('')}>${outcome || 'Copy'}</button>
    <pre tabindex="0"><code>${text}</code></pre>
  </div>`;
}

/**
 * @param {{ id: string, build: Build, reload: () => void }} props
 * @returns {unknown}
 */
function Request({ id, build, reload }) {
  const own = String(Number((100 * (build.lose ?? 0.01)).toPrecision(6)));
  const choices = [...new Set([own, '0.5', '1', '2', '5'])].toSorted((a, b) => Number(a) - Number(b));
  const [lose, setLose] = useState(own);
  const [goal, setGoal] = useState(build.goal);
  // Without a loss, the build keeps its exact one. A rounded one would count as another confirmation.
  const run = () => post(`builds/${encodeURIComponent(id)}/confirm`, { lose: lose === own ? null : `${lose}%`, for: goal }).then(reload);
  /** @type {(set: (value: string) => void) => (event: { target: { value: string } }) => void} */
  const into = set => event => set(event.target.value);
  return html`<div class="filters">
    <label>Lose at most <select value=${lose} onChange=${into(setLose)}>
      ${choices.map(points => html`<option value=${points}>${points} ${points === '1' ? 'point' : 'points'}</option>`)}</select></label>
    ${!build.tried && html`<label>and save <select value=${goal} onChange=${into(setGoal)}>
      <option value="bytes">bytes</option><option value="time">time</option></select></label>`}
    <${Action} run=${run} title="Compares the candidates on equal terms, on unseen images">Confirm</${Action}>
  </div>`;
}
