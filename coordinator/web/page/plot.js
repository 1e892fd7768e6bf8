// Plots on a canvas: uPlot draws axes and curves, and this file draws the dots. Below each plot is a table of the best results.

import { percent } from './parts.js';
import { html, uPlot, useEffect, useLayoutEffect, useMemo, useRef, useState } from './vendor.js';

const colour = name => getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim();

/** Least distance in pixels between two labels on the horizontal axis. */
const LABEL_WIDTH = 58;

/** Ticks as logarithms, as many as fit in `width` pixels: at powers of two for bytes, and at round numbers otherwise. */
function ticks(low, high, width, isBinary) {
  const least = (LABEL_WIDTH * (high - low)) / width;
  const ladders = isBinary
    ? [[2, [1, 1.25, 1.5, 1.75]], [2, [1]], [4, [1]], [32, [1]], [1024, [1]]]
    : [[10, [1, 1.5, 2, 3, 4, 5, 6, 8]], [10, [1, 2, 5]], [10, [1, 3]], [10, [1]], [1000, [1]]];
  const ladder = ([base, steps]) => {
    const [found, stride] = [[], Math.log10(base)];
    for (let power = Math.floor(low / stride); power * stride <= high; power++) found.push(...steps.map(step => power * stride + Math.log10(step)));
    return found.filter(tick => tick >= low && tick <= high);
  };
  return ladders.map(ladder).find(all => all.every((tick, at) => at === 0 || tick - all[at - 1] >= least)) ?? [];
}

/** A value on an axis needs no zeros after the point. */
const short = text => text.replace(/[\d.]+/, Number);

const FONT = '12px system-ui, sans-serif';

const axis = (label, values, more = {}) => ({
  label,
  labelSize: 24,
  font: FONT,
  labelFont: FONT,
  stroke: () => colour('quiet'),
  grid: { stroke: () => colour('rule'), width: 1 },
  ticks: { show: false },
  values: (_, splits) => splits.map(values),
  ...more,
});

const shortPercent = share => `${+(100 * share).toFixed(1)} %`;

/** Keeps a plot in an element: as wide as its container and in the theme's colours. Changing `inputs` recreates the plot. */
function usePlot(make, inputs, height) {
  const box = useRef();
  const plot = useRef();
  useLayoutEffect(() => {
    const width = () => box.current.clientWidth;
    const made = make();
    const chart = new uPlot(
      { width: width(), height, padding: [16, 14, 0, 0], legend: { show: false }, cursor: { drag: { x: false, y: false }, points: { show: false } }, ...made.options },
      made.data,
      box.current,
    );
    plot.current = chart;
    const sized = new ResizeObserver(() => width() !== chart.width && chart.setSize({ width: width(), height }));
    sized.observe(box.current);
    const theme = matchMedia('(prefers-color-scheme: dark)');
    const redraw = () => chart.redraw(false, true);
    theme.addEventListener('change', redraw);
    return () => {
      theme.removeEventListener('change', redraw);
      sized.disconnect();
      chart.destroy();
    };
  }, inputs);
  return [box, plot];
}

/** Maximum distance in pixels between the pointer and the point that it selects. */
const NEAR = 18;

/** Cached pixels of previously drawn dots. */
const DOTS = new Map();

/** The visible pixels of a dot or a ring, each with its row and column in a square. */
function dot(colour, radius, isFilled, alpha) {
  const key = [colour, radius, isFilled, alpha].join();
  if (!DOTS.has(key)) {
    const side = 2 * Math.ceil(radius + 2);
    const ctx = Object.assign(document.createElement('canvas'), { width: side, height: side }).getContext('2d');
    ctx.globalAlpha = alpha;
    ctx.fillStyle = ctx.strokeStyle = colour;
    ctx.lineWidth = 1.2 * devicePixelRatio;
    ctx.arc(side / 2, side / 2, radius, 0, 2 * Math.PI);
    isFilled ? ctx.fill() : ctx.stroke();
    const all = [...new Uint32Array(ctx.getImageData(0, 0, side, side).data.buffer)];
    const pixels = all.map((pixel, at) => ({ pixel, row: Math.floor(at / side), column: at % side }));
    DOTS.set(key, { side, pixels: pixels.filter(({ pixel }) => pixel !== 0) });
  }
  return DOTS.get(key);
}

