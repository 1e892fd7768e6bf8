// Searches over hyper-parameters and nets: what was tried, and how well it did.

import { post } from './api.js';
import { shortName } from './lead.js';
import { Parallel, selects, useAxes, written } from './parallel.js';
import { Action, Empty, percent, Table } from './parts.js';
import { Curves, DRAWN, Key } from './plot.js';
import { html, useState } from './vendor.js';

export function Search({ id, build, reload }) {
  const { search, nets, budget, budget_is_for: what } = build;
  return html`${Object.entries(budget ?? {}).map(([limit, now]) => html`<${Extend} key=${limit + now} id=${id} what=${what} limit=${limit} now=${now} reload=${reload} />`)}
    ${search && html`<${Trials} search=${search} names=${build.names} />`}${nets && html`<${Nets} nets=${nets} names=${build.names} />`}
    ${!search && !nets && html`<${Empty}>The search has not started yet.</${Empty}>`}`;
}

const LIMITS = { trainings: 'trainings', epochs: 'epochs', wall_hours: 'hours', gpu_hours: 'device hours' };

/** Raises one limit of a search, which then continues. */
function Extend({ id, what, limit, now, reload }) {
  const [most, setMost] = useState(2 * now);
  const extend = () => post(`builds/${encodeURIComponent(id)}/amend`, { kind: 'budget', [limit]: most }).then(reload);
  return html`<section class="actions"><label>Extend the search over ${what} to${' '}
      <input type="number" min=${now} value=${most} onInput=${event => setMost(Number(event.target.value))} /> ${LIMITS[limit]}</label>
    <${Action} run=${extend}>Extend</${Action}></section>`;
}

function Trials({ search, names }) {
  const [picked, setPicked] = useState(null);
  return html`<section><h2>Hyper-parameters, on ${shortName(names, search.format)}</h2>
    <p class="quiet">${search.count.toLocaleString()} trials, ${search.epochs_spent.toLocaleString()} epochs${search.is_over ? ', complete' : ''}.</p>
    ${search.rungs.length > 0 && html`<${Rungs} rungs=${search.rungs} picked=${picked} />`}
    <${Compared} rows=${search.rows} count=${search.count} table=${search.table} picked=${picked} setPicked=${setPicked} /></section>`;
}

/** For each rung, the trials that reached it, best first, with their accuracy there and whether they continued. */
function Rungs({ rungs, picked }) {
  const best = Math.max(...rungs.map(({ rows }) => rows[0]?.accuracy ?? 0)) || 1;
  const fate = row => (row.continued ? 'continued' : row.status);
  const rung = ({ epoch, reached, continued, rows }, at) => {
    const trial = row => html`<li class=${`${fate(row)} ${row.trial === picked ? 'picked' : ''}`}>
      <span>trial ${row.trial}</span>
      <i style=${{ '--share': row.accuracy / best }}></i>
      <span class="number">${percent(row.accuracy)}</span>
      <span>${fate(row)}</span></li>`;
    return html`<div key=${epoch}>
      <h3>Rung at epoch ${epoch}</h3>
      <p class="quiet">${reached.toLocaleString()} reached it${at < rungs.length - 1 && `, ${continued.toLocaleString()} continued`}.
        ${rows.length < reached && ` These are the best ${rows.length}.`}</p>
      ${rows.length > 0 && html`<ol tabindex="0" aria-label=${`Trials at epoch ${epoch}`}>${rows.map(trial)}</ol>`}
    </div>`;
  };
  return html`<div class="rungs">${rungs.map(rung)}</div>`;
}

function Nets({ nets, names }) {
  const [picked, setPicked] = useState(null);
  return html`<section><h2>Nets, on ${shortName(names, nets.format)}</h2>
    <p class="quiet">${nets.measured.toLocaleString()} of ${nets.count.toLocaleString()} measured, ${nets.fit.toLocaleString()} fast enough${nets.is_over ? ', complete' : ''}.</p>
    <${Compared} rows=${nets.rows} count=${nets.count} table=${nets.table} picked=${picked} setPicked=${setPicked} /></section>`;
}

/** Curves, parallel coordinates and a table of the same rows, which are sorted by accuracy. `table` has their cells, the name first. */
function Compared({ rows, count, table, picked, setPicked }) {
  const [ranges, setRanges] = useState({});
  const names = [...new Set(rows.flatMap(row => Object.keys(row.point)))];
  const axes = useAxes(() => [
    ...names.map(name => ({ name, values: rows.map(row => row.point[name]) })),
    { name: 'accuracy', values: rows.map(row => row.accuracy), text: percent },
  ], [rows])();
  if (rows.length === 0) return html`<${Empty}>Nothing has been tried yet.</${Empty}>`;
  const chosen = rows.findIndex(row => row.number === picked);
  const isSelected = selects(axes, ranges);
  const selected = rows.map((_, at) => at).filter(isSelected);
  const trained = selected.filter(at => rows[at].curve.length > 0).slice(0, DRAWN);
  const lines = trained.map((row, at) => ({ at, title: table.rows[row][0], points: rows[row].curve.map(point => [point.epoch, point.accuracy]) }));
  const heads = [table.heads[0], ...names, ...table.heads.slice(1)];
  const cells = at => {
    const row = rows[at];
    const [title, ...results] = table.rows[at];
    const line = trained.indexOf(at);
    return [
      html`${line >= 0 && html`<${Key} at=${line} />`}<button type="button" class="link" aria-pressed=${at === chosen} onClick=${() => setPicked(row.number)}>${title}</button>`,
      ...names.map(name => (name in row.point ? written(row.point[name]) : '–')),
      ...results,
    ];
  };
  const caption = selected.length < rows.length
    ? `${selected.length} within the selected ranges, best first`
    : rows.length < count ? `Best ${rows.length} of ${count.toLocaleString()}` : 'All, best first';
  return html`${lines.length > 0 && html`<${Curves} lines=${lines} />`}
    ${rows.length > 1 && html`<h3>What the best have in common</h3><${Parallel} axes=${axes} rows=${trained} chosen=${chosen} ranges=${ranges} setRanges=${setRanges} strength=${at => axes.at(-1).places[at] || 0} />`}
    <${Table} caption=${caption} heads=${heads} rows=${selected.map(cells)} shown />`;
}
