// The answer of a search within a time. The server writes it with the code of the report, and escapes all text in it.

import { useLive } from './api.js';
import { Trouble } from './parts.js';
import { html } from './vendor.js';

/**
 * @param {{ id: string, build: { tasks_done: number } }} props
 * @returns {unknown}
 */
export function Winner({ id, build }) {
  const place = `builds/${encodeURIComponent(id)}`;
  const { value, problem } = useLive(`${place}/charts/answer?results=${build.tasks_done}`, 0);
  const sections = /** @type {{ html: string } | null} */ (value);
  return html`<${Trouble} problem=${problem} />
    <div class="plot winner" dangerouslySetInnerHTML=${{ __html: sections?.html ?? '' }}></div>
    <p class="quiet"><a href=${`api/${place}/report`} target="_blank" rel="noopener">Full report</a></p>`;
}
