// Parallel coordinates: each line is a row of a table, and a range on an axis selects rows.

import { html, useMemo, useRef } from './vendor.js';

export const written = value =>
  typeof value === 'number' ? Number(value.toPrecision(3)).toString() : Array.isArray(value) ? value.join('-') : String(value);

/**
 * Places values on an axis from 0 to 1: numbers on a linear scale, or a logarithmic one if they span a wide range;
 * anything else in alphabetical order. `place` and `value` convert between values and positions.
 * @param {{ name: string, values: any[], text?: (value: any) => string }} axis with one value per row, or null
 */
function placed({ name, values, text = written }) {
  const known = [...new Set(values.filter(value => value != null))];
  if (known.length > 0 && known.every(value => typeof value === 'number')) {
    const [low, high] = [Math.min(...known), Math.max(...known)];
    const isLog = low > 0 && high / low > 20;
    const [to, from] = isLog ? [Math.log, Math.exp] : [x => x, x => x];
    const span = to(high) - to(low);
    const place = value => (value == null ? NaN : span ? (to(value) - to(low)) / span : 0.5);
    const value = place => Number(from(to(low) + place * span).toPrecision(12));
    return { name, places: values.map(place), place, value, text, step: 0.05 };
  }
  const all = [...new Set(known.map(text))].sort();
  const last = all.length - 1;
  const place = value => (value == null ? NaN : last < 1 ? 0.5 : all.indexOf(text(value)) / last);
  // `end` is 0 for the lower end of a range and 1 for the upper one. Both move inwards to the nearest label.
  const value = (place, end) => all[end ? Math.floor(place * last + 1e-3) : Math.ceil(place * last - 1e-3)] ?? '';
  return { name, places: values.map(place), place, value, text: String, step: Math.max(0.05, 1 / last) };
}

/**
 * Returns a function that gives the axes with the positions of all rows. They are computed when they are first needed.
 * @param {any[]} inputs what the values depend on
 */
export function useAxes(make, inputs) {
  return useMemo(() => {
    let axes;
    return () => (axes ??= make().map(placed));
  }, inputs);
}

/**
 * The lowest and highest selected values, by axis name. They stay the same when new rows change the ends of the axis.
 * @typedef {Record<string, [number, number] | [string, string]>} Ranges
 */

/** Returns a function that tests whether a row lies within all ranges. @param {Ranges} ranges */
export function selects(axes, ranges) {
  const chosen = axes.filter(axis => ranges[axis.name]).map(axis => [axis.places, ...ranges[axis.name].map(axis.place)]);
  // An unknown position is outside every range.
  return at => chosen.every(([places, low, high]) => places[at] >= low - 1e-9 && places[at] <= high + 1e-9);
}

/** Converts ranges to and from text for the address. */
export const rangesText = ranges => Object.entries(ranges).map(([name, ends]) => [name, ...ends].join('~')).join('~~');
export const parseRanges = text =>
  Object.fromEntries((text || '').split('~~').filter(Boolean).map(range => {
    const [name, ...ends] = range.split('~');
    return [name, ends.map(end => (Number.isNaN(Number(end)) ? end : Number(end)))];
  }));

const [WIDTH, HEIGHT, TOP, BOTTOM] = [960, 250, 42, 22];
const y = share => TOP + (1 - share) * (HEIGHT - TOP - BOTTOM);
// Rounded, so that a step up and a step down cancel out exactly.
const clamped = share => Math.min(1, Math.max(0, Number(share.toFixed(6))));

