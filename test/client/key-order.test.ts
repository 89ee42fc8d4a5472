/** The order of calls, against its definition. */

import test from 'ava';
import fc from 'fast-check';
import { type OrderingKey, mustWait } from '../../client/calls/ordering/ordering-keys.js';
import { CallOrder, Place } from '../../client/calls/ordering/call-order.js';
import { longTest } from '../support/size.js';

const claim = fc.record({
  access: fc.constantFrom('read', 'write'),
  key: fc.constantFrom('a', 'ab', 'ac', 'b', 'c'),
  isPrefix: fc.constantFrom(false, false, false, true),
});
/** The claims of a new call, or which of the pending ones ends. */
const step = fc.oneof(fc.array(claim, { minLength: 1, maxLength: 3 }), fc.nat());

longTest('a place is free, and is told so once, exactly when no earlier one conflicts with it', (t) => {
  const property = fc.property(fc.array(step, { minLength: 40, maxLength: 80 }), (steps) => {
    const order = new CallOrder();
    const pending: { claims: OrderingKey[]; place: Place; told: { times: number } }[] = [];
    return steps.every((one) => {
      if (typeof one === 'number') pending.splice(one % (pending.length + 2), 1)[0]?.place.leave();
      else {
        const told = { times: 0 };
        const place = new Place(order, { onFree: () => (told.times += 1) }, one);
        told.times += Number(place.isFree);
        pending.push({ claims: one, place, told });
      }
      const keys = pending.flatMap(({ claims }) =>
        claims.flatMap(({ key, isPrefix }) => (isPrefix === true ? [] : key)),
      );
      return (
        order.queues.size === new Set(keys).size &&
        pending.every(({ claims, place, told }, at) => {
          const isFree = !pending.slice(0, at).some((earlier) => mustWait(claims, earlier.claims));
          return place.isFree === isFree && told.times === Number(isFree);
        })
      );
    });
  });
  t.notThrows(() => fc.assert(property, { seed: 1, numRuns: 300 }));
});

test('the claims of a call are read equally often, however many calls are pending', (t) => {
  const countReads = (calls: number): number => {
    let reads = 0;
    const counted = (key: string): OrderingKey => ({
      access: 'write',
      get key() {
        reads += 1;
        return key;
      },
    });
    const order = new CallOrder();
    const places = Array.from(
      { length: calls },
      (_, at) => new Place(order, { onFree: () => undefined }, [counted('counter'), counted(`own/${at}`)]),
    );
    for (const place of places) place.leave();
    return reads / calls;
  };
  t.is(countReads(5000), countReads(10));
});
