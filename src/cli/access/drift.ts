/** The start of the warning that a server's managed policy file differs from the applied policies. `acl apply` matches on it. */
export const driftWarningStart = 'the applied policies differ from the managed file';
