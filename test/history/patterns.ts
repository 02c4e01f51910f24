/** Patterns as the manual defines them: `*` matches one segment, and a final `**` matches one or more. */

const sourceOf = (segment: string): string => {
  if (segment === '**') return '.+';
  return segment === '*' ? '[^/]+' : segment.replaceAll(/\W/g, String.raw`\$&`);
};

export const matcherOf = (patterns: readonly string[]): RegExp =>
  new RegExp(`^(?:${patterns.map((pattern) => pattern.split('/').map(sourceOf).join('/')).join('|')})$`);
