/**
 * Given the start of a shell command, finds the context in which the next character would be read: in quotes, in a here-document, and so
 * on. That determines how a value must be escaped there. This is no full parser: after anything that dash and bash may read differently,
 * `isParsedAlikeByAllShells` is false.
 *
 * Example: after `cd /tmp; echo -n "Hello ` the quoting is 'double', the command's words are `echo` and `-n`, and its unfinished word is
 * `"Hello `.
 */

export interface HereDocument {
  readonly delimiter: string;
  /** `<<'END'`: nothing is expanded. */
  readonly isQuoted: boolean;
  /** `<<-END` */
  readonly stripsTabs: boolean;
  /** The words of the later commands in its pipeline, as in `cat <<END | psql`. */
  readonly pipedTo: (readonly string[])[];
}

/** The simple command that is being read. All words are as written, with their quotes. */
export interface OpenCommand {
  readonly words: readonly string[];
  /** The unfinished word that follows `words`. */
  readonly word: string;
  /** The operator, if the current word is the target of a redirection. */
  readonly redirection?: string | undefined;
}

export interface ShellContext {
  readonly quoting:
    | 'none'
    | 'single'
    | 'double'
    | 'comment'
    | 'document'
    | 'arithmetic'
    /** In `${…}` or `$'…'`. */
    | 'expansion'
    /** Directly after `$` or a backslash. */
    | 'prefixed';
  /** The innermost command at this position. */
  readonly command: OpenCommand;
  /** The here-document around this place, with the start of its current line. */
  readonly document?: HereDocument & { readonly line: string };
  /** How many pairs of backticks are open. The shell removes one level of backslashes for each. */
  readonly backtickDepth: number;
  readonly isParsedAlikeByAllShells: boolean;
}

/** The context at the end of the scanned text. */
type EndContext = Omit<ShellContext, 'isParsedAlikeByAllShells'>;

export const contextAfter = (text: string): ShellContext => {
  const ambiguity = { found: false };
  const endContext = new Scanner(text, ambiguity, 0).scanAll();
  return { ...endContext, isParsedAlikeByAllShells: !ambiguity.found };
};

const noCommand: OpenCommand = { words: [], word: '' };
const endsIn = (quoting: EndContext['quoting'], command: OpenCommand): EndContext => ({
  quoting,
  command,
  backtickDepth: 0,
});

const depthMax = 32;

