// The types of what checked files use from vendor.js, which is minified.

export function html(strings: TemplateStringsArray, ...values: unknown[]): unknown;
export function useState<State>(first: State): [State, (next: State) => void];
