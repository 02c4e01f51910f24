import { expect, test } from 'vitest';
import { hasProgram } from '../../puppet/examples/programs.ts';
import { rollingWeb } from '../../puppet/examples/rolling-web.ts';

test('the default example updates three web servers behind a real HAProxy, and no request fails', async ({
  skip,
}) => {
  const missing = rollingWeb.programs.filter((program) => !hasProgram(program));
  skip(missing.length > 0, `the example needs ${missing.join(', ')}`);
  expect(await rollingWeb.run('ignore')).toMatch(
    /^Customers sent \d+ requests through HAProxy, and 0 failed\. All three web servers now serve version 2\.$/,
  );
});
