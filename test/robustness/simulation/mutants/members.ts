/**
 * Mutants of membership: joint consensus, learners, replaced disks, and storing the configuration.
 */

import type { Mutant } from './mutants.js';

export const MEMBER_MUTANTS: readonly Mutant[] = [
  {
    name: 'commit-in-one-half',
    breaks: 'in a joint configuration an entry needs both majorities (§6)',
    original: 'const index = jointQuorumValue(electorate(state.configuration),',
    replacement: 'const index = jointQuorumValue(electorate(state.configuration).slice(0, 1),',
    faults: ['member-remove'],
    nodes: 4,
  },
  {
    name: 'commit-in-the-old-half',
    breaks: 'in a joint configuration an entry needs both majorities (§6)',
    original: 'const index = jointQuorumValue(electorate(state.configuration),',
    replacement: 'const index = jointQuorumValue(electorate(state.configuration).slice(-1),',
    faults: ['member-remove-leader'],
  },
  {
    name: 'elected-in-one-half',
    breaks: 'in a joint configuration a leader needs both majorities (§6)',
    original: 'return jointVoteResult(electorate(state.configuration),',
    replacement: 'return jointVoteResult(electorate(state.configuration).slice(0, 1),',
    faults: ['joint-isolate'],
    nodes: 4,
  },
  {
    name: 'learners-elect',
    breaks: "votes of learners don't count (thesis §4.2.1)",
    original: 'return jointVoteResult(electorate(state.configuration),',
    replacement: 'return jointVoteResult([state.configuration.members.map(({ id }) => id)],',
    faults: ['member-join', 'crash-leader'],
  },
  {
    name: 'learners-commit',
    breaks: "learners don't count for a majority (thesis §4.2.1)",
    original: 'const index = jointQuorumValue(electorate(state.configuration),',
    replacement: 'const index = jointQuorumValue([state.configuration.members.map(({ id }) => id)],',
    faults: ['member-join'],
    nodes: 2,
  },
  {
    name: 'without-a-joint-configuration',
    breaks: 'voters change through joint configurations, one change at a time (§6)',
    original: 'return { ...withMember(from, member), outgoing: voters(from) };',
    replacement:
      'const next = withMember(from, member); return member.leaving ? withoutMembers(next, [member]) : next;',
    faults: ['member-remove'],
  },
  {
    name: 'two-changes-at-once',
    breaks: 'a change starts only after the previous one is complete: committed, and no longer joint (§6)',
    original:
      "if (isChangePending(state))\n        return { why: 'under-way' };\n    const next = configurationAfter(configuration, change);",
    replacement:
      'const { outgoing, ...simple } = configuration;\n    const next = configurationAfter(simple, change);',
    faults: ['members-at-once'],
  },
  {
    name: 'joint-left-before-commit',
    breaks: 'a joint configuration is left once it is committed (§6)',
    original: 'latest === undefined || latest.index > log.commit || log.commit < lead.firstIndex',
    replacement: 'latest === undefined || log.commit < lead.firstIndex',
    faults: ['member-remove'],
  },
  {
    name: 'joint-never-left',
    breaks: 'a joint configuration is left automatically (§6)',
    original: 'if (isJoint(configuration))\n        append(state, leaveJoint(configuration));\n    else if',
    replacement: 'if (isJoint(configuration))\n        return;\n    else if',
    faults: ['member-remove'],
  },
  {
    name: 'truncated-configuration-stays',
    breaks: 'a configuration is reverted when its entry is removed (§6)',
    original: 'while (latestOf(state.configurations).index >= index)\n        state.configurations.pop();',
    replacement: '',
    faults: ['member-remove', 'joint-isolate'],
  },
  {
    name: 'configuration-counts-when-committed',
    breaks: 'a configuration is effective as soon as it is in the log (§6)',
    original:
      'const { configuration } = latestOf(state.configurations);\n    if (configuration === state.configuration)',
    replacement:
      'const configuration = committedConfiguration(state);\n    if (configuration === state.configuration)',
    faults: ['member-remove'],
  },
  {
    name: 'configuration-not-in-the-snapshot',
    breaks: 'the members are part of the snapshot (§7)',
    original: 'state.configurations.splice(0, Infinity, { index, configuration });',
    replacement: 'state.configurations.splice(1, Infinity);',
    faults: ['member-join'],
  },
  {
    name: 'configuration-of-the-snapshot-too-new',
    breaks: 'a snapshot has the configuration as of its own index, not of the end of the log (§7)',
    original: 'const at = latestOf(configurations.filter((known) => known.index <= index));',
    replacement: 'const at = latestOf(configurations);',
    faults: ['members-at-once', 'snapshot-now'],
  },
  {
    name: 'configuration-of-the-state-too-old',
    breaks: 'the configuration is in the same batch of the state as its entry',
    original:
      "const configuration = entry.type === 'configuration' ? decodeConfiguration(entry.data) : applied.configuration;",
    replacement: 'const configuration = applied.configuration ?? decodeConfiguration(entry.data);',
  },
  {
    name: 'replaced-disk-keeps-its-vote',
    breaks: 'a node with a replaced disk joins as a new member, and its earlier votes no longer count',
    original: 'if (member.incarnation === incarnation) {',
    replacement: 'if (member.id === id) {',
    faults: ['member-replace'],
  },
];
