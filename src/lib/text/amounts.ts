/** '512 B', '3.4 MiB'. */
export const amountOfBytes = (bytes: number): string => {
  if (bytes < 1024) return `${bytes} B`;
  const unit = bytes < 1024 ** 2 ? 'KiB' : bytes < 1024 ** 3 ? 'MiB' : 'GiB';
  const size = { KiB: 1024, MiB: 1024 ** 2, GiB: 1024 ** 3 }[unit];
  return `${(bytes / size).toFixed(1)} ${unit}`;
};