/** The dot of a format, given the colour that shows whether it meets the budgets. */
const formatDot = (ink, isIn, isMeasured) => dot(ink, (isMeasured ? 4 : 2.5) * devicePixelRatio, isMeasured, isIn ? 0.9 : 0.4);

/** Whether a format meets the budgets, and whether it is measured. The most important dots are drawn last, so that nothing covers them. */
const KINDS = [[0, false], [0, true], [1, false], [1, true]];

/** Thousands of dots, drawn together. Copying pixels takes a tenth of the time of drawing circles. */
class Layer {
  constructor(width, height) {
    this.image = new ImageData(width, height);
    this.pixels = new Uint32Array(this.image.data.buffer);
  }

  /** Returns a function that places a dot with its centre at (x, y). Where dots overlap, the more opaque pixel wins. */
  stamp({ side, pixels }) {
    const { image: { width, height }, pixels: all } = this;
    const offsets = Int32Array.from(pixels, ({ row, column }) => row * width + column);
    const colours = Uint32Array.from(pixels, ({ pixel }) => pixel);
    return (x, y) => {
      const [left, top] = [Math.round(x) - side / 2, Math.round(y) - side / 2];
      if (left < 0 || top < 0 || left + side > width || top + side > height) return;
      const start = top * width + left;
      for (let at = 0; at < offsets.length; at++) {
        const place = start + offsets[at];
        // The highest byte is the opacity.
        if (colours[at] >>> 24 >= all[place] >>> 24) all[place] = colours[at];
      }
    };
  }

  drawOn(ctx) {
    const canvas = new OffscreenCanvas(this.image.width, this.image.height);
    canvas.getContext('2d').putImageData(this.image, 0, 0);
    ctx.drawImage(canvas, 0, 0);
  }
}

function around(values, least) {
  const [low, high] = [Math.min(...values), Math.max(...values)];
  const edge = Math.max(0.04 * (high - low), least);
  return [low - edge, high + edge];
}

const LEGEND = [['filled', 'measured'], ['ring', 'predicted'], ['outside', 'outside the budgets'], ['diamond', 'baseline'], ['circled', 'chosen']];

const Legend = () => html`<ul class="legend">${LEGEND.map(([mark, words]) => html`<li><i class=${mark}></i>${words}</li>`)}</ul>`;

const SCATTER_HEIGHT = 360;

/** Stands in for `Scatter` until the formats arrive, and uses the wait to prepare the dots and the font of the axes. */
export function BlankScatter() {
  const canvas = useRef();
  useEffect(() => {
    for (const [isIn, isMeasured] of KINDS) formatDot(colour(isIn ? 'front' : 'other'), isIn, isMeasured);
    const ctx = canvas.current.getContext('2d');
    ctx.scale(devicePixelRatio, devicePixelRatio);
    Object.assign(ctx, { font: FONT, fillStyle: colour('quiet'), textAlign: 'center', textBaseline: 'middle' });
    ctx.fillText('Loading…', 40, 10);
  }, []);
  return html`<div class="blank" style=${{ height: `${SCATTER_HEIGHT}px` }}>
    <canvas ref=${canvas} width=${80 * devicePixelRatio} height=${20 * devicePixelRatio}></canvas></div><${Legend} />`;
}

/**
 * Accuracy against cost, with cost on a logarithmic scale.
 * @param {{
 *   formats: Record<string, any[]>, cost: 'time_us' | 'bytes', label: string, text: (cost: number) => string,
 *   admitted: number[], chosen: number | undefined, baselines: any[], name: (files: string) => string,
 *   pick: (at: number) => void }} props
 */
