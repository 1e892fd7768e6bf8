// Text formatting and small components shared by all views.
// Times per image, sizes and percentages are written as on the command line.

import { html, useState } from './vendor.js';

/** @param {number} us time in µs */
export function time(us) {
  const [value, decimals, unit] =
    us < 10 ? [us, 2, 'µs'] : us < 1e3 ? [us, 1, 'µs'] : us < 1e6 ? [us / 1e3, 2, 'ms'] : [us / 1e6, 1, 's'];
  return `${value.toFixed(decimals)} ${unit}`;
}

/** @param {number} uj energy in µJ */
export function energy(uj) {
  const [value, decimals, unit] = uj < 1e3 ? [uj, 1, 'µJ'] : uj < 1e6 ? [uj / 1e3, 2, 'mJ'] : [uj / 1e6, 2, 'J'];
  return `${value.toFixed(decimals)} ${unit}`;
}

export function bytes(count) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  let unit = 0;
  while (count >= 1024 && unit < units.length - 1) [count, unit] = [count / 1024, unit + 1];
  return `${count.toFixed(unit || (count % 1 && count < 10) ? 1 : 0)} ${units[unit]}`;
}

export const percent = share => (share == null ? '–' : `${(100 * share).toFixed(1)} %`);

export function duration(seconds) {
  if (seconds < 10) return `${seconds.toFixed(1)} s`;
  if (seconds < 90) return `${Math.round(seconds)} s`;
  if (seconds < 5400) return `${Math.round(seconds / 60)} min`;
  return seconds < 48 * 3600 ? `${(seconds / 3600).toFixed(1)} h` : `${(seconds / 86400).toFixed(1)} days`;
}

// Creating a formatter takes longer than using it a hundred times, and some views show no dates.
let formatter;
const dates = () => (formatter ??= new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'short' }));
export const date = ms => dates().format(ms);
export const period = (from, until) => dates().formatRange(from, until);

/** The display name for a kind of file in a spec: `JPEG 75` for `jpeg-75`. */
export function filesName(files) {
  return { 'jpeg-source': 'JPEG source files', 'jpeg-source-scaled': 'JPEG source files, scaled' }[files] ?? String(files).replace('jpeg-dct-', 'JPEG coefficients ').replace(/-top(\d+)/, ', $1 channels').replace('jpeg-', 'JPEG ').replace('webp-', 'WebP ');
}

/** An interval as percentages, or an empty string. */
export const interval = (low, high) =>
  low == null ? '' : `${(100 * low).toFixed(1)}–${(100 * high).toFixed(1)} %`;

/** @param {{ done: number, all: number, label: string }} props */
export function Meter({ done, all, label }) {
  const share = all ? done / all : 0;
  return html`<progress value=${share} max="1" aria-label=${label}>${percent(share)}</progress>`;
}

/** An error message, shown where the reader expects the result. */
export const Trouble = ({ problem }) =>
  problem && html`<p class="trouble" role="alert">${problem.message}</p>`;

/** Names up to this length are never shortened. */
const NAME_MAX = 24;

/** A name in a table. A long one loses its middle, because the end is what tells similar names apart. */
export const Name = ({ of: name }) =>
  name.length <= NAME_MAX ? name : html`<span class="long" title=${name}><span>${name.slice(0, -10)}</span>${name.slice(-10)}</span>`;

export const Empty = ({ children }) => html`<p class="empty">${children}</p>`;

/**
 * A button that runs something and shows what went wrong. With `confirm`, it asks that question first.
 * `meanwhile` is shown while it runs.
 * @param {{ run: () => Promise<unknown>, confirm?: string, meanwhile?: string, children: unknown }} props
 */
export function Action({ run, confirm: question, meanwhile, children, ...rest }) {
  const [state, setState] = useState({ runs: false, problem: null });
  const press = async () => {
    if (question && !window.confirm(question)) return;
    setState({ runs: true, problem: null });
    try {
      await run();
      setState({ runs: false, problem: null });
    } catch (problem) {
      setState({ runs: false, problem });
    }
  };
  return html`<button type="button" ...${rest} disabled=${state.runs} onClick=${press}>${children}</button>
    ${state.runs && meanwhile && html`<span class="quiet"> ${meanwhile}</span>`}
    <${Trouble} problem=${state.problem} />`;
}

/**
 * A table with its own scroll bar if it is too wide.
 * @param {{ heads: string[], rows: unknown[][], notes?: (string | undefined)[], caption: string, shown?: boolean,
 *   sort?: { columns: string[], by: string, ascending: boolean, set: (by: string, ascending: boolean) => void } }} props
 *   a heading that starts with `>` right-aligns its column; `shown` makes the caption visible; `columns` are the names
 *   to sort by, empty for a column that cannot be sorted; `notes` say what is wrong with each row
 */
export function Table({ heads, rows, notes = [], caption, shown = false, sort }) {
  const sides = heads.map(head => (head.startsWith('>') ? 'number' : null));
  const head = (head, at) => {
    const [title, column] = [head.replace(/^>/, ''), sort?.columns[at]];
    if (!column) return html`<th scope="col" class=${sides[at]}>${title}</th>`;
    const isBy = sort.by === column;
    return html`<th scope="col" class=${sides[at]} aria-sort=${isBy ? (sort.ascending ? 'ascending' : 'descending') : null}>
      <button type="button" onClick=${() => sort.set(column, isBy && !sort.ascending)}>${title}</button></th>`;
  };
  const row = (cells, at) => html`<tr>${cells.map((cell, at) => html`<td class=${sides[at]}>${cell}</td>`)}</tr>
    ${notes[at] && html`<tr class="why"><td colspan=${heads.length}><div>${notes[at]}</div></td></tr>`}`;
  // A visible caption stands outside the table, so that it wraps instead of scrolling.
  return html`${shown && html`<h3>${caption}</h3>`}<div class="scroll" tabindex="0" role="region" aria-label=${caption}>
    <table>
      ${!shown && html`<caption class="unseen">${caption}</caption>`}
      <thead><tr>${heads.map(head)}</tr></thead>
      <tbody>${rows.map(row)}</tbody>
    </table>
  </div>`;
}