/** What ends a word: a redirection (`<<<` `<<` `<<-` `<&` `>&` `>>` `>|` `<>` `<` `>`), one of `; & | ( )`, a newline or a blank. */
const wordSeparator = /<<<|<<-?|[<>]&|>>|>\||<>|[<>;&|()\n \t]/y;
/** A here-document delimiter that all shells read alike: `END`, `\END`, `'END'` or `"END"`. */
const usualDelimiter = /^(?:\\?[\w.-]+|'[\w .-]+'|"[\w .-]+")$/;
/** `((…))`, with up to two levels of parentheses inside. */
const arithmetic = /\(\((?:[^()]|\((?:[^()]|\([^()]*\))*\))*\)\)/y;
const comment = /#[^\n]*/y;
const throughClosingQuote = /[^']*'/y;
const throughClosingBrace = /[^}]*\}/y;
/** Here and below, `\\[^]` is a backslash with the character that it escapes. */
const throughClosingBacktick = /(?:[^`\\]|\\[^])*`/y;
const escapedCharacter = /\\[^]/y;
const singleLine = /([^\n]*)\n/y;
const lineWithContinuations = /((?:[^\n\\]|\\[^])*)\n/y;
/** The text ends with a backslash, or with a `$` that only line continuations follow. */
const prefixAtEnd = /(?:\\|\$(?:\\\n)*)$/y;
/** The `$` of `$((`. */
const dollarOfArithmetic = /\$(?=\(\()/y;
/** Shells disagree about `$[`, and about `$` before a line continuation. */
const ambiguousDollar = /\$(?:\[|\\\n)/y;
const lineContinuation = '\\\n';

/** The scanner's progress in one list of commands. */
interface CommandList {
  /** Whether the list is the inside of `$(…)`. */
  readonly isSubstitution: boolean;
  /** The finished words of the current command. */
  words: string[];
  /** The offset of the current word in the text. */
  wordStart: number;
  /** The operator, if the current word is the target of a redirection. */
  redirection: string | undefined;
  /** Here-documents that were announced on this line. Their bodies start after the next newline. */
  readonly pendingDocuments: { readonly document: HereDocument; readonly command: OpenCommand }[];
}

/** The result of scanning one construct, such as a quoted string: 'complete', or the context if the text ends inside the construct. */
type ScanResult = 'complete' | EndContext;

class Scanner {
  readonly #text: string;
  /** Set at syntax that shells read differently. Nested scanners share the object. */
  readonly #ambiguity: { found: boolean };
  #depth: number;
  #offset = 0;

  constructor(text: string, ambiguity: { found: boolean }, depth: number) {
    this.#text = text;
    this.#ambiguity = ambiguity;
    this.#depth = depth;
  }

  scanAll(): EndContext {
    const result = this.#commands({ isSubstitution: false });
    return result === 'complete' ? endsIn('none', noCommand) : result;
  }

  /** Scans a list of commands: to the end of the text or, in a substitution, to the `)` that closes `$(`. */
  #commands({ isSubstitution }: { readonly isSubstitution: boolean }): ScanResult {
    const list: CommandList = {
      isSubstitution,
      words: [],
      wordStart: this.#offset,
      redirection: undefined,
      pendingDocuments: [],
    };
    let openParentheses = 0;
    while (this.#offset < this.#text.length) {
      const word = this.#currentWord(list);
      // `((` starts arithmetic, not two subshells.
      const separator = this.#isAt('((') ? undefined : this.#consume(wordSeparator)?.[0];
      if (separator === undefined) {
        const result = this.#extendWord(list);
        if (result !== 'complete') return result;
        continue;
      }
      if (word !== '') this.#finishWord(list, word);

      const isRedirection = separator.startsWith('<') || separator.startsWith('>');
      const isBlank = separator === ' ' || separator === '\t';
      const endsCommand = !isRedirection && !isBlank;
      if (isRedirection) list.redirection = separator;
      if (endsCommand) list.words = [];
      if (separator === '|')
        for (const { document } of list.pendingDocuments) document.pipedTo.push(list.words);
      if (separator === '(') openParentheses += 1;
      if (separator === ')') {
        if (isSubstitution && openParentheses === 0) return 'complete';
        openParentheses -= 1;
      }

      // Older versions of bash look for the end of a substitution without regard to here-documents.
      if (isSubstitution && list.pendingDocuments.length > 0) this.#ambiguity.found = true;
      if (separator === '\n') {
        for (const { document, command } of list.pendingDocuments) {
          const result = this.#hereDocumentBody(document, command);
          if (result !== 'complete') return result;
        }
        list.pendingDocuments.length = 0;
      }
      list.wordStart = this.#offset;
    }
    return endsIn('none', this.#currentCommand(list));
  }

  #currentWord({ wordStart }: CommandList): string {
    return this.#text.slice(wordStart, this.#offset);
  }

  #currentCommand(list: CommandList): OpenCommand {
    return { words: list.words, word: this.#currentWord(list), redirection: list.redirection };
  }

  /** Adds the next piece of the text to the current word. */
  #extendWord(list: CommandList): ScanResult {
    const command = this.#currentCommand(list);
    const result = this.#wordPart(command);
    if (result === 'complete') {
      // A line continuation between words does not start a word.
      if (command.word === '' && this.#currentWord(list) === lineContinuation) list.wordStart = this.#offset;
      return 'complete';
    }
    const endsInNestedCommand = result.command !== command;
    if (endsInNestedCommand) return result;
    // The word is still open, so all the remaining text belongs to it.
    return { ...result, command: { ...command, word: this.#text.slice(list.wordStart) } };
  }

  /** Records a word of the command, or the delimiter of a here-document. The targets of other redirections are dropped. */
  #finishWord(list: CommandList, word: string): void {
    const { words, redirection } = list;
    if (redirection === undefined) words.push(word);
    if (redirection === '<<' || redirection === '<<-') {
      // `words` is shared, so the document's command also gets the words that follow the delimiter.
      list.pendingDocuments.push({ document: documentOf(word, redirection), command: { words, word: '' } });
      if (!usualDelimiter.test(word)) this.#ambiguity.found = true;
    }
    list.redirection = undefined;
    // In `case $x in a) …`, the `)` would look like the end of the substitution.
    if (list.isSubstitution && word === 'case') this.#ambiguity.found = true;
  }

  /** One piece of a word outside quotes: a comment, `((…))`, a quoted string, or a character. */
  #wordPart(command: OpenCommand): ScanResult {
    if (command.word === '' && this.#skip(comment))
      return this.#offset === this.#text.length ? endsIn('comment', command) : 'complete';
    if (this.#isAt('((')) return this.#arithmetic(command);
    if (this.#skip("'")) return this.#skip(throughClosingQuote) ? 'complete' : endsIn('single', command);
    if (this.#skip('"')) return this.#expandableText('double', command);
    if (this.#skip("$'")) return this.#dollarQuotes(command);
    return this.#character(command);
  }

  /** Text in which `$` and backticks are expanded: up to the closing double quote, or the body of a here-document. */
  #expandableText(quoting: 'double' | 'document', command: OpenCommand): ScanResult {
    while (this.#offset < this.#text.length) {
      if (quoting === 'double' && this.#skip('"')) return 'complete';
      const result = this.#character(command);
      if (result !== 'complete') return result;
    }
    return endsIn(quoting, command);
  }

  /** One character, or the expansion that starts with it. */
  #character(command: OpenCommand): ScanResult {
    if (this.#skip('$$') || this.#skip(escapedCharacter)) return 'complete';
    if (this.#skip(prefixAtEnd)) return endsIn('prefixed', command);
    if (this.#skip('`')) return this.#backticks();
    if (this.#skip(dollarOfArithmetic)) return this.#arithmetic(command);
    if (this.#skip('$(')) return this.#nested(() => this.#commands({ isSubstitution: true }));
    if (this.#skip('${')) return this.#braces(command);
    if (this.#skip(ambiguousDollar)) this.#ambiguity.found = true;
    else this.#offset += 1;
    return 'complete';
  }

  /** The rest of `$'…'`. */
  #dollarQuotes(command: OpenCommand): ScanResult {
    const content = this.#consume(throughClosingQuote)?.[0];
    if (content === undefined) return endsIn('expansion', command);
    // At \', dash ends the string, while bash continues it.
    if (content.endsWith("\\'")) this.#ambiguity.found = true;
    return 'complete';
  }

  /** The rest of `${…}`. */
  #braces(command: OpenCommand): ScanResult {
    const content = this.#consume(throughClosingBrace)?.[0];
    if (content === undefined) return endsIn('expansion', command);
    // With quoting or nesting inside, the first `}` may not be the closing one.
    if (/['"`\\{(]/.test(content)) this.#ambiguity.found = true;
    return 'complete';
  }

  #arithmetic(command: OpenCommand): ScanResult {
    const content = this.#consume(arithmetic)?.[0];
    if (content === undefined) return endsIn('arithmetic', command);
    // Quoting, or what a shell may take for a comment or a here-document, can reach beyond the `))`.
    if (/['"`\\#]|<</.test(content)) this.#ambiguity.found = true;
    return 'complete';
  }

  #backticks(): ScanResult {
    if (this.#skip(throughClosingBacktick)) return 'complete';
    // The backticks are still open, so the remaining text is a nested command.
    const content = this.#text.slice(this.#offset);
    // Each backslash with the character after it. Only at the end of the text is there none.
    const escapes: readonly string[] = content.match(/\\[^]?/g) ?? [];
    // What \" means here depends on the quotes around the backticks.
    if (escapes.includes('\\"')) this.#ambiguity.found = true;
    if (escapes.at(-1) === '\\') return endsIn('prefixed', noCommand);
    // The shell removes one level of backslashes before it reads the command.
    const unescaped = content.replaceAll(/\\([\\`$])/g, '$1');
    const result = this.#nested(() => this.#scannerFor(unescaped).scanAll());
    if (result === 'complete') return result;
    return { ...result, backtickDepth: result.backtickDepth + 1 };
  }

  #hereDocumentBody(document: HereDocument, command: OpenCommand): ScanResult {
    const bodyStart = this.#offset;
    // Line continuations apply only if the delimiter is unquoted.
    const linePattern = document.isQuoted ? singleLine : lineWithContinuations;
    const logicalLine = (text: string): string =>
      document.isQuoted ? text : text.replaceAll(lineContinuation, '');
    for (let line = this.#consume(linePattern); line !== undefined; line = this.#consume(linePattern))
      if (isEndOf(document, logicalLine(line[1] ?? ''))) return 'complete';

    // No line was the delimiter, so the text ends inside the document.
    const openDocument = { ...document, line: logicalLine(this.#text.slice(this.#offset)) };
    if (document.isQuoted) return { ...endsIn('document', command), document: openDocument };
    // Scan the body again, because it may end inside an expansion such as `$(`.
    const body = this.#text.slice(bodyStart);
    const result = this.#nested(() => this.#scannerFor(body).#expandableText('document', command));
    if (result === 'complete') return result;
    return { ...result, document: openDocument };
  }

  #scannerFor(text: string): Scanner {
    return new Scanner(text, this.#ambiguity, this.#depth);
  }

  #nested(scan: () => ScanResult): ScanResult {
    // Too deeply nested: report a context in which values with special characters are refused.
    if (this.#depth >= depthMax) return endsIn('expansion', noCommand);
    this.#depth += 1;
    const result = scan();
    this.#depth -= 1;
    return result;
  }

  #isAt(expected: string): boolean {
    return this.#text.startsWith(expected, this.#offset);
  }

  /** Advances past `expected` if it comes next, and returns whether it did. */
  #skip(expected: string | RegExp): boolean {
    if (typeof expected !== 'string') return this.#consume(expected) !== undefined;
    if (!this.#isAt(expected)) return false;
    this.#offset += expected.length;
    return true;
  }

  #consume(pattern: RegExp): RegExpExecArray | undefined {
    pattern.lastIndex = this.#offset;
    const found = pattern.exec(this.#text) ?? undefined;
    if (found !== undefined) this.#offset = pattern.lastIndex;
    return found;
  }
}

const documentOf = (word: string, operatorText: string): HereDocument => ({
  // Removes the quoting: \END, 'END' and "END" all become END.
  delimiter: word.replaceAll(/\\(.)|'([^']*)'|"([^"]*)"/g, '$1$2$3'),
  isQuoted: /['"\\]/.test(word),
  stripsTabs: operatorText === '<<-',
  pipedTo: [],
});

export const isEndOf = ({ delimiter, stripsTabs }: HereDocument, line: string): boolean =>
  (stripsTabs ? line.replace(/^\t+/, '') : line) === delimiter;
