/** The setting `orders.directories`, which limits uploads and downloads. */

export const notInDirectories = 'is outside orders.directories in the relay profile';

/** A directory is within itself. The paths are absolute, and have no `.` or `..`. */
export const isWithin = (path: string, directories: readonly string[]): boolean => {
  const withSlash = (one: string): string => `${one}/`.replaceAll(/\/+/g, '/');
  return directories.some((directory) => withSlash(path).startsWith(withSlash(directory)));
};
