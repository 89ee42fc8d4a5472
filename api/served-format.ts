/** The oldest state format in which nodes serve keys. Older data is opened, and upgraded first. */
export const OLDEST_SERVED_FORMAT = 12;

/** From this state format on, every node serves listings and compares as reads of a pipeline. */
export const BATCHED_READS_FORMAT = 12;
