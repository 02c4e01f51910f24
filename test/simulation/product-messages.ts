/**
 * Parts of the product's messages that checks look for, where no error code tells the cases apart. A test compares them with the source,
 * because rewording such a message would otherwise disable its check unnoticed.
 */
export const productMessages = {
  connectionTooOld: { text: 'the connection is older than allowed', directory: 'store/gateway' },
  answerForgotten: { text: 'the cluster no longer has the result', directory: 'client' },
  memberLostData: { text: 'has come back with', directory: 'store/server/members' },
  approvalRefused: { text: 'refused by', directory: 'orchestration/plans/engine' },
  missedOrder: { text: 'the node did not start within', directory: 'orchestration/plans/engine' },
  newerRun: { text: 'has already worked on', directory: 'orchestration/plans/engine' },
  planTimedOut: { text: 'the plan did not finish within', directory: 'orchestration/plans/engine' },
} as const;

export const mentions = (message: string, name: keyof typeof productMessages): boolean =>
  message.includes(productMessages[name].text);
