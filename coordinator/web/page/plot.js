// Charts. The server draws them with the code of the report, and escapes all text in them.

import { post, useLive } from './api.js';
import { Marks } from './marks.js';
import { percent, Trouble } from './parts.js';
import { html, useEffect, useLayoutEffect, useRef, useState } from './vendor.js';

/**
 * Accuracy against cost.
 * @param {{ chart?: { html: string }, names: string[], admitted: number[], chosen?: number, pick: (at: number) => void }} props
 *   `admitted`, `chosen` and `at` are places in `names`
 */
export function Scatter({ chart, names, admitted, chosen, pick }) {
  const box = useRef();
  const marks = useRef();
  const [near, setNear] = useState();
  useLayoutEffect(() => {
    box.current.innerHTML = chart?.html ?? '';
    const svg = box.current.querySelector('.drawing svg');
    marks.current = svg && new Marks(svg);
  }, [chart]);
  // This runs after the next paint, so that the sliders and the text above the plot do not wait for it.
  useEffect(() => marks.current?.show(new Set(admitted.map(at => names[at])), names[chosen]), [chart, names, admitted, chosen]);
  const click = event => {
    const at = names.indexOf(marks.current?.nearest(event)?.format);
    if (at >= 0) pick(at);
  };
  return html`<div class="plot formats" ref=${box} onClick=${click} onPointerLeave=${() => setNear()}
      onPointerMove=${event => setNear(marks.current?.nearest(event)?.words)}></div>
    <p class="quiet hint">${near ?? 'Click a format to see images in it. Faded formats are outside the budgets.'}</p>`;
}

/**
 * A section with a chart that does not react.
 * @param {{ heading: string, path: string }} props
 * @returns {unknown}
 */
export function Chart({ heading, path }) {
  const { value, problem } = useLive(path, 0);
  return html`<section><h2>${heading}</h2><${Trouble} problem=${problem} />
    <div class="plot" dangerouslySetInnerHTML=${{ __html: value?.html ?? '' }}></div></section>`;
}

/** Maximum number of curves that can be told apart, of finished and of running trainings. `colours.css` has their looks. */
export const DRAWN = 24;
export const DRAWN_LIVE = 6;

const kind = isLive => (isLive ? 'live' : 'series');

/** A sample of a line that `Curves` draws. */
export const Key = ({ at, isLive }) =>
  html`<svg class="key" viewBox="0 0 24 6" aria-hidden="true"><path class=${`${kind(isLive)}-${at}`} d="M0 3H24" /></svg>`;

/**
 * Accuracy over epochs, one line each.
 * @param {{ lines: { at: number, isLive?: boolean, title: string, points: [number, number][] }[] }} props
 */
export function Curves({ lines }) {
  const [drawn, setDrawn] = useState({ html: '', lines: [] });
  useEffect(() => {
    const stop = new AbortController();
    const curves = lines.map(({ at, isLive, title, points }) => ({ look: { [kind(isLive)]: at }, title, points }));
    post('charts/curves', curves, stop.signal).then(
      chart => stop.signal.aborted || setDrawn({ ...chart, lines }),
      problem => stop.signal.aborted || setDrawn(drawn => ({ ...drawn, problem })),
    );
    return () => stop.abort();
  }, [JSON.stringify(lines)]);
  const live = drawn.lines.filter(line => line.isLive).map(({ points }) => ` A running one has ${points.length} points, the last at ${percent(points.at(-1)[1])}.`);
  return html`<h3>Learning curves</h3><${Trouble} problem=${drawn.problem} />
    <div class="plot" role="group" aria-label=${`Learning curves.${live.join('')}`} dangerouslySetInnerHTML=${{ __html: drawn.html }}></div>`;
}
