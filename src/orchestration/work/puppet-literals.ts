/** Formats values as Puppet literals. */
import { isList } from '../../lib/values/index.ts';
import { WholeFloat, type ClassSection, type ParameterValue } from '../plans/model/index.ts';

/** In single quotes Puppet knows only two escapes, and interpolates nothing. */
const quoted = (text: string): string => `'${text.replaceAll(/[\\']/g, String.raw`\$&`)}'`;

const puppetLiteral = (value: ParameterValue): string => {
  if (value === null) return 'undef';
  if (typeof value === 'string') return quoted(value);
  // An order has no numbers so large that JavaScript writes them as 1e+21, which Puppet doesn't read.
  if (typeof value === 'number' || typeof value === 'boolean' || value instanceof WholeFloat)
    return String(value);
  if (isList(value)) return `[${value.map(puppetLiteral).join(', ')}]`;
  const members = Object.entries(value).map(
    ([name, member]) => `${quoted(name)} => ${puppetLiteral(member)}`,
  );
  return `{${members.join(', ')}}`;
};

/** A manifest that declares the class. Names were checked when the order was read. */
export const manifestOf = ({ name, parameters }: ClassSection): string => {
  const lines = Object.entries(parameters).map(
    ([parameter, value]) => `  ${parameter} => ${puppetLiteral(value)},\n`,
  );
  return `class { ${quoted(name)}:\n${lines.join('')}}\n`;
};
