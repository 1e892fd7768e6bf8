// The frame around all views. The address after `#` names the view and its state, so views can be shared as links.

import { begin, useLive } from './api.js';
import { Builds, NewBuild, Workers } from './builds.js';
import { Explore } from './explore.js';
import { Job } from './job.js';
import { Trouble } from './parts.js';
import { Progress } from './progress.js';
import { Search } from './search.js';
import { Log, Tasks } from './tasks.js';
import { html, render, useEffect, useState } from './vendor.js';
import { Winner } from './winner.js';

const VIEWS = {
  '': ['Formats', Explore], progress: ['Progress', Progress], search: ['Search', Search], tasks: ['Tasks', Tasks], log: ['Log', Log],
};
const JOB_VIEWS = { '': ['Progress', Job], log: VIEWS.log };

/** The parts of the address: `#/build/ID/tasks?state=done`. */
function read() {
  const [path, query] = location.hash.replace(/^#\/?/, '').split('?');
  return { parts: path.split('/').map(decodeURIComponent), query: new URLSearchParams(query) };
}

function Build({ id, view, query }) {
  const build = useLive(`builds/${encodeURIComponent(id)}/brief`, 1);
  const searchViews = build.value?.has_winner ? { ...VIEWS, '': ['Answer', Winner] } : VIEWS;
  const views = build.value?.kind ? JOB_VIEWS : searchViews;
  const [, View] = views[view] ?? views[''];
  const link = name => `#/build/${encodeURIComponent(id)}${name && `/${name}`}`;
  const hasSearch = build.value?.search || build.value?.nets;
  const tabs = Object.entries(views).filter(([name]) => name !== 'search' || hasSearch).map(
    ([name, [title]]) => html`<a href=${link(name)} aria-current=${name === view ? 'page' : null}>${title}</a>`,
  );
  const state = build.value && html`<span class=${`state ${build.value.state}`}>${build.value.state}</span>`;
  const failed = build.value?.quarantined > 0 &&
    html`<a class="state quarantined" href=${`${link('tasks')}?state=quarantined`}>${build.value.quarantined.toLocaleString()} abandoned</a>`;
  // Each new address comes with a new `query` object. As the key, it resets the view to the state in the address.
  return html`<header class="build"><h1>${id} ${state} ${failed}</h1><nav aria-label="Build">${tabs}</nav></header>
    <${Trouble} problem=${build.problem} />
    ${build.value?.refused && html`<p class="trouble">This build cannot be done: ${build.value.refused}</p>`}
    ${build.value?.reason && html`<p class="trouble">This build has ${build.value.state}: ${build.value.reason}</p>`}
    ${build.value?.group_warning && html`<p class="trouble" role="status">Warning: ${build.value.group_warning}</p>`}
    ${build.value?.worker_warnings?.map(warning => html`<p class="trouble" role="status">Warning: ${warning}</p>`)}
    ${build.value && html`<${View} key=${query} id=${id} build=${build.value} reload=${build.reload} query=${query} />`}`;
}

function App() {
  const [address, setAddress] = useState(read);
  useEffect(() => {
    const changed = () => setAddress(read());
    addEventListener('hashchange', changed);
    return () => removeEventListener('hashchange', changed);
  }, []);
  const [first, id, view = ''] = address.parts;
  useEffect(() => {
    document.title = [id, 'Image Calculator'].filter(Boolean).join(' · ');
    document.querySelector('main')?.focus({ preventScroll: true });
  }, [first, id, view]);
  const top = (to, name) => html`<a href=${`#/${to}`} aria-current=${first === to ? 'page' : null}>${name}</a>`;
  const page = {
    build: () => html`<${Build} key=${id} id=${id} view=${view} query=${address.query} />`,
    workers: () => html`<${Workers} />`,
    new: () => html`<${NewBuild} />`,
  }[first];
  return html`<a class="skip" href="#main" onClick=${event => {
    event.preventDefault();
    document.querySelector('main').focus();
  }}>Skip to content</a>
    <nav class="top" aria-label="Main"><b><img src="icon.svg" alt="" /><span>Image Calculator</span></b>${top('', 'Builds')}${top('workers', 'Workers')}${top('new', 'New build')}</nav>
    <main id="main" tabindex="-1">${page ? page() : html`<${Builds} />`}</main>`;
}

// Opening a new link in the same tab changes only the part after `#`, so the browser does not reload the page.
addEventListener('hashchange', () => location.hash.startsWith('#token=') && location.reload());

const app = document.getElementById('app');
begin().then(
  () => render(html`<${App} />`, app),
  problem => render(html`<main><h1>Image Calculator</h1><${Trouble} problem=${problem} /></main>`, app),
);
