/** How a server's warning starts if its managed policy file differs from the policies that were applied to the cluster. */
export const driftWarningStart = 'the applied policies differ from the managed file';
