/** Turns the fields of a plan's start form into parameters. */

export interface FormParameter {
  readonly name: string;
  readonly description?: string;
  readonly default?: unknown;
  readonly input: {
    readonly kind: 'choice' | 'number' | 'text' | 'lines' | 'json';
    readonly choices?: readonly unknown[];
    readonly what: string;
    readonly isOptional: boolean;
  };
}

export const valueText = (value: unknown): string =>
  typeof value === 'string' ? value : JSON.stringify(value);

export const isRequired = (parameter: FormParameter): boolean =>
  !('default' in parameter) && !parameter.input.isOptional;

/** `typed`: by name. A choice is its index. An empty field is omitted, and the servers convert all text to the declared type. */
export const parametersOf = (
  parameters: readonly FormParameter[],
  typed: ReadonlyMap<string, string>,
): Record<string, unknown> =>
  Object.fromEntries(
    parameters.flatMap(({ name, input: { kind, choices } }): [string, unknown][] => {
      const text = typed.get(name) ?? '';
      if (text === '') return [];
      if (kind === 'choice') return [[name, choices?.[Number(text)]]];
      if (kind !== 'lines') return [[name, kind === 'text' ? text : text.trim()]];
      return [[name, text.split('\n').flatMap((line) => line.trim() || [])]];
    }),
  );