export function Scatter({ formats, cost, label, text, admitted, chosen, baselines, name, pick }) {
  const [near, setNear] = useState(null);
  const { x, xs, ys } = useMemo(() => {
    const xs = formats[cost].map(Math.log10);
    const known = formats.accuracy.concat(baselines.map(baseline => baseline.accuracy)).filter(one => one != null);
    const x = around(xs.concat(baselines.map(baseline => Math.log10(baseline[cost]))), 0.02);
    return { x, xs, ys: around(known.length ? known : [0, 1], 0.005) };
  }, [formats, cost, baselines]);
  // The plot is not recreated when these change.
  const now = useRef();
  now.current = { formats, cost, label, text, admitted, chosen, baselines, pick, x, xs, ys };
  const drawn = useRef();
  const draw = chart => {
    const { formats, cost, admitted, chosen, baselines, xs } = (drawn.current = now.current);
    const { ctx } = chart;
    const scale = devicePixelRatio;
    const place = (x, y) => [chart.valToPos(x, 'x', true), chart.valToPos(y, 'y', true)];
    const [front, other, jpeg, ink, card] = ['front', 'other', 'jpeg', 'ink', 'card'].map(colour);
    const isIn = new Uint8Array(xs.length);
    admitted.forEach(at => (isIn[at] = 1));
    // Both scales are linear, so two positions determine all the others.
    const [left, top] = place(0, 0);
    const [right, below] = place(1, 1);
    const { accuracy, measured } = formats;
    const layer = new Layer(ctx.canvas.width, ctx.canvas.height);
    const add = (wanted, isMeasured) => {
      const place = layer.stamp(formatDot(wanted ? front : other, wanted, isMeasured));
      for (let at = 0; at < xs.length; at++) {
        if (isIn[at] !== wanted || measured[at] !== isMeasured || accuracy[at] == null) continue;
        place(left + (right - left) * xs[at], top + (below - top) * accuracy[at]);
      }
    };
    ctx.save();
    for (const [wanted, isMeasured] of KINDS) add(wanted, isMeasured);
    layer.drawOn(ctx);
    ctx.fillStyle = ctx.strokeStyle = jpeg;
    ctx.font = `${12 * scale}px system-ui, sans-serif`;
    ctx.lineWidth = 1.2 * scale;
    baselines.forEach((baseline, at) => {
      if (baseline.accuracy == null) return;
      const [x, y] = place(Math.log10(baseline[cost]), baseline.accuracy);
      const side = 6 * scale;
      ctx.beginPath();
      ctx.moveTo(x, y - side);
      ctx.lineTo(x + side, y);
      ctx.lineTo(x, y + side);
      ctx.lineTo(x - side, y);
      ctx.fill();
      if (at > 0) return;
      ctx.textAlign = 'right';
      // An outline in the card's colour keeps the text readable on top of dots.
      const label = [name(baseline.files), x - 1.6 * side, y - 1.2 * side];
      Object.assign(ctx, { strokeStyle: card, lineWidth: 4 * scale, lineJoin: 'round' });
      ctx.strokeText(...label);
      ctx.fillText(...label);
      Object.assign(ctx, { strokeStyle: jpeg, lineWidth: 1.2 * scale });
      ctx.setLineDash([4 * scale, 4 * scale]);
      ctx.beginPath();
      ctx.moveTo(chart.bbox.left, y);
      ctx.lineTo(chart.bbox.left + chart.bbox.width, y);
      ctx.stroke();
      ctx.setLineDash([]);
    });
    if (chosen !== undefined && accuracy[chosen] != null) {
      ctx.strokeStyle = ink;
      ctx.lineWidth = 2 * scale;
      ctx.beginPath();
      ctx.arc(...place(xs[chosen], accuracy[chosen]), 8 * scale, 0, 2 * Math.PI);
      ctx.stroke();
    }
    ctx.restore();
  };
  const nearest = chart => {
    const { formats, xs } = now.current;
    const { left, top } = chart.cursor;
    let [found, least] = [null, NEAR ** 2];
    formats.accuracy.forEach((accuracy, at) => {
      if (accuracy == null) return;
      const dx = chart.valToPos(xs[at], 'x') - left;
      const dy = chart.valToPos(accuracy, 'y') - top;
      if (dx * dx + dy * dy < least) [found, least] = [at, dx * dx + dy * dy];
    });
    return found;
  };
  const make = () => ({
    data: [now.current.x, [null, null]],
    options: {
      scales: { x: { time: false, range: () => now.current.x }, y: { range: () => now.current.ys } },
      axes: [
        axis(() => now.current.label, value => short(now.current.text(Number((10 ** value).toPrecision(10)))), {
          size: 30, splits: (chart, _, low, high) => ticks(low, high, chart.bbox.width / devicePixelRatio, now.current.cost === 'bytes'),
        }),
        axis(undefined, shortPercent, { size: 50 }),
      ],
      series: [{}, { paths: () => null, points: { show: false } }],
      hooks: {
        draw: [draw],
        setCursor: [chart => setNear(chart.cursor.left < 0 ? null : nearest(chart))],
        ready: [chart => chart.over.addEventListener('click', () => {
          const at = nearest(chart);
          if (at != null) now.current.pick(at);
        })],
      },
    },
  });
  const [box, plot] = usePlot(make, [], SCATTER_HEIGHT);
  useLayoutEffect(() => plot.current.setData([x, [null, null]]), [x]);
  // Dots are redrawn after the next paint, so that the sliders and the text above the plot do not wait for them.
  useEffect(() => {
    if (drawn.current?.admitted !== admitted || drawn.current.chosen !== chosen) plot.current.redraw(false, false);
  }, [admitted, chosen]);
  const words = near != null && [formats.format[near], shortPercent(formats.accuracy[near]), formats.measured[near] ? 'measured' : 'predicted', text(formats[cost][near])];
  return html`<div class="plot" ref=${box} role="img" aria-label=${`Accuracy of formats against ${label}. The table below lists the best formats.`}></div>
    <${Legend} />
    <p class="quiet hint">${words ? words.join(' · ') : 'Click a format to see images in it.'}</p>`;
}

