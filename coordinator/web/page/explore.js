// The answer of a build: the best format within the budgets, and what images look like in it.

import { post, Problem, useAddress, useDebounced, useLive } from './api.js';
import { shortName, Summary } from './lead.js';
import { BlankLimit, Limit, LIMITS } from './limit.js';
import { Parallel, parseRanges, rangesText, selects, useAxes } from './parallel.js';
import { Action, bytes, Empty, filesName, interval, percent, Table, time, Trouble } from './parts.js';
import { Chart, Scatter } from './plot.js';
import { html, useCallback, useMemo, useState } from './vendor.js';

/** Number of formats in the table; `imgcalc explore` lists them all. */
const ROWS = 50;

/** The rows of the formats that meet all budgets. */
function admitted(formats, limits) {
  let rows = formats.format.map((_, at) => at);
  for (const [name, { column, isLeast }] of Object.entries(LIMITS)) {
    const [values, limit] = [formats[column], limits[name]];
    if (limit !== undefined) rows = rows.filter(at => values[at] != null && (isLeast ? values[at] >= limit : values[at] <= limit));
  }
  return rows;
}

/** Axes for the primitives, costs and accuracy of formats such as `1x1-b32-k3-q50`. */
function axes(formats) {
  const parts = formats.format.map(format => format.match(/^(.+)-b(\d+)(?:-([a-z-]+))?-k([\d.]+)-q([\d.]+)(?:-g(\d+))?(?:-z(\d+))?(?:-t([\w.-]+))?$/));
  const part = at => parts.map(all => Number(all[at] ?? 0));
  const channels = at => parts.map(all => all[at].split('.').map(Number));
  const [block, keeps, factors] = [part(2), channels(4), channels(5)];
  const keep = keeps.map(all => Math.max(...all));
  const chroma = ([luma, blue = luma, red = luma]) => (blue + red) / 2;
  // The published space has none of these primitives.
  const others = [
    { name: 'shape', values: parts.map(all => all[3] ?? 'upper-left') },
    { name: 'chroma kept', values: keeps.map((all, at) => chroma(all) / keep[at]), text: percent },
    { name: 'chroma factor', values: factors.map(all => chroma(all) / all[0]), text: percent },
    { name: 'growth', values: part(6) },
    { name: 'dead zone', values: part(7) },
    { name: 'table', values: parts.map(all => (all[8] ? 'learned' : 'none')) },
  ].filter(({ values }) => values.some(value => value !== values[0]));
  return [
    { name: 'sampling', values: parts.map(all => all[1]) },
    { name: 'block size', values: block },
    { name: 'kept share', values: keep.map((keep, at) => keep / block[at]), text: percent },
    { name: 'factor', values: factors.map(all => all[0]) },
    ...others,
    { name: 'time', values: formats.time_us, text: time },
    { name: 'bytes', values: formats.bytes, text: bytes },
    { name: 'accuracy', values: formats.accuracy, text: percent },
  ];
}

function basis({ measured, scored, guesses, score, accuracy }, at) {
  if (scored[at] && score[at] !== accuracy[at]) return `estimated from its rank; scored ${percent(score[at])}`;
  const [known, doubt] = measured[at] || scored[at] ? [scored[at] ? 'scored' : 'measured', 'like guessing'] : ['predicted', 'maybe guessing'];
  return guesses[at] ? `${known}, ${doubt}` : known;
}

const compared = (own, other, less, more) => (own <= other ? `${(other / own).toFixed(1)}× ${less}` : `${(own / other).toFixed(1)}× ${more}`);
const finalistOf = (confirmation, format) => confirmation?.finalists.find(({ name }) => name === format);
const Name = ({ name, format }) => html`<b class=${name === format ? 'format' : 'learned'} title=${format}>${name[0].toUpperCase() + name.slice(1)}</b>`;

