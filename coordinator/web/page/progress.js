// The progress of a build: stages, workers, running tasks and trainings.

import { post, useLive } from './api.js';
import { Action, bytes, duration, Empty, Meter, Name, percent, period, Table } from './parts.js';
import { Curves, DRAWN, DRAWN_LIVE, Key } from './plot.js';
import { html, useState } from './vendor.js';

const STAGES = {
  profile: 'Measure times and sizes', embedding: 'Embed formats', design: 'Design formats', columns: 'Make columns', chain: 'Train the chain',
  nets: 'Search for nets', trials: 'Search for hyper-parameters', compared: 'Compare strategies', baseline: 'Train baselines',
  confirm: 'Confirm the answer', final: 'Train for deployment',
};

/** The buttons that change the state of a build. */
export function Controls({ id, build, reload }) {
  const change = what => post(`builds/${encodeURIComponent(id)}/${what}`).then(reload);
  const isOpen = ['running', 'paused'].includes(build.state);
  const failed = build.quarantined === 1 ? '1 abandoned task' : `${build.quarantined} abandoned tasks`;
  return html`<div class="actions">
    ${build.state === 'running' && html`<${Action} run=${() => change('pause')}>Pause</${Action}>`}
    ${['paused', 'cancelled'].includes(build.state) && html`<${Action} run=${() => change('resume')}>Resume</${Action}>`}
    ${isOpen && html`<${Action} run=${() => change('cancel')} confirm=${`Cancel ${id}? Its results are kept, and it can be resumed.`}>Cancel</${Action}>`}
    ${build.quarantined > 0 && html`<${Action} run=${() => change('retry')}>Retry ${failed}</${Action}>`}
  </div>`;
}

export function Progress({ id, build, reload }) {
  const live = build.running.filter(task => task.curve.length > 0).slice(0, DRAWN_LIVE);
  return html`<section>
      <${Controls} id=${id} build=${build} reload=${reload} />
      <ul class="stages">${build.stages.map(stage => html`<li key=${stage.stage}>
        <span>${STAGES[stage.stage] ?? stage.stage}</span>
        <${Meter} done=${stage.done} all=${stage.all} label=${STAGES[stage.stage] ?? stage.stage} />
        <span class="number">${stage.done.toLocaleString()}/${stage.all.toLocaleString()}</span></li>`)}</ul>
      <p class="quiet">${[
        build.state === 'running' && build.seconds_left >= 1 && `About ${duration(build.seconds_left)} left.`,
        ...build.cost_facts.map(([label, words]) => `${label[0].toUpperCase()}${label.slice(1)}: ${words}.`),
        `${bytes(build.bytes_read)} read.`,
        build.state === 'running' && build.pause_seconds > 30 && `This build is large, so it is updated only every ${duration(build.pause_seconds)}.`,
      ].filter(Boolean).join(' ')}</p>
      ${build.left_out && html`<p class="quiet">Left out: ${build.left_out}.</p>`}
      ${build.waits_for && html`<p class="trouble">Waiting for ${build.waits_for}.</p>`}
      ${build.missing.length > 0 && html`<div class="trouble"><b>Missing</b><ul>${build.missing.map(missing => html`<li>${missing}</li>`)}</ul></div>`}
    </section>
    <section><h2>Running now</h2><${Running} running=${build.running} live=${live} /></section>
    <section><h2>Trainings</h2><${Trainings} build=${build} live=${live} /></section>
    <section><h2>Workers</h2><${Work} id=${id} build=${build} /></section>`;
}

const PERIODS = [['', 'whole build'], ['3600', 'last hour'], ['600', 'last 10 minutes']];

