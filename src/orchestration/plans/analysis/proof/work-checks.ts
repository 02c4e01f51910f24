/**
 * Checks that the requester of a published plan cannot use its parameters to choose what code a step runs.
 *
 * The plan has been compiled with a placeholder for each parameter. This file examines where the open parameters have ended up in a step's
 * work: those whose values the plan's author has not all listed, such as a `String`, unlike an `Enum`. An unsafe use, such as in
 * `LD_PRELOAD`, is a fault, for which the plan is refused.
 */
import { isList } from '../../../../lib/values/index.ts';
import {
  isNodeWork,
  forMessage,
  type CommandWork,
  type ProgramSettings,
  type ScriptWork,
  type Work,
} from '../../model/index.ts';
import { isMap, type YamlPart, type StepDraft } from '../../language/index.ts';
import { checkShellLine, optionFaults, wordFault, type Fault } from './command-checks.ts';
import { isNumber, type Domain } from './domains.ts';
import { hasPlaceholder, parametersIn, placeholderOf } from './placeholders.ts';
import { enumAdvice, type ProofFindings } from './review.ts';
import { isCodeModule, isCodeParameter, isCodeVariable } from './runners.ts';

/** The open parameters whose placeholders occur anywhere in `value`. A parameter's domain is the set of values that its type allows. */
const openParametersIn = (value: unknown, findings: ProofFindings): readonly string[] =>
  parametersIn(value).filter((parameter) => !findings.domainOf(parameter).isListed);

/** Records that open parameters are passed to code that cannot be analysed, such as a script. That is allowed. */
const recordHandovers = (receiver: string, value: unknown, findings: ProofFindings): void => {
  for (const parameter of openParametersIn(value, findings)) findings.handovers.push({ receiver, parameter });
};

const variableFaults = ({ envVars = {} }: ProgramSettings, findings: ProofFindings): readonly Fault[] => {
  const faults: Fault[] = [];
  for (const [name, value] of Object.entries(envVars)) {
    if (!isCodeVariable(name)) continue;
    const problem = `sets ${name}, which decides what code a program runs`;
    for (const parameter of openParametersIn(value, findings))
      faults.push({ parameter, problem, fix: enumAdvice });
  }
  return faults;
};

/** Whether the parameter has only a few possible values (`choices`), which could be programs or options. */
const choosesProgramOrOption = (domain: Domain): boolean => {
  if (domain.choices === undefined) return false;
  const canStartWithDash = domain.text.first.has('-');
  return canStartWithDash || !isNumber(domain);
};

const checkCommand = (work: CommandWork, findings: ProofFindings): readonly Fault[] => {
  const { command, envVars = {} } = work;
  // Whether a listed value such as 'old shop' arrives whole depends on its place in the line, which the compiler checks.
  const specialChoice = parametersIn(command).find((parameter) => {
    const domain = findings.domainOf(parameter);
    return domain.choices !== undefined && wordFault(parameter, domain) !== undefined;
  });
  if (specialChoice !== undefined) {
    findings.requestVariants(specialChoice);
    return [];
  }
  if (openParametersIn([command, envVars], findings).length === 0) return [];
  // In `$tool $name`, an open `$name` may be safe with one tool and unsafe with another. So the check is postponed: the plan is compiled
  // and checked again for each choice of `$tool`.
  const choiceParameter = parametersIn([command, envVars]).find((parameter) =>
    choosesProgramOrOption(findings.domainOf(parameter)),
  );
  if (choiceParameter !== undefined) {
    findings.requestVariants(choiceParameter);
    return [];
  }
  const variables = new Map(Object.entries(envVars).filter(([, value]) => hasPlaceholder(value)));
  const { faults, handovers } = checkShellLine(command, variables, findings);
  for (const { receiver, parameter } of handovers)
    recordHandovers(receiver, placeholderOf(parameter), findings);
  return [...variableFaults(work, findings), ...faults];
};

/**
 * Open values in a script's arguments must have no shell syntax (`wordFault`), since most scripts pass them to a shell. Nor may they be
 * able to form an option (`optionFaults`).
 */
const scriptArgumentFaults = (args: readonly string[], findings: ProofFindings): readonly Fault[] => {
  const openParameters = openParametersIn(args, findings);
  const wordFaults = openParameters.flatMap(
    (parameter) => wordFault(parameter, findings.domainOf(parameter)) ?? [],
  );
  // `optionFaults` assumes that the values are plain words.
  if (wordFaults.length > 0) return wordFaults;
  return args
    .flatMap((argument) => optionFaults(argument, findings))
    .filter(({ parameter }) => openParameters.includes(parameter));
};

const checkScript = (work: ScriptWork, findings: ProofFindings): readonly Fault[] => {
  recordHandovers(`the script ${work.name}`, [work.arguments, work.envVars], findings);
  const argumentFaults = scriptArgumentFaults(work.arguments, findings).map((fault) => ({
    ...fault,
    problem: `is an argument of a script, and ${fault.problem}`,
  }));
  return [...variableFaults(work, findings), ...argumentFaults];
};

/** A place in the input of a Puppet class or task, such as `['settings', 'port']` of `profile::shop`. */
interface InputPlace {
  readonly classOrTask: string;
  readonly path: readonly string[];
}

/** Judges by names: a key such as `command` may be executed, and so may any input but `version` of a module such as `exec` or `package`. */
const mayBeExecuted = ({ classOrTask, path }: InputPlace): boolean =>
  path.some(isCodeParameter) || (isCodeModule(classOrTask) && path.join() !== 'version');

