// A budget: a slider below a histogram of all formats, and the same value as text.

import { bytes, energy, percent, time } from './parts.js';
import { html, useMemo, useState } from './vendor.js';

/** Number of slider steps. The last step (for accuracy, the first) means no limit. */
const STEPS = 200;
const BARS = 40;

/** For each budget: its column in the format data, its `imgcalc explore` option, and the units that it accepts. */
export const LIMITS = {
  time: {
    title: 'Time per image, at most', column: 'time_us', flag: 'time', text: time, units: { us: 1, µs: 1, ms: 1e3, s: 1e6 }, base: 'us', example: '50us',
  },
  bytes: {
    title: 'Bytes per image, at most', column: 'bytes', flag: 'space', text: bytes, units: { b: 1, kib: 1024, kb: 1000, mib: 1 << 20 }, base: 'B', example: '300B',
  },
  energy: {
    title: 'Energy per image, at most', column: 'energy_uj', flag: 'energy', text: energy, units: { uj: 1, µj: 1, mj: 1e3, j: 1e6 }, base: 'uJ', example: '2mJ',
  },
  accuracy: {
    title: 'Accuracy, at least', column: 'accuracy', flag: 'min-accuracy', text: percent, units: { '%': 100, '': 1 }, base: '', isLeast: true, example: '85%',
  },
};

/** Reads a number with a unit. `undefined` stands for no limit, and `null` for invalid text. */
function parse(text, { units, isLeast }) {
  if (text.trim() === '' || text === 'any') return undefined;
  const [, number, unit] = text.trim().toLowerCase().match(/^([\d.]+)\s*([a-zµ%]*)$/) ?? [];
  if (!(number > 0 && Object.hasOwn(units, unit))) return null;
  // Divide, as the command line does: 57 * 0.01 would be greater than 0.57.
  const value = isLeast ? number / units[unit] : number * units[unit];
  return isLeast && value > 1 ? null : value;
}

/** Rounds to three significant digits, in the direction that keeps the original value within the limit. */
function rounded(value, isLeast) {
  const digit = 10 ** (Math.floor(Math.log10(value || 1)) - 2);
  return Number(((isLeast ? Math.floor : Math.ceil)(value / digit + (isLeast ? 1e-9 : -1e-9)) * digit).toPrecision(12));
}

/** Stands in for a budget until the formats arrive. */
export const BlankLimit = ({ name }) => html`<div class="limit">
  <label>${LIMITS[name].title}</label><input type="text" value="…" disabled /><svg></svg><input type="range" disabled /></div>`;

export function Limit({ name, values, value, set }) {
  const limit = LIMITS[name];
  const { isLeast } = limit;
  const [typed, setTyped] = useState(null);
  const [to, from] = isLeast ? [x => x, x => x] : [Math.log, Math.exp];
  const { low, span, bars } = useMemo(() => {
    const known = values.filter(value => value != null).map(to);
    const [low, high] = known.length > 0 ? [Math.min(...known), Math.max(...known)] : [0, 1];
    const span = high - low || 1;
    const counts = new Array(BARS).fill(0);
    known.forEach(value => counts[Math.min(BARS - 1, Math.floor((BARS * (value - low)) / span))]++);
    const most = Math.max(1, ...counts);
    const bars = counts.map((count, at) => `M${at + 0.5} 10V${10 - (10 * count) / most}`);
    return { low, span, bars };
  }, [values]);
  const any = isLeast ? 0 : STEPS;
  const step = value === undefined ? any : Math.round((STEPS * (to(value) - low)) / span);
  const text = value === undefined ? 'any' : limit.text(value);
  // The bars and the part of the track that meet the budget are coloured.
  const share = Math.min(1, Math.max(0, step / STEPS));
  const within = isLeast ? bars.slice(Math.round(share * BARS)) : bars.slice(0, Math.round(share * BARS));
  const slide = event => {
    const step = Number(event.target.value);
    set(step === any ? undefined : rounded(from(low + (span * step) / STEPS), isLeast));
  };
  const isWrong = typed !== null && parse(typed, limit) === null;
  const type = () => {
    if (typed === null || isWrong) return;
    set(parse(typed, limit));
    setTyped(null);
  };
  return html`<div class="limit">
    <label for=${name}>${limit.title}</label>
    <input type="text" aria-label=${`${limit.title}, as text`} value=${typed ?? text} aria-invalid=${isWrong ? 'true' : null}
      aria-describedby=${isWrong ? `${name}-wrong` : null} onInput=${event => setTyped(event.target.value)} onChange=${type}
      onKeyDown=${event => event.key === 'Escape' && setTyped(null)} />
    <svg viewBox=${`0 0 ${BARS} 10`} preserveAspectRatio="none" aria-hidden="true">
      <path d=${bars.join('')} /><path class="within" d=${within.join('')} /></svg>
    <input id=${name} type="range" min="0" max=${STEPS} value=${step} aria-valuetext=${text} onInput=${slide}
      class=${isLeast ? 'least' : null} style=${{ '--share': share }} />
    ${isWrong && html`<small id=${`${name}-wrong`}>Enter a value such as ${limit.example}, or “any”.</small>`}
  </div>`;
}