/** A finalist in a sentence, with the figures of its confirmation. */
function Confirmed({ finalist, name, confirmation }) {
  const { reference } = confirmation;
  const isComparable = !confirmation.scaled && !confirmation.wrong_reference;
  return html`<p class="answer" aria-live="polite">
    <${Name} name=${name} format=${finalist.name} /> has an accuracy of <b>${percent(finalist.accuracy)}</b> in the confirmation <span>(${finalist.decision})</span>.
    ${' '}An image takes <b>${time(finalist.time_us)}</b> and <b>${bytes(finalist.bytes)}</b> in a dataset${isComparable ? html`. That is
    ${' '}<b>${compared(1, finalist.speedup, 'faster', 'slower')}</b> and <b>${compared(finalist.bytes, reference.bytes, 'smaller', 'larger')}</b>
    ${' '}than your files with the spec's net (accuracy ${percent(reference.accuracy)}).` : '.'}
  </p>`;
}

/** The best format in a sentence, compared with the reference. */
function Sentence({ formats, at, name, reference, confirmation }) {
  const finalist = finalistOf(confirmation, formats.format[at]);
  if (finalist) return html`<${Confirmed} finalist=${finalist} name=${name} confirmation=${confirmation} />`;
  const [accuracy, own] = [formats.accuracy[at], { time: formats.time_us[at], bytes: formats.bytes[at] }];
  const known = [basis(formats, at), interval(formats.accuracy_low[at], formats.accuracy_high[at])];
  return html`<p class="answer" aria-live="polite">
    <${Name} name=${name} format=${formats.format[at]} /> ${accuracy == null
      ? 'has no known accuracy, because no format has been trained.'
      : html`has an estimated accuracy of <b>${percent(accuracy)}</b> <span>(${known.filter(Boolean).join(', ')})</span>.`}
    ${' '}An image takes <b>${time(own.time)}</b> and <b>${bytes(own.bytes)}</b> in a dataset${reference ? html`. That is
    ${' '}<b>${compared(own.time, reference.time_us, 'faster', 'slower')}</b> and <b>${compared(own.bytes, reference.bytes, 'smaller', 'larger')}</b>
    ${' '}than ${filesName(reference.files)}${reference.accuracy == null ? '' : ` (accuracy ${percent(reference.accuracy)})`}.` : '.'}
  </p>`;
}

/** The size of the user's own file. The picture that stands for it is sent as PNG, whose size says nothing about that. */
function originalSize({ source_bytes: exact, source_bytes_mean: mean }) {
  if (exact != null) return bytes(exact);
  return mean == null ? 'size unknown' : `${bytes(mean)} on average`;
}

/** One image shown three ways: the original, in a given format, and as JPEG. */
function Images({ id, build, format: chosen }) {
  const [image, setImage] = useState(0);
  // No images are loaded while a slider is moving.
  const format = useDebounced(chosen, 150);
  const { value, problem } = useLive(`builds/${encodeURIComponent(id)}/images/${image}?stored=pixels,${format},jpeg-75&sources_first=true`, 0);
  const names = { pixels: 'original', 'jpeg-75': 'JPEG 75' };
  const move = by => value && setImage(image => (image + by + value.images) % value.images);
  return html`<section>
    <h2>Images in ${shortName(build.names, format)}</h2>
    <${Trouble} problem=${problem} />
    <div class="images">${(value?.shown ?? []).map(shown => html`<figure key=${shown.stored in names ? shown.stored : 'format'}>
      <img src=${`data:image/png;base64,${shown.png}`} alt=${`Image ${image + 1}, ${value.class}, ${names[shown.stored] ?? shortName(build.names, shown.stored)}`} />
      <figcaption>${names[shown.stored] ?? shortName(build.names, shown.stored)}<br /><b>${shown.stored === 'pixels' ? originalSize(value) : bytes(shown.bytes)}</b></figcaption></figure>`)}</div>
    ${value && html`<div class="actions">
      <button type="button" onClick=${() => move(-1)}>Previous</button>
      <button type="button" onClick=${() => move(1)}>Next</button>
      <span>Image ${image + 1} of ${value.images.toLocaleString()}${value.class != null && `, class “${value.class}”`}</span>
    </div>`}
    ${value && html`<p class="quiet">Sizes are for individual files. Stored in columns, an image takes less space.</p>`}
  </section>`;
}

/** The best formats as lines and as rows. */
function Best({ data, pick, ranges, setRanges }) {
  // This takes longer than everything else, so it waits for the first plot, and until the sliders stop moving.
  const calm = useDebounced(data, 80, null);
  return useMemo(() => calm && html`<${Listed} data=${calm} pick=${pick} ranges=${ranges} setRanges=${setRanges} />`, [calm, ranges]);
}

function Listed({ data, pick, ranges, setRanges }) {
  const { formats, axes, found, chosen, confirmation } = data;
  const best = found.slice(0, ROWS);
  const figures = at => {
    const finalist = finalistOf(confirmation, formats.format[at]);
    if (finalist) return [percent(finalist.accuracy), '–', `confirmation: ${finalist.decision}`, time(finalist.time_us), '–', bytes(finalist.bytes)];
    return [
      percent(formats.accuracy[at]), interval(formats.accuracy_low[at], formats.accuracy_high[at]) || '–',
      formats.accuracy[at] == null ? '–' : basis(formats, at),
      time(formats.time_us[at]) + (formats.doubtful[at] ? '?' : ''), time(formats.latency_us[at]), bytes(formats.bytes[at]),
    ];
  };
  const row = at => [
    html`<button type="button" class="link" aria-pressed=${at === chosen} onClick=${() => pick(at)}>${formats.format[at]}</button>`,
    ...figures(at),
  ];
  const table = useMemo(() => best.length > 0 && html`<${Table} caption=${`Best ${best.length} of ${found.length.toLocaleString()} formats within the budgets`} shown
    heads=${['format', '>accuracy', '>95 % interval', 'basis', '>time', '>one image', '>bytes']} rows=${best.map(row)} />`, [data]);
  return html`<${Parallel} axes=${axes()} rows=${best} chosen=${chosen} ranges=${ranges} setRanges=${setRanges} />${table}`;
}

/** The outline of the view while the formats load. It uses the same fonts and controls, which are slow to lay out for the first time. */
const Loading = ({ id }) => html`<p class="unseen" role="status">Loading formats…</p>
  <div class="loading" inert>
    <section class="limits">${['time', 'bytes', 'accuracy'].map(name => html`<${BlankLimit} name=${name} />`)}</section>
    <section>
      <p class="pending"><b class="format">…</b> has an estimated accuracy of <b>…</b> <span>(loading)</span></p>
      <div class="heading next"><p class="quiet">The same query on the command line: <code>imgcalc explore ${id} …</code></p></div>
    </section>
    <section>
      <div class="heading">
        <h2>Accuracy of all formats</h2>
        <div class="choice"><button type="button" disabled>Time</button><button type="button" disabled>Bytes</button></div>
      </div>
      <div class="plot formats"></div>
    </section>
  </div>`;

const number = text => (text == null ? undefined : Number(text));

export function Explore({ id, build, reload, query }) {
  const place = `builds/${encodeURIComponent(id)}`;
  // Formats come best first, and change only when results arrive.
  const { value: data, problem } = useLive(`${place}/ranked?results=${build.tasks_done}`, 0);
  const [limits, setLimits] = useState(() => Object.fromEntries(Object.keys(LIMITS).map(name => [name, number(query.get(name))])));
  const [ranges, setRanges] = useState(() => parseRanges(query.get('ranges')));
  const [cost, setCost] = useState(query.get('over') === 'bytes' ? 'bytes' : 'time');
  const chart = useLive(`${place}/charts/accuracy?over=${cost}&results=${build.tasks_done}`, 0);
  const [picked, setPicked] = useState(query.get('format'));
  useAddress({ ...limits, ranges: rangesText(ranges), over: cost === 'bytes' ? 'bytes' : '', format: picked });
  const formats = data?.formats.format.length > 0 ? data.formats : null;
  const axesOf = useAxes(() => axes(formats), [formats]);
  const isRanged = Object.keys(ranges).length > 0;
  const found = useMemo(() => (formats ? admitted(formats, limits).filter(isRanged ? selects(axesOf(), ranges) : () => true) : []), [formats, limits, ranges]);
  const isOpen = !isRanged && Object.values(limits).every(limit => limit === undefined);
  const at = formats ? formats.format.indexOf(picked ?? (isOpen ? build.confirmed : null)) : -1;
  const chosen = at >= 0 ? at : found[0];
  const best = useMemo(() => ({ formats, axes: axesOf, found, chosen, confirmation: data?.confirmation }), [found, chosen]);
  const pick = useCallback(at => setPicked(formats.format[at]), [formats]);
  if (!data && !problem) return html`<${Summary} id=${id} build=${build} reload=${reload} /><${Loading} id=${id} />`;
  // The build of a model has a confirmation, but no profiled formats.
  if (!formats && build.lead) {
    return html`<${Trouble} problem=${problem} /><${Summary} id=${id} build=${build} reload=${reload} />
      ${build.tried
        ? html`<section><h2>What was tried</h2><${Table} caption="What was tried" ...${build.tried} /></section>`
        : html`<${Chart} heading="Formats and ordinary files" path=${`${place}/charts/design?results=${build.tasks_done}`} />`}
      <p class="quiet"><a href=${`api/${place}/report`} target="_blank" rel="noopener">Full report</a></p>`;
  }
  if (!formats) {
    return html`<${Trouble} problem=${problem} />${data && html`<${Empty}>No format has been measured yet. <a href=${`#/build/${encodeURIComponent(id)}/progress`}>View progress.</a></${Empty}>`}`;
  }
  const reference = data.baselines.find(baseline => baseline.files === data.reference);
  const flags = Object.entries(LIMITS).flatMap(([name, { flag, base }]) => (limits[name] === undefined ? [] : [`--${flag} ${limits[name]}${base}`]));
  const set = name => value => {
    setPicked(null);
    setLimits(limits => ({ ...limits, [name]: value }));
  };
  const select = ranges => {
    setPicked(null);
    setRanges(ranges);
  };
  const refine = async () => {
    const { known } = await post(`${place}/refine`, { bucket: formats.bucket[chosen] });
    if (known) throw new Problem('This has already been requested. “Progress” shows what remains to be done.');
    reload();
  };
  const hasLimit = name => formats[LIMITS[name].column].some(value => value != null);
  return html`<${Trouble} problem=${problem} />
    <${Summary} id=${id} build=${build} reload=${reload} />
    <section class="limits" aria-label="Budgets">
      ${Object.keys(LIMITS).filter(hasLimit).map(name => html`<${Limit} key=${name} name=${name} values=${formats[LIMITS[name].column]} value=${limits[name]} set=${set(name)} />`)}
    </section>
    <section>
      ${chosen === undefined
        ? html`<p class="answer" aria-live="polite">No format meets these budgets${isRanged ? ' within the selected ranges' : ''}. Relax one of them.</p>`
        : html`<${Sentence} formats=${formats} at=${chosen} name=${shortName(build.names, formats.format[chosen])} reference=${reference} confirmation=${data.confirmation} />`}
      <div class="heading next">
        <p class="quiet">${isRanged ? 'The same budgets, without the selected ranges,' : 'The same query'} on the command line:
          ${' '}<code>imgcalc explore ${id}${(flags.length > 0 ? flags : ['--all']).map(flag => html` <span>${flag}</span>`)}</code></p>
        ${chosen !== undefined && formats.accuracy[chosen] != null && !formats.measured[chosen] && !formats.scored[chosen] &&
          html`<${Action} run=${refine} title="Trains formats in the same bucket">Measure instead of predicting</${Action}>`}
      </div>
    </section>
    ${hasLimit('accuracy') && html`<section>
      <div class="heading">
        <h2>Accuracy of all formats</h2>
        <div class="choice" role="group" aria-label="Horizontal axis">
          <button type="button" aria-pressed=${cost === 'time'} onClick=${() => setCost('time')}>Time</button>
          <button type="button" aria-pressed=${cost === 'bytes'} onClick=${() => setCost('bytes')}>Bytes</button>
        </div>
      </div>
      <${Trouble} problem=${problem ? null : chart.problem} />
      <${Scatter} chart=${chart.value} names=${formats.format} admitted=${found} chosen=${chosen} pick=${pick} />
    </section>`}
    ${formats.scored.includes(true) && html`<${Chart} heading="Formats and ordinary files" path=${`${place}/charts/design?results=${build.tasks_done}`} />`}
    ${/-q.*-t/.test(formats.format[chosen]) && html`<${Chart} heading="What the task needs" path=${`charts/table?format=${formats.format[chosen]}`} />`}
    ${chosen !== undefined && html`<${Images} id=${id} build=${build} format=${formats.format[chosen]} />`}
    <section>
      <h2>What the best formats have in common</h2>
      <${Best} data=${best} pick=${pick} ranges=${ranges} setRanges=${select} />
      ${data.baselines.length > 0 && html`<${Table} caption="Baselines" shown ...${data.baseline_table} />`}
      <p class="quiet">Times were measured on ${data.hardware}, in batches of ${data.batch}.
        ${data.confirmation && " Finalists show the figures of their confirmation. Budgets, charts and all other rows use the search's estimates for the spec's net."}
        ${!hasLimit('energy') && ' Energy was not measured, because the workers could not read their energy counters.'}
        ${formats.doubtful.includes(true) && ' A question mark means that other work was running, so the time may be too long.'}
        ${' '}<a href=${`api/${place}/report`} target="_blank" rel="noopener">Full report</a></p>
    </section>`;
}
