/** The CPU time of this process so far. Unlike the clock, it ignores a machine's other load. */
export function readCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}
