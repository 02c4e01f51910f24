/** One row of the benchmark's table. */
export const print = (what: string, value: string): void => console.log(what.padEnd(64) + value.padStart(10));

export const secondsText = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;

export const megabytesText = (bytes: number): string => `${(bytes / 1e6).toFixed(0)} MB`;
