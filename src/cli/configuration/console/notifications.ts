/** The `notifications` section of console.yaml. No message quotes a URL or a secret. */
import * as v from 'valibot';
import { notificationTypes, signingKeysOf, type Destination } from '../../../console/index.ts';
import { nearestName } from '../../../lib/text/index.ts';
import { isSegment } from '../../../protocol/scopes/index.ts';
import { choice, peerAddress, stringMatching, yesOrNo } from '../scalars.ts';
import type { SettingFiles } from './files.ts';
import { isHttpsOrLoopback, section } from './logins.ts';

const nonEmptyList = <Item extends v.GenericSchema>(item: Item) =>
  v.pipe(v.array(item, 'must be a list, such as [one, two]'), v.minLength(1, 'must not be empty'));

/** Either side of the `@`: no spaces, control characters, or punctuation that has a meaning in mail headers. */
const addressPart = /[^\s\p{Cc}@<>()[\],;:"\\]+/u;
const addressPattern = new RegExp(`^${addressPart.source}@${addressPart.source}$`, 'u');

const mailAddress = () =>
  stringMatching('one mail address without a name, such as ops@example.com', (text) =>
    addressPattern.test(text),
  );

const isDestinationUrl = (text: string): boolean =>
  !/\s/.test(text) && URL.canParse(text) && isHttpsOrLoopback(new URL(text));

const unknownSettingMessage = (type: string, name: string, validNames: readonly string[]): string => {
  const suggestion = nearestName(name, validNames);
  const advice =
    suggestion === undefined ? `valid settings: ${validNames.join(', ')}` : `did you mean ${suggestion}?`;
  return `unknown setting for the type ${type} (${advice})`;
};

const schemasByType = (files: SettingFiles) => {
  const destinationSchema = <const Type extends string, const Entries extends v.ObjectEntries>(
    type: Type,
    typeSpecificEntries: Entries,
  ) => {
    const entries = {
      type: v.literal(type),
      events: v.exactOptional(nonEmptyList(choice(notificationTypes))),
      plans: v.exactOptional(nonEmptyList(stringMatching("a plan's name, without wildcards", isSegment))),
      ca: v.exactOptional(files.pem('certificate')),
      ...typeSpecificEntries,
    };
    return v.strictObject(entries, ({ input }) =>
      unknownSettingMessage(type, String(input), Object.keys(entries)),
    );
  };
  const http = {
    url: v.pipe(
      files.secret(),
      v.check(isDestinationUrl, 'must be one https:// URL, or http:// on loopback'),
    ),
    use_proxy: v.optional(yesOrNo(), true),
  };
  const secret = v.pipe(
    files.secret(),
    v.check(
      (text) => signingKeysOf(text) !== undefined,
      'must be whsec_ and 24 to 64 bytes in base64: create one with echo "whsec_$(openssl rand -base64 32)"',
    ),
  );
  return {
    webhook: destinationSchema('webhook', { ...http, secret }),
    slack: destinationSchema('slack', http),
    teams: destinationSchema('teams', http),
    mail: v.pipe(
      destinationSchema('mail', {
        server: peerAddress(),
        tls: v.optional(choice(['starttls', 'implicit', 'none']), 'starttls'),
        helo: v.exactOptional(
          stringMatching('a host name, such as console.example.com', (text) =>
            /^[a-z\d][a-z\d.-]{0,252}$/i.test(text),
          ),
        ),
        user: v.exactOptional(stringMatching('a user name, in quotes', (text) => text !== '')),
        password: v.exactOptional(files.secret()),
        from: mailAddress(),
        to: nonEmptyList(mailAddress()),
      }),
      v.check(
        ({ user, password }) => (user === undefined) === (password === undefined),
        'needs both user and password, or neither',
      ),
      v.check(
        ({ tls, password }) => tls !== 'none' || password === undefined,
        'cannot send a password with tls: none',
      ),
    ),
  };
};

export const notificationsSection = (files: SettingFiles) => {
  const schemas = schemasByType(files);
  const typeOnlySchema = section({ type: choice(['webhook', 'slack', 'teams', 'mail']) });
  const destination = v.lazy((input) => {
    const parsed = v.safeParse(typeOnlySchema, input);
    // If the type is invalid, `typeOnlySchema` fails again, and so reports only that problem.
    const schema = parsed.success ? schemas[parsed.output.type] : typeOnlySchema;
    return schema as v.GenericSchema<unknown, Destination>;
  });
  const name = stringMatching('a name such as ops-chat', (text) => /^[A-Za-z][\w.-]{0,63}$/.test(text));
  return v.record(name, destination, 'must be a group of destinations, each with its name');
};