/** Checks an open parameter whose placeholder occurs in `text`, at this place. */
const placeholderFault = (
  parameter: string,
  text: string,
  { classOrTask, path }: InputPlace,
  findings: ProofFindings,
): Fault | undefined => {
  const domain = findings.domainOf(parameter);
  const where = `${forMessage(path.join('.'))} of ${classOrTask}`;
  // If the parameter's value can be a map, the keys of that map extend the path. They are undefined if the requester chooses them.
  const mapKeys = domain.keys;
  if (mapKeys === undefined)
    return {
      parameter,
      problem: `can be a map with any keys in ${where}`,
      fix: 'declare a type such as String or Struct',
    };
  if (mayBeExecuted({ classOrTask, path: [...path, ...mapKeys] }) && !isNumber(domain))
    return { parameter, problem: `could choose what runs, through ${where}`, fix: enumAdvice };
  if (!isCodeModule(classOrTask)) return undefined;
  // For a module such as `package`, even a version or a number must be safe on a command line.
  return wordFault(parameter, domain) ?? optionFaults(text, findings)[0];
};

/** Checks the input of a class or task, recursively. */
const inputFaults = (value: unknown, place: InputPlace, findings: ProofFindings): readonly Fault[] => {
  if (isList(value)) return value.flatMap((item) => inputFaults(item, place, findings));
  if (isMap(value))
    return Object.entries(value).flatMap(([key, member]) =>
      inputFaults(member, { ...place, path: [...place.path, key] }, findings),
    );
  return openParametersIn(value, findings).flatMap(
    (parameter) => placeholderFault(parameter, String(value), place, findings) ?? [],
  );
};

/** Returns the faults of the work, and records its handovers in `findings`. */
const checkByKind = (work: Work, findings: ProofFindings): readonly Fault[] => {
  switch (work.kind) {
    case 'command':
      return checkCommand(work, findings);
    case 'script':
      return checkScript(work, findings);
    case 'task':
      recordHandovers(`the task ${work.name}`, work.parameters, findings);
      return inputFaults(work.parameters, { classOrTask: work.name, path: [] }, findings);
    case 'apply':
      return work.sections.flatMap((section) => {
        if (section.kind !== 'class') return [];
        recordHandovers(`the class ${section.name}`, section.parameters, findings);
        return inputFaults(section.parameters, { classOrTask: section.name, path: [] }, findings);
      });
    // `keyword-rules.ts` lets no placeholder into these, except the message of a reboot.
    case 'agent':
    case 'restart':
    case 'reboot':
    case 'update':
    case 'file':
      return [];
    default:
      return work satisfies never;
  }
};

/** The task or class to which a step can pass the results of earlier steps. */
const resultReceiverOf = (
  work: StepDraft['work'],
): { readonly kind: 'task' | 'class'; readonly name: string } | undefined => {
  if (work.kind === 'task') return { kind: 'task', name: work.name };
  if (work.kind !== 'apply') return undefined;
  // Results are passed in `parameters`, which the compiler allows only with a single class.
  const [section] = work.sections;
  return section?.kind === 'class' ? { kind: 'class', name: section.name } : undefined;
};

/**
 * Checks the inputs that come from earlier steps' results. If the plan has any open parameter, the requester may control those results: a
 * program can print the parameter's value, or leave it on the node for a later program.
 */
const checkInputsFromResults = (step: YamlPart, draft: StepDraft, findings: ProofFindings): void => {
  const { work, values: inputsFromResults = [] } = draft;
  const [anyOpenParameter] = findings.openParameters;
  const receiver = resultReceiverOf(work);
  if (anyOpenParameter === undefined || receiver === undefined) return;
  const { kind, name } = receiver;
  for (const { parameter: inputName, step: sourceStep } of inputsFromResults) {
    if (isCodeModule(name) || isCodeParameter(inputName)) {
      const problem = `could shape the result of step ${sourceStep}, and so choose what runs, through ${inputName} of ${name}`;
      findings.refuse(step.field('parameters') ?? step, anyOpenParameter, problem, enumAdvice);
    } else {
      // With `isResult`, `parameter` holds the name of a step.
      findings.handovers.push({ receiver: `the ${kind} ${name}`, parameter: sourceStep, isResult: true });
    }
  }
};

/** Reports each fault of the work at the field of `part` that mentions the parameter. */
const reportFaults = (part: YamlPart, work: Work, findings: ProofFindings): void => {
  const workFields = ['command', 'arguments', 'parameters', 'apply', 'env_vars']
    .map((keyword) => part.field(keyword))
    .filter((field) => field !== undefined);
  for (const { parameter, problem, fix } of checkByKind(work, findings)) {
    const faultyField = workFields.find(({ raw }) => parametersIn(raw).includes(parameter));
    findings.refuse(faultyField ?? part, parameter, problem, fix);
  }
};

/** Checks the compiled step, `draft`, and its health check. Problems are reported at `step`, its place in the plan file. */
export const checkWork = (step: YamlPart, draft: StepDraft, findings: ProofFindings): void => {
  if (isNodeWork(draft.work)) reportFaults(step, draft.work, findings);
  if (draft.check !== undefined) reportFaults(step.field('check') ?? step, draft.check.work, findings);
  checkInputsFromResults(step, draft, findings);
};
