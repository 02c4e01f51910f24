/**
 * Validates the Puppet names in plans and orders. They become command arguments, so none may start with a dash. A plan with an
 * invalid name is refused before anything runs.
 */
const matcher =
  (pattern: RegExp) =>
  (text: string): boolean =>
    pattern.test(text);

/** Such as 'nginx', 'profile::web' or '::profile::web'. */
export const isClassName = matcher(/^(?:::)?[a-z][a-z0-9_]*(?:::[a-z][a-z0-9_]*)*$/);
export const isClassParameter = matcher(/^[a-z][a-zA-Z0-9_]*$/);
export const isTag = matcher(/^[a-z0-9_][a-z0-9_:.-]*$/i);
export const isEnvironment = matcher(/^[a-z0-9_]+$/);
/** An operating system service. */
export const isServiceName = matcher(/^[a-zA-Z0-9_][a-zA-Z0-9:_.@\\-]*$/);

/** Finds `.` or `..` as a whole segment of a path. */
const dotSegment = /(?:^|\/)\.{1,2}(?:\/|$)/;

/** A file name without directories. */
export const isFileName = (text: string): boolean => /^[^/\0]{1,200}$/.test(text) && !dotSegment.test(text);
/** A path that starts with the module's name and cannot escape the module, such as 'apache/files/reload.sh'. */
export const isModuleFile = (text: string): boolean =>
  /^[a-z][a-z0-9_]*(?:\/[^/\0]+)+$/.test(text) && !dotSegment.test(text);

/** Such as 'apache::reload', or 'package', which is short for 'package::init'. */
export const isTaskName = matcher(/^[a-z][a-z0-9_]*(?:::[a-z][a-z0-9_]*)?$/);
export const isTaskParameter = matcher(/^[a-z][a-z0-9_]*$/);

/** Accepts directory service names such as `app@example.com` and `DOMAIN\app`. */
export const isUserName = (text: string): boolean => /^\w[\w.@\\$-]{0,255}$/.test(text);

export const isVariableName = (text: string): boolean => /^[A-Za-z_]\w*$/.test(text);