/** What each worker did over time. Idle workers come first. */
function Work({ id, build }) {
  const [span, setSpan] = useState('');
  const query = span && `?last_seconds=${span}`;
  const { value } = useLive(`builds/${encodeURIComponent(id)}/workers${query}`, build.state === 'running' ? 2 : 0);
  if (!value) return null;
  if (value.rows.length === 0) return html`<${Empty}>No worker has done anything yet.</${Empty}>`;
  const { from_ms: from, until_ms: until, workers } = value;
  const runs = build.state === 'running';
  const bars = (all, kind) => all.length > 0 && html`<path class=${kind} d=${all.map(([from, until]) => `M${from} 5H${until}`).join('')} />`;
  const row = ({ worker, doing, last_ms: last, busy, done, failed }) => [
    html`<a href=${`#/build/${encodeURIComponent(id)}/tasks?text=${encodeURIComponent(worker)}`}><${Name} of=${worker} /></a>`,
    html`<svg class="work" viewBox="0 0 1000 10" preserveAspectRatio="none" aria-hidden="true">${bars(done, 'done')}${bars(failed, 'failed')}</svg>`,
    busy == null ? '–' : `${Math.round(100 * busy)} %`,
    ...(runs ? [{
      nothing: html`<span class="state idle">idle</span>${last && ` for ${duration(Math.max(0, until - last) / 1000)}`}`,
      work: 'busy', other_work: 'working on another build', gone: 'gone',
    }[doing] ?? '–'] : []),
  ];
  const facts = [`${workers.all} ${workers.all === 1 ? 'worker' : 'workers'}`, runs && `${workers.busy} busy, ${workers.idle} idle`];
  return html`<div class="filters">
      <label>Show <select value=${span} onChange=${event => setSpan(event.target.value)}>
        ${PERIODS.map(([seconds, name]) => html`<option value=${seconds}>${name}</option>`)}</select></label>
      <span>${facts.filter(Boolean).join(': ')}</span>
    </div>
    <${Table} caption="Tasks of each worker over time" heads=${['worker', period(from, until), '>busy', ...(runs ? ['now'] : [])]} rows=${value.rows.map(row)} />
    <p class="quiet">Each bar is a task, or several short ones in a row. Thin orange ones failed. ${workers.all > value.rows.length && `These are the first ${value.rows.length} workers.`}</p>`;
}

function Running({ running, live }) {
  if (running.length === 0) return html`<${Empty}>No task is running.</${Empty}>`;
  const row = task => [
    html`<${Name} of=${task.worker} />`,
    html`${live.includes(task) && html`<${Key} at=${live.indexOf(task)} isLive />`}${task.what}`,
    task.epochs ? html`<${Meter} done=${task.epoch} all=${task.epochs} label=${`Epochs of ${task.what}`} /> ${task.epoch}/${task.epochs}` : '–',
    task.loss == null ? '–' : task.loss.toFixed(3),
    percent(task.accuracy),
    task.images_per_second ? Math.round(task.images_per_second).toLocaleString() : '–',
  ];
  return html`<${Table} caption="Running tasks" heads=${['worker', 'task', 'epoch', '>loss', '>accuracy', '>images/s']} rows=${running.map(row)} />`;
}

function Trainings({ build: { chain, trainings, start }, live }) {
  const lines = [
    ...chain.slice(0, DRAWN).map((link, at) => ({ at, title: link.format, points: link.curve.map(point => [point.epoch, point.accuracy]) })),
    ...live.map((task, at) => ({ at, title: task.what, points: task.curve, isLive: true })),
  ];
  if (lines.length === 0) return html`<${Empty}>No training has completed an epoch.</${Empty}>`;
  const row = (link, at) => [
    html`${at < DRAWN && html`<${Key} at=${at} />`}${link.format}`, link.parent ?? start, percent(link.accuracy), duration(link.seconds), bytes(link.bytes_read),
  ];
  const caption = chain.length < trainings ? `Best ${chain.length} of ${trainings.toLocaleString()} finished trainings` : 'Finished trainings, best first';
  return html`<${Curves} lines=${lines} />
    ${live.length > 0 && html`<p class="quiet">Thick lines are running trainings.</p>`}
    ${chain.length > 0 && html`<${Table} caption=${caption} shown heads=${['format', 'started from', '>accuracy', '>time', '>read']} rows=${chain.map(row)} />`}`;
}