/** Maximum number of curves that can be told apart. */
export const DRAWN = 24;

const COLOURS = ['front', 'decode', 'transfer', 'other'];
const DASHES = [[], [7, 3], [2, 3], [9, 3, 2, 3], [4, 4], [14, 4]];

/** Running trainings have one colour and differ only in their dashes. */
export const DRAWN_LIVE = DASHES.length;

/** How the line at this index is drawn. Running and finished trainings are counted separately. */
const look = ({ at, isLive }) => (isLive
  ? { ink: 'ink', width: 3, dash: DASHES[at] }
  : { ink: COLOURS[at % COLOURS.length], width: 1.6, dash: DASHES[Math.floor(at / COLOURS.length)] });

/** A sample of a line that `Curves` draws. */
export function Key(line) {
  const { ink, width, dash } = look(line);
  return html`<svg class="key" viewBox="0 0 24 6" aria-hidden="true">
    <path d="M0 3H24" style=${{ stroke: `var(--${ink})` }} stroke-width=${Math.max(2, width)} stroke-dasharray=${dash.join(' ')} /></svg>`;
}

/** Accuracy over epochs, one line each. @param {{ lines: { at: number, isLive?: boolean, points: [number, number][] }[] }} props */
export function Curves({ lines }) {
  const epochs = [...new Set(lines.flatMap(line => line.points.map(([epoch]) => epoch)))].sort((a, b) => a - b);
  const rows = lines.map(line => {
    const known = new Map(line.points);
    return epochs.map(epoch => known.get(epoch) ?? null);
  });
  const style = line => {
    const { ink, width, dash } = look(line);
    const stroke = () => colour(ink);
    // A curve with one point has no line.
    return { stroke, width, dash, spanGaps: true, points: { show: line.points.length === 1, fill: stroke, size: 7 } };
  };
  const make = () => ({
    data: [epochs, ...rows],
    options: {
      scales: { x: { time: false, range: (_, low, high) => [low - 0.2, Math.max(high, low + 1) + 0.2] } },
      axes: [
        axis('epoch', epoch => (Number.isInteger(epoch) ? epoch : ''), { size: 30, space: 40, incrs: [1, 2, 5, 10, 20, 50, 100, 200, 500] }),
        axis(undefined, shortPercent, { size: 50 }),
      ],
      series: [{}, ...lines.map(style)],
    },
  });
  const [box] = usePlot(make, [JSON.stringify(lines)], 260);
  const live = lines.filter(line => line.isLive).map(({ points }) => ` A running one has ${points.length} points, the last at ${percent(points.at(-1)[1])}.`);
  return html`<h3>Validation accuracy by epoch</h3><div class="plot" ref=${box} role="img" aria-label=${`Validation accuracy of each training by epoch.${live.join('')}`}></div>`;
}
