/** The oldest state format in which nodes serve keys. Older data is opened, and upgraded first. */
export const OLDEST_SERVED_FORMAT = 12;
