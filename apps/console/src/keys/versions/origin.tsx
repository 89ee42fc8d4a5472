import type { ChangeOrigin } from '../../../../../api/types/history.js';
import { dateTime } from '../../format.js';
import { Escaped } from '../parts.js';

/** Who made a change, from where, and when, as far as that is known. */
export function Origin({ origin: { user, address, time } }: { readonly origin: ChangeOrigin }) {
  return (
    <>
      {(user ?? address) !== undefined && (
        <span>
          {user !== undefined && (
            <>
              by{' '}
              <strong class="author">
                <Escaped text={user} />
              </strong>{' '}
            </>
          )}
          {address !== undefined && `from ${address}`}
        </span>
      )}{' '}
      {time !== undefined && <time dateTime={time}>{dateTime(time)}</time>}
    </>
  );
}
