import type { ChangeOrigin } from '../../../../../api/types/history.js';
import { dateTime } from '../../format.js';
import { Escaped } from '../parts.js';

interface OriginProps {
  readonly origin: ChangeOrigin;
  readonly isInSentence?: boolean;
}

/** Who made a change, from where, and when, as far as that is known. */
export function Origin({ origin: { user, address, time }, isInSentence }: OriginProps) {
  return (
    <>
      {(user ?? address) !== undefined && (
        <span>
          {user !== undefined && (
            <>
              by{' '}
              <strong>
                <Escaped text={user} />
              </strong>{' '}
            </>
          )}
          {address !== undefined && `from ${address}`}
        </span>
      )}{' '}
      {time !== undefined && isInSentence && 'on '}
      {time !== undefined && <time dateTime={time}>{dateTime(time)}</time>}
    </>
  );
}