/** One axis. Dragging along it selects a range, and so do the arrow keys. `range` and `set` use positions, not values. */
function Axis({ axis, x, range, set }) {
  const start = useRef(null);
  const [low, high] = range ?? [0, 1];
  const at = place => axis.text(axis.value(place));
  const share = event => {
    const { top, height } = event.currentTarget.getBoundingClientRect();
    const share = clamped(1 - (event.clientY - top) / height);
    // The ends are hard to hit.
    return Math.abs(share - 0.5) > 0.47 ? Math.round(share) : share;
  };
  const drag = event => {
    if (start.current === null) return;
    const now = share(event);
    set([Math.min(start.current, now), Math.max(start.current, now)]);
  };
  const drop = event => {
    if (start.current !== null && Math.abs(share(event) - start.current) < 0.02) set(null);
    start.current = null;
  };
  const press = event => {
    const step = { ArrowUp: axis.step, ArrowDown: -axis.step }[event.key];
    if (event.key === 'Escape') set(null);
    if (!step) return;
    event.preventDefault();
    const next = event.shiftKey ? [low, clamped(Math.max(low, high + step))] : [clamped(Math.min(high, low + step)), high];
    set(next[0] === 0 && next[1] === 1 ? null : next);
  };
  return html`<g class=${range ? 'ranged' : ''}>
    <line x1=${x} x2=${x} y1=${y(0)} y2=${y(1)} />
    ${range && html`<rect class="range" x=${x - 6} width="12" y=${y(high)} height=${Math.max(2, y(low) - y(high))} />`}
    <text class="name" x=${x} y="13">${axis.name}</text>
    <text class="end" x=${x} y=${TOP - 10}>${at(high)}</text>
    <text class="end" x=${x} y=${HEIGHT - 6}>${at(low)}</text>
    <rect class="touch" x=${x - 22} width="44" y=${y(1)} height=${y(0) - y(1)} tabindex="0" role="slider" aria-orientation="vertical"
      aria-label=${`Range of ${axis.name}`} aria-valuemin="0" aria-valuemax="100" aria-valuenow=${Math.round(100 * low)}
      aria-valuetext=${`${at(low)} to ${at(high)}`} onKeyDown=${press} onPointerMove=${drag} onPointerUp=${drop}
      onPointerDown=${event => {
        event.currentTarget.setPointerCapture(event.pointerId);
        start.current = share(event);
      }} />
  </g>`;
}

/**
 * @param {{ axes: any[], rows: number[], chosen?: number, ranges: Ranges, setRanges: (ranges: Ranges) => void,
 *   strength?: (row: number) => number }} props `rows` are the rows to draw; `strength` is a line's intensity, from 0 to 1
 */
export function Parallel({ axes, rows, chosen, ranges, setRanges, strength = () => 0.3 }) {
  const x = at => 80 + (at * (WIDTH - 160)) / Math.max(1, axes.length - 1);
  const line = row =>
    axes.flatMap(({ places }, at) => (Number.isNaN(places[row]) ? [] : [`${x(at).toFixed()} ${y(places[row]).toFixed(1)}`])).join('L');
  const set = ({ name, place, value }) => range => {
    const { [name]: _, ...others } = ranges;
    // The ends of a range between two neighbouring labels are the wrong way round. Swapping them selects both labels.
    const ends = range?.map(value);
    setRanges(ends ? { ...others, [name]: place(ends[0]) > place(ends[1]) ? ends.reverse() : ends } : others);
  };
  return html`<div class="scroll"><svg class="parallel" viewBox=${`0 0 ${WIDTH} ${HEIGHT}`} role="group" aria-label="Parallel coordinates. Each line is a row of the table below.">
    ${rows.toSorted((a, b) => (a === chosen) - (b === chosen)).map(row => html`<path class=${row === chosen ? 'chosen' : ''} style=${{ strokeOpacity: row === chosen ? 1 : 0.25 + 0.6 * strength(row) }} d=${`M${line(row)}`} />`)}
    ${axes.map((axis, at) => html`<${Axis} key=${axis.name} axis=${axis} x=${x(at)} range=${ranges[axis.name]?.map(end => clamped(axis.place(end)))} set=${set(axis)} />`)}
  </svg></div>
  <p class="quiet">Drag along an axis to select a range, and click the axis to clear it. The arrow keys move the lower end of the range;
    hold Shift to move the upper end.</p>`;
}
