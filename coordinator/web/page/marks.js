// Makes the server's chart of formats react: to the budgets, and to the pointer.

/** Maximum distance in pixels between the pointer and the format that it selects. */
const NEAR = 18;

/** @typedef {{ format: string, words: string, x: number, y: number, circle: Element }} Mark */

/** The circles of formats in a chart, and a ring for the chosen one. */
export class Marks {
  /** @param {SVGSVGElement} svg */
  constructor(svg) {
    this.svg = svg;
    /** @type {Mark[]} */
    this.all = [...svg.querySelectorAll('circle:not(.pick)')].map(circle => {
      const words = circle.textContent ?? '';
      const [x, y] = ['cx', 'cy'].map(name => Number(circle.getAttribute(name)));
      return { format: words.slice(0, words.indexOf(':')), words, x, y, circle };
    });
    this.ring = document.createElementNS('http://www.w3.org/2000/svg', 'circle');
    this.ring.setAttribute('class', 'pick');
    svg.append(this.ring);
  }

  /**
   * Fades the formats outside the budgets, and circles the chosen one.
   * @param {Set<string>} admitted
   * @param {string | undefined} chosen
   * @returns {void}
   */
  show(admitted, chosen) {
    for (const { format, circle } of this.all) circle.classList.toggle('outside', !admitted.has(format));
    const mark = this.all.find(({ format }) => format === chosen);
    const place = { cx: mark?.x ?? 0, cy: mark?.y ?? 0, r: mark ? 7.5 : 0 };
    for (const [name, value] of Object.entries(place)) this.ring.setAttribute(name, String(value));
  }

  /**
   * @param {MouseEvent} event
   * @returns {Mark | undefined}
   */
  nearest({ clientX, clientY }) {
    const toScreen = this.svg.getScreenCTM();
    if (!toScreen) return undefined;
    const pointer = new DOMPoint(clientX, clientY).matrixTransform(toScreen.inverse());
    let found;
    let least = NEAR / toScreen.a;
    for (const mark of this.all) {
      const distance = Math.hypot(mark.x - pointer.x, mark.y - pointer.y);
      // Later marks are drawn on top.
      if (distance <= least) [found, least] = [mark, distance];
    }
    return found;
  }
}
